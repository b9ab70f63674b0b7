# promtool test rules: what each alert of deploy/prometheus/alerts.yaml needs to fire, and that it does not without.
rule_files: [../../../deploy/prometheus/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a sidecar that is down leaves its queue without a consumer
    interval: 1m
    input_series:
      - {series: 'up{job="harbinger", instance="h"}', values: '1 1 0x10'}
      - {series: 'rabbitmq_queue_messages_ready{vhost="/", queue="jobs"}', values: '0 5 50x10'}
      - {series: 'rabbitmq_queue_consumers{vhost="/", queue="jobs"}', values: '1 1 0x10'}
      - {series: 'rabbitmq_queue_messages_ready{vhost="/", queue="others"}', values: '9x12'}
      - {series: 'rabbitmq_queue_consumers{vhost="/", queue="others"}', values: '0x12'}
    alert_rule_test:
      - {eval_time: 1m, alertname: HarbingerDown}
      - {eval_time: 1m, alertname: HarbingerWorkersStarve}
      - eval_time: 4m
        alertname: HarbingerDown
        exp_alerts:
          - exp_labels: {severity: critical, job: harbinger, instance: h}
            exp_annotations:
              summary: Harbinger is down, so jobs are not ordered. The proxy's workers get none unless they have a fallback to RabbitMQ.
              action: "Start Harbinger, or point the proxy's workers at RabbitMQ. See operating.md, \"When Harbinger is down\"."
      - eval_time: 4m
        alertname: HarbingerWorkersStarve
        exp_alerts:
          - exp_labels: {severity: critical, vhost: /, queue: jobs}
            exp_annotations:
              summary: Jobs wait in jobs, which has no consumer.
              action: &starve "If Harbinger is up, start the workers. Otherwise see operating.md, \"When Harbinger is down\"."
  - name: Harbinger moves jobs to workers that are gone
    interval: 1m
    input_series:
      - {series: 'rabbitmq_queue_messages_ready{queue="harbinger.work"}', values: '50x12'}
      - {series: 'rabbitmq_queue_consumers{queue="harbinger.work"}', values: '4 4 0x10'}
    alert_rule_test:
      - {eval_time: 2m, alertname: HarbingerWorkersStarve}
      - eval_time: 5m
        alertname: HarbingerWorkersStarve
        exp_alerts:
          - exp_labels: {severity: critical, queue: harbinger.work}
            exp_annotations:
              summary: Jobs wait in harbinger.work, which has no consumer.
              action: *starve
  - name: workers that take from the queue themselves do not starve
    interval: 1m
    input_series:
      - {series: 'rabbitmq_queue_messages_ready{vhost="/", queue="jobs"}', values: '50x12'}
      - {series: 'rabbitmq_queue_consumers{vhost="/", queue="jobs"}', values: '4x12'}
    alert_rule_test:
      - {eval_time: 5m, alertname: HarbingerWorkersStarve}
  - name: workers of the proxy that hold too much, and Celery workers of the sidecar with ten processes each
    interval: 1m
    input_series:
      - {series: 'harbinger_useless_large_prefetch{instance="proxy"}', values: '1x30'}
      - {series: 'harbinger_useless_large_prefetch{instance="good"}', values: '0x30'}
      - {series: 'rabbitmq_queue_messages_unacked{queue="harbinger.work"}', values: '40x30'}
      - {series: 'rabbitmq_queue_consumers{queue="harbinger.work"}', values: '4x30'}
    alert_rule_test:
      - {eval_time: 10m, alertname: HarbingerLargePrefetch}
      - eval_time: 20m
        alertname: HarbingerLargePrefetch
        exp_alerts:
          - exp_labels: {severity: warning, instance: proxy}
            exp_annotations:
              summary: The workers hold jobs that can no longer be overtaken.
              action: The log event useless.large_prefetch names the fix.
  - name: workers that stayed with RabbitMQ after a restart
    interval: 1m
    input_series:
      - {series: 'harbinger_proxy_consumers{instance="h", vhost="/", queue="jobs"}', values: '4x5 1x30'}
      - {series: 'harbinger_intake_consumers{instance="h", vhost="/", queue="jobs"}', values: '8x5 2x30'}
      - {series: 'rabbitmq_queue_consumers{vhost="/", queue="jobs"}', values: '8x5 5x30'}
    alert_rule_test:
      - {eval_time: 5m, alertname: HarbingerPassedBy}
      - eval_time: 25m
        alertname: HarbingerPassedBy
        exp_alerts:
          - exp_labels: {severity: warning, vhost: /, queue: jobs}
            exp_annotations:
              summary: Workers bypass Harbinger, so their jobs are not reordered. Connect them to the proxy.
  - name: workers that take from the queue while Harbinger is down, as those of the sidecar may
    interval: 1m
    input_series:
      - {series: 'harbinger_intake_consumers{instance="h", vhost="/", queue="jobs"}', values: '1x30'}
      - {series: 'rabbitmq_queue_consumers{vhost="/", queue="jobs"}', values: '5x30'}
    alert_rule_test:
      - {eval_time: 25m, alertname: HarbingerPassedBy}
  - name: obstacles that last, and those that are normal
    interval: 1m
    input_series:
      - {series: 'harbinger_hold_obstacle{queue="a", obstacle="foreign"}', values: '1x140'}
      - {series: 'harbinger_hold_obstacle{queue="a", obstacle="rule"}', values: '0x140'}
      - {series: 'harbinger_hold_obstacle{queue="b", obstacle="shadow"}', values: '1x140'}
      - {series: 'harbinger_hold_obstacle{queue="c", obstacle="idle"}', values: '1x140'}
      - {series: 'harbinger_hold_obstacle{queue="d"}', values: '1x140'}
      - {series: 'harbinger_hold_obstacle{queue="e", obstacle="bypass"}', values: '1x140'}
    alert_rule_test:
      - {eval_time: 10m, alertname: HarbingerNotOrdering}
      - eval_time: 20m
        alertname: HarbingerNotOrdering
        exp_alerts:
          - exp_labels: {severity: warning, queue: a, obstacle: foreign}
            exp_annotations:
              summary: "a: Jobs are served in RabbitMQ's order, because of the obstacle 'foreign'."
              action: "\"harbinger top\" and hold.reason or work.fix in /status name the fix."
      - {eval_time: 60m, alertname: HarbingerBypassForgotten}
      - eval_time: 130m
        alertname: HarbingerBypassForgotten
        exp_alerts:
          - exp_labels: {severity: warning, queue: e, obstacle: bypass}
            exp_annotations:
              summary: "e: The queue has been bypassed for two hours, so its jobs are not reordered."
              action: "When the migration is over, run \"harbinger bypass QUEUE --off\"."
  - name: the verdict on a queue's health
    interval: 1m
    input_series:
      - {series: 'harbinger_health_problem{problem="no_workers"}', values: '0 1x40'}
      - {series: 'harbinger_health_problem{queue="a", problem="failing"}', values: '1x40'}
      - {series: 'harbinger_health_problem{queue="a", problem="hung"}', values: '0x40'}
      - {series: 'harbinger_health_problem{queue="a", problem="unordered"}', values: '1x40'}
      - {series: 'harbinger_hold_obstacle{queue="a", obstacle="turnover"}', values: '0x8 1x2 0x8 1x2 0x20'}
      - {series: 'harbinger_health_problem{queue="b", problem="unordered"}', values: '1x40'}
      - {series: 'harbinger_hold_obstacle{queue="b", obstacle="rule"}', values: '1x40'}
    alert_rule_test:
      - {eval_time: 1m, alertname: HarbingerWorkersStarve}
      - eval_time: 2m
        alertname: HarbingerWorkersStarve
        exp_alerts:
          - exp_labels: {severity: critical, problem: no_workers}
            exp_annotations:
              summary: Jobs wait in the queue, which has no consumer.
              action: *starve
      - {eval_time: 1m, alertname: HarbingerQueueUnhealthy}
      - eval_time: 3m
        alertname: HarbingerQueueUnhealthy
        exp_alerts:
          - exp_labels: {severity: warning, queue: a, problem: failing}
            exp_annotations:
              summary: "a: The queue has the problem 'failing'."
              action: "The web page and \"harbinger top\" explain it. \"harbinger jobs\" lists the kinds that fail or wait, and the overdue jobs."
      - eval_time: 22m
        alertname: HarbingerNotOrdering
        exp_alerts:
          - exp_labels: {severity: warning, queue: a, problem: unordered}
            exp_annotations:
              summary: "a: Jobs are served in RabbitMQ's order for much of the time."
              action: &unordered "\"harbinger top\" and hold.reason or work.fix in /status name the fix."
          - exp_labels: {severity: warning, queue: b, obstacle: rule}
            exp_annotations:
              summary: "b: Jobs are served in RabbitMQ's order, because of the obstacle 'rule'."
              action: *unordered
  - name: a sidecar whose workers lack the line, but not a canary, a single active consumer or an idle queue
    interval: 1m
    input_series:
      - {series: 'harbinger_work_obstacle{queue="a", obstacle="intake_workers"}', values: '1x40'}
      - {series: 'harbinger_health_problem{queue="a", problem="unordered"}', values: '0x14 1x25'}
      - {series: 'harbinger_work_obstacle{queue="b", obstacle="intake_workers"}', values: '0x25 1x14'}
      - {series: 'harbinger_work_obstacle{queue="c", obstacle="single_active"}', values: '1x40'}
      - {series: 'harbinger_work_obstacle{queue="d", obstacle="no_workers"}', values: '1x40'}
    alert_rule_test:
      - eval_time: 36m
        alertname: HarbingerNotOrdering
        exp_alerts:
          - exp_labels: {severity: warning, queue: a, obstacle: intake_workers}
            exp_annotations:
              summary: "a: Jobs are served in RabbitMQ's order, because of the obstacle 'intake_workers'."
              action: *unordered
  - name: parked jobs, and restarts
    interval: 1m
    input_series:
      - {series: 'harbinger_parked_total', values: '0x5 1x20'}
      - {series: 'process_start_time_seconds{job="harbinger"}', values: '1 2 3 4x20'}
    alert_rule_test:
      - {eval_time: 4m, alertname: HarbingerParked}
      - eval_time: 8m
        alertname: HarbingerParked
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Jobs were parked. The header x-harbinger-parked-reason gives each reason.
              action: "\"harbinger parked list\" shows them. Fix the cause, then run \"harbinger parked redrive all\"."
      - {eval_time: 1m, alertname: HarbingerRestarts}
      - eval_time: 8m
        alertname: HarbingerRestarts
        exp_alerts:
          - exp_labels: {severity: warning, job: harbinger}
            exp_annotations:
              summary: Harbinger has started more than twice in 15 minutes.
              action: "Read the last log lines before each start with journalctl -u harbingerd, or kubectl logs --previous."
  - name: the intake is limited for long, not only during a short alarm
    interval: 1m
    input_series:
      - {series: 'harbinger_intake_limited{job="harbinger", instance="h"}', values: '0 1 1 0 1x10'}
    alert_rule_test:
      - {eval_time: 7m, alertname: HarbingerIntakeLimited}
      - eval_time: 10m
        alertname: HarbingerIntakeLimited
        exp_alerts:
          - exp_labels: {severity: warning, job: harbinger, instance: h}
            exp_annotations:
              summary: Harbinger leaves the jobs in RabbitMQ, because the delivery limit is too small or the sidecar cannot forward them.
              action: "intake.limited in /status has the cause and the fix."
  - name: the alerts about one queue of a list name it
    interval: 1m
    input_series:
      - {series: 'harbinger_queue_ready{vhost="shop", queue="media"}', values: '0x30'}
      - {series: 'harbinger_queue_ready{vhost="shop", queue="orders"}', values: '1x30'}
      - {series: 'harbinger_useless_one_key{vhost="shop", queue="orders"}', values: '1x30'}
      - {series: 'harbinger_intake_consumers{vhost="shop", queue="orders"}', values: '8x30'}
      - {series: 'harbinger_proxy_consumers{vhost="shop", queue="orders"}', values: '2x30'}
      - {series: 'rabbitmq_queue_consumers{vhost="shop", queue="orders"}', values: '9x30'}
      - {series: 'rabbitmq_queue_consumers{vhost="shop", queue="unlisted"}', values: '99x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: HarbingerQueueNotReady
        exp_alerts:
          - exp_labels: {severity: critical, vhost: shop, queue: media}
            exp_annotations:
              summary: Harbinger cannot deliver the jobs of media in vhost shop.
              action: '/readyz?queue=NAME says why, and "harbinger check --queue NAME" names the fix.'
      - eval_time: 20m
        alertname: HarbingerOneKey
        exp_alerts:
          - exp_labels: {severity: warning, vhost: shop, queue: orders}
            exp_annotations:
              summary: "orders: All jobs have the same key, so Harbinger cannot reorder them. Set key.label."
      - eval_time: 20m
        alertname: HarbingerPassedBy
        exp_alerts:
          - exp_labels: {severity: warning, vhost: shop, queue: orders}
            exp_annotations:
              summary: Workers bypass Harbinger, so their jobs are not reordered. Connect them to the proxy.
