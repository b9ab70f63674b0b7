# Alert rules for Prometheus. The job is called "harbinger" (prometheus.yaml); the rules on rabbitmq_* need RabbitMQ's plugin
# rabbitmq_prometheus, asked for its queues (/metrics/per-object). Put the name of your intake queue where "jobs" stands.
# With `queues:` in Harbinger's configuration, the alerts about a queue carry the labels vhost and queue.
groups:
  - name: harbinger
    rules:
      - alert: HarbingerDown
        expr: up{job="harbinger"} == 0 or absent(up{job="harbinger"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Harbinger is down. Workers that know no other way get no jobs.
          action: "Start it, or let the workers pass it by: runbook.md, \"When Harbinger is down\"."
      - alert: HarbingerWorkersStarve
        expr: |
          rabbitmq_queue_messages_ready{queue=~"jobs|harbinger.intake|harbinger.work.*"} > 0
            and rabbitmq_queue_consumers{queue=~"jobs|harbinger.intake|harbinger.work.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Jobs wait in {{ $labels.queue }}, and neither Harbinger nor a worker takes them.
          action: "In harbinger.work: start the workers. Else Harbinger is down: runbook.md, \"When Harbinger is down\"."
      - alert: HarbingerNotReady
        expr: harbinger_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Harbinger runs and moves no jobs. /readyz says why.
          action: "Mostly it is RabbitMQ: away, without memory or disk, or it refuses the login. \"harbinger check\" says what to mend."
      - alert: HarbingerQueueNotReady
        expr: harbinger_queue_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Harbinger moves no jobs of {{ $labels.queue }} in vhost {{ $labels.vhost }}."
          action: "/readyz?queue=NAME says why, and \"harbinger check --queue NAME\" names the fix."
      - alert: HarbingerStuck
        expr: harbinger_stuck > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}{{ $value }} jobs can neither be delivered nor parked. They are still in RabbitMQ; the log says why."
          action: "Look for event=parking.failed, and mend the parked queue: it is missing, full or forbidden. With event=publisher.waits
            it does not confirm: look at its node. Then it goes on by itself."
      - alert: HarbingerIntakeLimited
        expr: harbinger_intake_limited == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}Harbinger holds no backlog and does not reorder jobs, because they could reach the queue's delivery limit."
          action: "intake.limited in /status has the cause and the fix; see quorum-queues.md."
      - alert: HarbingerParked
        expr: increase(harbinger_parked_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}Jobs went to the parked queue, each with the reason in x-harbinger-parked-reason."
          action: "\"harbinger parked list\" shows them. With the cause mended, \"harbinger parked redrive all\" sends them again."
      - alert: HarbingerRestarts
        expr: changes(process_start_time_seconds{job="harbinger"}[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: Harbinger has started more than twice in 15 minutes.
          action: "The end of the log before each start says why: journalctl -u harbingerd, or kubectl logs --previous."
      - alert: HarbingerConfigurationRefused
        expr: increase(harbinger_failed_reloads_total[10m]) > 0 or harbinger_topology_problem == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}A configuration was refused, or RabbitMQ has other queues than it says. /status has the words."
          action: "Harbinger goes on with what it had. \"harbinger check\" says what to mend; then reload."
      - alert: HarbingerForgets
        expr: increase(harbinger_snapshot_failures_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}What was learned cannot be saved, and the next restart would lose it. Jobs are not concerned."
          action: "event=snapshot.save in the log says why: mostly a full disk, or a folder that is not Harbinger's."

  - name: harbinger-use
    rules:
      - alert: HarbingerNoReports
        expr: harbinger_useless_no_reports == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}No worker tells how long its jobs take, so nothing is learned and nothing goes first."
          action: "/status says under advice how they would."
      - alert: HarbingerOneKey
        expr: harbinger_useless_one_key == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}All jobs have the same key, so none can go before another. Set key.label."
      # Where a worker does several jobs at once (Celery's -c), put twice as many for the 2.
      - alert: HarbingerLargePrefetch
        expr: |
          harbinger_useless_large_prefetch == 1
            or rabbitmq_queue_messages_unacked{queue=~"harbinger.work.*"} > 2 * rabbitmq_queue_consumers{queue=~"harbinger.work.*"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            Workers hold jobs that can no longer be overtaken. With backend harbinger, the log event useless.large_prefetch
            names the fix. With backend rabbitmq, set each worker's prefetch to the number of jobs that it runs at once.
      # With backend harbinger: who went on with RabbitMQ's address while Harbinger was restarted does not come back by himself.
      - alert: HarbingerPassedBy
        expr: |
          sum(rabbitmq_queue_consumers{queue=~"jobs|harbinger.intake"})
            > sum(harbinger_intake_consumers{queue=""} and harbinger_proxy_consumers unless harbinger_intake_passed_through == 1)
          or
          sum by (vhost, queue) (rabbitmq_queue_consumers)
            > sum by (vhost, queue) (harbinger_intake_consumers and harbinger_proxy_consumers unless harbinger_intake_passed_through == 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Workers take jobs from RabbitMQ itself, past Harbinger, and in no order. Restart them.
      - alert: HarbingerBacklogOutOfReach
        expr: harbinger_useless_deep_backlog == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}The backlog is deeper than the window, so short jobs wait behind it."
          action: Set spill.enabled, or add workers.
      # With rabbitmq_* metrics, this alert also fires while Harbinger is down.
      - alert: HarbingerSpilledJobsStranded
        expr: |
          (harbinger_spill_ready > 0 and (harbinger_intake_passed_through == 1 or harbinger_intake_limit == 0))
            or (rabbitmq_queue_messages_ready{queue=~"harbinger.spill.*"} > 0
              and rabbitmq_queue_consumers{queue=~"harbinger.spill.*"} == 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}Spilled jobs wait, and no worker gets them."
          action: "Connect workers to Harbinger, or stop it and run \"harbinger spill restore\"."
      - alert: HarbingerSpillPaused
        expr: harbinger_spill_paused == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}Spilling is on, but no job can be spilled."
          action: The member spill.obstacle of /status gives the reason.
      - alert: HarbingerDrift
        expr: harbinger_drift_alert == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}What is predicted does not fit what jobs take. Look at \"harbinger keys\"."
          action: "Where p99 is far above the median, one key has several kinds of work: key.label or key.size can part them."
