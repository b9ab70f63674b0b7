# Policy sept against first come, first served: by keys, by levels, and as priorities in RabbitMQ (docs/reference/sept.md).
# The production flow; for a log of one's own: harbinger lab run sept.yaml FILE with unit: window and loads, as in traces.yaml.
name: sept on the production flow
trace: prodflow
seeds: [11, 22, 33, 44, 55]
unit: seed
workers: 4
history: 0
criteria:
  K1: {metric: mean, arm: sept, base: fifo, change: -0.50}
  K2: {metric: p99, arm: sept, base: fifo, max_ratio: 1.25}
  K3: {metric: max_wait, of: long, arm: sept, base: fifo, max_ratio: 2}
  K4: {metric: p50, of: short, arm: sept, base: fifo, change: -0.90}
  L1: {metric: mean, arm: sept-levels, base: fifo, change: -0.50}
  L2: {metric: p99, arm: sept-levels, base: fifo, max_ratio: 1.25}
  L3: {metric: max_wait, of: long, arm: sept-levels, base: fifo, max_ratio: 2}
  R1: {metric: mean, arm: sept-priorities, base: fifo, change: -0.50}
  R2: {metric: p99, arm: sept-priorities, base: fifo, max_ratio: 1.25}
  R3: {metric: max_wait, of: long, arm: sept-priorities, base: fifo, max_ratio: 2}
  A1: {metric: mean, arm: predictive, base: fifo, change: -0.50}
gates:
  keys: [K1, K2, K3, K4]
  levels: [L1, L2, L3]
  rabbitmq: [R1, R2, R3]
  paper: [A1]
