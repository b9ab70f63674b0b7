name: simulated by 0.1.0
unit: window
workers: 2
loads: [0.8]
windows: 2
interval: {resamples: 100}
criteria:
  A: {metric: mean, arm: predictive, change: -0.1}
gates: {faster: [A]}
