# Policy sept against first come, first served: by keys, by levels, and as priorities in RabbitMQ (docs/results.md).
# The production flow; for a log of one's own: harbinger lab run sept.yaml FILE with unit: window and loads, as in traces.yaml.
#
# The arm sept-priorities has five levels. The sidecar's default is three, which is sept-priorities:levels=3.
#
# The format of an experiment, with the defaults in brackets:
#
#   name       The report's title.
#   trace      A kind of `harbinger trace generate` [the FILE on the command line].
#   seeds      Its seeds [1].
#   unit       One sample: a whole run (seed), or a time window of the only run (window).
#   workers [64], loads [the trace's own], history [0.5], split [time], windows [7], set, map, groups
#              As for `harbinger simulate`.
#   interval   The bootstrap's resamples [10000], seed [2026, for each criterion], confidence [0.95] and block [1], which
#              is the number of consecutive windows that are drawn together. Blocks overlap and do not wrap around.
#   measured   true marks a file for `harbinger lab judge`, which judges runs on real servers and pairs them by seed.
#   criteria   Named criteria. A criterion compares one arm with a base arm.
#   gates      Named lists of criteria that must all pass.
#   sweep      Options and their values. Each value is tried by itself, on both arms of every criterion. In the output,
#              * marks a gate whose verdict differs from that with the defaults.
#
# A criterion has an `arm`, a `base` [fifo], and a `metric`: mean, p50, p95, p99, mean_wait, max_wait or mean_slowdown. `of`
# selects the jobs: all (the default), short, medium, long, or with `unit: seed` a group. `floor_ms: 1` rounds values below 1 ms
# up, for quiet windows in which nothing waits. Each unit gives one change or ratio against the base, and the criterion has one
# bar for their mean and its interval. It passes as follows:
#
#   change below 0   The mean is at most the bar, and the interval's upper end is below 0.
#   change: 0        The upper end is below 0.
#   change above 0   The upper end is at most the bar.
#   max_ratio        The upper end is at most the bar. With limit_ms, each unit's own value must also be within that limit.
#   min_ratio        The lower end is at least the bar.
#   band             Both ends of the change are within the band.
#
# A criterion with fewer than two units is `insufficient`, and one whose base is missing or 0 is `unevaluable`. Neither passes.
# The margin is the distance to the bar, and is positive on the passing side. `--out DIR` saves summary.json, and runs-SEED.json
# or runs.json, for `harbinger lab report`.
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
