# A log of a service or a cluster (paper, Tables 16 and 17): as built, with weights and pausing aging, without aging.
# harbinger lab run traces.yaml FILE
#
# The table shows the change in mean latency against FIFO, with the paper's figures in parentheses. The oracle knows each job's
# duration. The rows "serverless" are from serverless.yaml, and the paper's figures there are from the real Azure data. The
# other logs are from Dror Feitelson's Parallel Workloads Archive: LPC-EGEE (Emmanuel Medernach) and KTH-SP2 (Lars Malinowsky).
# FILE comes from `harbinger trace convert --format swf --key user,queue LOG --out FILE`.
#
#   trace       load  predictive     weighted-pausing  aging-off  oracle-weighted
#   serverless  0.5   -0.8 % (-0.9)  -12.4 % (-8.0)    -12.8 %    -15.9 %
#               0.8   -0.6 % (-1.6)  -12.0 % (-15.3)   -12.2 %    -16.4 %
#               0.95  -0.6 % (-2.2)  -12.5 % (-17.2)   -12.5 %    -16.8 %
#   LPC-EGEE    0.5   0.0 %          +0.7 % (+1.0)     -3.9 %     -21.2 %
#               0.8   0.0 %          +3.5 % (+1.9)     +10.0 %    -43.6 %
#               0.95  0.0 %          +2.6 % (+8.5)     -11.4 %    -49.9 %
#   KTH-SP2     0.5   0.0 %          0.0 %             0.0 %      -0.5 %
#               0.8   0.0 %          +0.7 %            -1.0 %     -10.8 %
#               0.95  0.0 %          +0.3 %            -2.0 %     -26.0 %
#
# The generated trace lacks Azure's bursts, so its gain hardly grows with the load. On the real logs, `predictive` gains
# nothing, as in the paper, because jobs wait for minutes and aging promotes them all. A few windows dominate LPC-EGEE's means,
# and the paper's figures lie within the confidence intervals that the command prints.
name: trace
unit: window
workers: 64
loads: [0.5, 0.8, 0.95]
history: 0.5
split: time
windows: 28
interval: {block: 4}
# In a quiet window nothing waits: waits below 1 ms, which no broker would reach, count as that.
criteria:
  A1: {metric: mean, arm: predictive, base: fifo, change: -0.15}
  A2: {metric: p99, arm: predictive, base: fifo, max_ratio: 1.25}
  A3: {metric: max_wait, of: long, arm: predictive, base: fifo, max_ratio: 2, floor_ms: 1}
  B1: {metric: mean, arm: weighted-pausing, base: fifo, change: -0.15}
  B2: {metric: p99, arm: weighted-pausing, base: fifo, max_ratio: 2}
  B3: {metric: max_wait, of: long, arm: weighted-pausing, base: fifo, max_ratio: 2, floor_ms: 1}
  N1: {metric: mean, arm: aging-off, base: fifo, change: -0.15}
  N2: {metric: p99, arm: aging-off, base: fifo, max_ratio: 2}
  N3: {metric: max_wait, of: long, arm: aging-off, base: fifo, max_ratio: 2, floor_ms: 1}
  O1: {metric: mean, arm: oracle-weighted, base: fifo, change: -0.15}
gates:
  A: [A1, A2, A3]
  B: [B1, B2, B3]
  N: [N1, N2, N3]
