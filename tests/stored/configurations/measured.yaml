name: measured by 0.1.0
measured: true
trace: prodflow
criteria:
  A: {metric: mean, arm: harbinger-sept, base: harbinger-fifo, change: -0.1}
gates: {faster: [A]}
