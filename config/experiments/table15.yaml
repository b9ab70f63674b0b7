# The paper's Table 15 on runs of `harbinger lab prodflow`: against RabbitMQ and Redis, with the same workers and messages.
# harbinger lab judge table15.yaml prodflow-results
name: production flow on RabbitMQ, measured
measured: true
trace: prodflow
groups:
  cheap: [reserve_inventory, push_notification, reindex_product, generate_invoice]
  export: [export_report]
criteria:
  # What Harbinger is for, in one arm: a mean cut by half at least, cheap jobs at once, and the price for the others.
  D1: {metric: mean, arm: sidecar-sept, base: rabbitmq-fifo, change: -0.50}
  D2: {metric: p50, of: cheap, arm: sidecar-sept, base: rabbitmq-fifo, change: -0.90}
  D3: {metric: p99, arm: sidecar-sept, base: rabbitmq-fifo, max_ratio: 1.25}
  D4: {metric: max_wait, of: export, arm: sidecar-sept, base: rabbitmq-fifo, max_ratio: 2, limit_ms: 60000}
  # The same against FIFO with those workers' automatic prefetch, which leaves only the order.
  E1: {metric: mean, arm: sidecar-sept, base: rabbitmq-auto-fifo, change: -0.50}
  E2: {metric: p50, of: cheap, arm: sidecar-sept, base: rabbitmq-auto-fifo, change: -0.90}
  E3: {metric: p99, arm: sidecar-sept, base: rabbitmq-auto-fifo, max_ratio: 1.25}
  E4: {metric: max_wait, of: export, arm: sidecar-sept, base: rabbitmq-auto-fifo, max_ratio: 2, limit_ms: 60000}
  # The proxy's workers have a prefetch of 1.
  K1: {metric: mean, arm: proxy-sept, base: rabbitmq-fifo, change: -0.50}
  K2: {metric: p50, of: cheap, arm: proxy-sept, base: rabbitmq-fifo, change: -0.90}
  K3: {metric: p99, arm: proxy-sept, base: rabbitmq-fifo, max_ratio: 1.25}
  K4: {metric: max_wait, of: export, arm: proxy-sept, base: rabbitmq-fifo, max_ratio: 2, limit_ms: 60000}
  # The same of the paper's levels as priorities, which nothing holds back.
  L1: {metric: mean, arm: sidecar-predictive, base: rabbitmq-fifo, change: -0.50}
  L2: {metric: p50, of: cheap, arm: sidecar-predictive, base: rabbitmq-fifo, change: -0.90}
  L3: {metric: p99, arm: sidecar-predictive, base: rabbitmq-fifo, max_ratio: 1.25}
  L4: {metric: max_wait, of: export, arm: sidecar-predictive, base: rabbitmq-fifo, max_ratio: 2, limit_ms: 60000}
  # The table.
  P1: {metric: mean, arm: harbinger-predictive, base: rabbitmq-fifo, change: -0.15}
  P3: {metric: mean, arm: harbinger-predictive, base: redis-fifo, change: -0.15}
  P2: {metric: p50, of: cheap, arm: harbinger-predictive, base: rabbitmq-fifo, change: -0.30}
  G1: {metric: p99, arm: harbinger-predictive, base: rabbitmq-fifo, max_ratio: 1.25}
  S1: {metric: mean, arm: harbinger-fifo, base: rabbitmq-fifo, band: 0.10}
  S3: {metric: mean, arm: sidecar-predictive, base: rabbitmq-fifo, change: -0.15}
  S6: {metric: mean, arm: harbinger-weighted, base: rabbitmq-fifo, change: -0.15}
  S8: {metric: max_wait, of: export, arm: rabbitmq-static-tuned, base: rabbitmq-fifo, max_ratio: 2}
  # Not in that table: the sidecar's other ways, each against the queue that it is put before.
  C2: {metric: mean, arm: sidecar-predictive, base: rabbitmq-static-tuned, change: 0.10}
  C3: {metric: mean, arm: sidecar-shadow, base: rabbitmq-fifo, band: 0.05}
  C6: {metric: mean, arm: sidecar-sept-5, base: rabbitmq-fifo, change: -0.15}
  C7: {metric: mean, arm: sidecar-producer, base: rabbitmq-fifo, change: -0.05}
  C8: {metric: mean, arm: sidecar-size-bins, base: sidecar-predictive, change: -0.03}
  C9: {metric: mean, arm: sidecar-oracle, base: rabbitmq-fifo, change: -0.15}
  M1: {metric: mean, arm: sidecar-predictive, base: rabbitmq-static-misconfigured, change: 0}
  A1: {metric: mean, arm: proxy-predictive, base: rabbitmq-fifo, change: -0.15}
  A2: {metric: mean, arm: proxy-weighted, base: rabbitmq-fifo, change: -0.15}
  A3: {metric: mean, arm: proxy-aging-off, base: rabbitmq-fifo, change: -0.15}
gates:
  Table 15: [P1, P3, P2, G1]
  sidecar-sept: [D1, D2, D3, D4]
  sidecar-sept at the same prefetch: [E1, E2, E3, E4]
  proxy-sept: [K1, K2, K3, K4]
  sidecar-predictive: [L1, L2]
