# The production flow (paper, Table 14): four workers, five seeds; levels by hand as an operator would set them.
# Failing first attempts are jobs of their own, which the static map leaves at the default level.
#
# `harbinger lab run prodflow.yaml` compares `policy: paper` with the paper's Tables 14 and 10. The intervals are 95 %.
#
#                                          simulated               paper
#   predictive against FIFO, mean          -32.2 % [-35.5, -28.6]  -30.8 % [-35.3, -27.1]
#   median of the four cheap kinds         -97.6 % [-99.0, -95.2]  -94.8 % [-99.0, -86.5]
#   p99                                    1.04x [1.02, 1.06]      1.03x [1.02, 1.05]
#   longest wait of an export              0.99x [0.89, 1.05]      0.99x [0.90, 1.05]
#   predictive against levels set by hand  -14.6 % [-18.0, -11.1]  -14.4 % [-18.4, -10.7]
#   a queue per kind against predictive    -30.6 % [-35.5, -25.7]  -42.1 %
#   size bins against predictive           -0.1 % [-0.7, +0.4]     -1.5 % [-4.5, +0.4]
#
# The failed first attempts deepen the backlog, so aging undoes more of the order than in sept.yaml, whose trace lacks them. The
# simulator treats a failed attempt as a job of its own, whereas the paper retries it at its kind's level. That lowers the gain
# of a queue per kind.
name: production flow
trace: prodflow-attempts
seeds: [11, 22, 33, 44, 55]
unit: seed
workers: 4
history: 0
map:
  reserve_inventory: 0
  push_notification: 0
  reindex_product: 0
  send_order_email: 1
  generate_invoice: 1
  send_sms: 1
  deliver_webhook: 1
  resize_image: 2
  export_report: 2
groups:
  cheap: [reserve_inventory, push_notification, reindex_product, generate_invoice]
  export: [export_report]
criteria:
  P1: {metric: mean, arm: predictive, base: fifo, change: -0.15}
  P2: {metric: p50, of: cheap, arm: predictive, base: fifo, change: -0.30}
  G1: {metric: p99, arm: predictive, base: fifo, max_ratio: 1.25}
  G2: {metric: max_wait, of: export, arm: predictive, base: fifo, max_ratio: 2, limit_ms: 60000}
  S1: {metric: mean, arm: predictive, base: static, change: 0.10}
  S3: {metric: mean, arm: shadow, base: fifo, band: 0.05}
  W1: {metric: mean, arm: weighted-pausing, base: fifo, change: -0.15}
  W2: {metric: p99, arm: weighted-pausing, base: predictive, max_ratio: 1.10}
  W3: {metric: max_wait, of: export, arm: weighted-pausing, base: fifo, max_ratio: 2, limit_ms: 60000}
  B1: {metric: mean, arm: size-bins, base: predictive, change: -0.03}
  Q1: {metric: mean, arm: queues, base: predictive, change: 0}
  N1: {metric: mean, arm: aging-off, base: predictive, change: 0}
gates:
  predictive: [P1, P2, G1, G2]
  weighted: [W1, W2, W3]
