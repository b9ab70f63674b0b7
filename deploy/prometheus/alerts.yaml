# Alert rules for Prometheus. The job is called "harbinger" (prometheus.yaml); the rules on rabbitmq_* need RabbitMQ's plugin
# rabbitmq_prometheus, scraped at /metrics/per-object. Replace "jobs" with the name of your queue.
# The alerts about a queue carry the labels vhost and queue.
groups:
  - name: harbinger
    rules:
      - alert: HarbingerDown
        expr: up{job="harbinger"} == 0 or absent(up{job="harbinger"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Harbinger is down, so jobs are not ordered. The proxy's workers get none unless they have a fallback to RabbitMQ.
          action: "Start Harbinger, or point the proxy's workers at RabbitMQ. See operating.md, \"When Harbinger is down\"."
      - alert: HarbingerWorkersStarve
        expr: |
          rabbitmq_queue_messages_ready{queue=~"jobs|harbinger.work.*"} > 0
            and rabbitmq_queue_consumers{queue=~"jobs|harbinger.work.*"} == 0
            or harbinger_health_problem{problem="no_workers"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Jobs wait in {{ or $labels.queue "the queue" }}, which has no consumer.
          action: "If Harbinger is up, start the workers. Otherwise see operating.md, \"When Harbinger is down\"."
      - alert: HarbingerNotReady
        expr: harbinger_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Harbinger is running but cannot deliver jobs. /readyz gives the reason.
          action: "Usually RabbitMQ is down, has a memory or disk alarm, or refuses the login. \"harbinger check\" names the fix."
      - alert: HarbingerQueueNotReady
        expr: harbinger_queue_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Harbinger cannot deliver the jobs of {{ $labels.queue }} in vhost {{ $labels.vhost }}."
          action: "/readyz?queue=NAME says why, and \"harbinger check --queue NAME\" names the fix."
      - alert: HarbingerStuck
        expr: harbinger_stuck > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}{{ $value }} jobs can neither be delivered nor parked. They are still in RabbitMQ; the log says why."
          action: "If the log has event=parking.failed, the parked queue is missing, full or forbidden. If it has event=publisher.waits,
            that queue does not confirm, so check its node. Harbinger resumes by itself after the fix."
      - alert: HarbingerQueueUnhealthy
        expr: harbinger_health_problem{problem=~"node_down|failing|growing|hung"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}The queue has the problem '{{ $labels.problem }}'."
          action: "The web page and \"harbinger top\" explain it. \"harbinger jobs\" lists the kinds that fail or wait, and the overdue jobs."
      - alert: HarbingerIntakeLimited
        expr: harbinger_intake_limited == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}Harbinger leaves the jobs in RabbitMQ, because the delivery limit is too small or the sidecar cannot forward them."
          action: "intake.limited in /status has the cause and the fix."
      - alert: HarbingerParked
        expr: increase(harbinger_parked_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}Jobs were parked. The header x-harbinger-parked-reason gives each reason."
          action: "\"harbinger parked list\" shows them. Fix the cause, then run \"harbinger parked redrive all\"."
      - alert: HarbingerRestarts
        expr: changes(process_start_time_seconds{job="harbinger"}[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: Harbinger has started more than twice in 15 minutes.
          action: "Read the last log lines before each start with journalctl -u harbingerd, or kubectl logs --previous."
      - alert: HarbingerConfigurationRefused
        expr: increase(harbinger_failed_reloads_total[10m]) > 0 or harbinger_topology_problem == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}A reload was refused, or RabbitMQ's queues differ from the configuration. /status has the details."
          action: "Harbinger keeps its previous configuration. Apply the fix that \"harbinger check\" names, then reload."
      - alert: HarbingerForgets
        expr: increase(harbinger_snapshot_failures_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}The snapshot cannot be saved, so a restart would lose the learned durations. Jobs are not affected."
          action: "The log event snapshot.save gives the reason, usually a full disk or a folder that Harbinger may not write to."

  - name: harbinger-use
    rules:
      - alert: HarbingerNoReports
        expr: harbinger_useless_no_reports == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}No worker reports durations, so Harbinger cannot learn or reorder jobs."
          action: "The member problems of /status names the fix."
      - alert: HarbingerOneKey
        expr: harbinger_useless_one_key == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}All jobs have the same key, so Harbinger cannot reorder them. Set key.label."
      # The proxy judges this by the workers' acks, and the sidecar by their statuses.
      - alert: HarbingerLargePrefetch
        expr: harbinger_useless_large_prefetch == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}The workers hold jobs that can no longer be overtaken."
          action: The log event useless.large_prefetch names the fix.
      # With the proxy: a worker that fell back to RabbitMQ while Harbinger restarted does not return by itself.
      - alert: HarbingerPassedBy
        expr: |
          sum by (vhost, queue) (rabbitmq_queue_consumers)
            > sum by (vhost, queue) (harbinger_intake_consumers and harbinger_proxy_consumers unless harbinger_intake_passed_through == 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Workers bypass Harbinger, so their jobs are not reordered. Connect them to the proxy.
      # Shadow mode and a queue without workers are not worth an alert, and other alerts cover a daemon that stops.
      # The sidecar's intake_workers counts in shadow mode too, because nothing is learned. Its single_active is deliberate, and other
      # alerts cover its other obstacles. If your canary deployments take longer than 15 minutes, raise all three times.
      # The last part covers short spells that add up, and gives way to the others, which name the obstacle.
      - alert: HarbingerNotOrdering
        expr: |
          harbinger_hold_obstacle{obstacle!~"|idle|shadow|stopping|bypass|old_backlog"} == 1
            or harbinger_work_obstacle{obstacle="intake_workers"} == 1
            or harbinger_health_problem{problem="unordered"} == 1
              unless ignoring (problem, obstacle) min_over_time(harbinger_hold_obstacle{obstacle!~"|idle|shadow|old_backlog"}[15m]) == 1
              unless ignoring (problem, obstacle) min_over_time(harbinger_work_obstacle{obstacle="intake_workers"}[15m]) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}Jobs are served in RabbitMQ's order{{ with $labels.obstacle }}, because of the obstacle '{{ . }}'{{ else }} for much of the time{{ end }}."
          action: "\"harbinger top\" and hold.reason or work.fix in /status name the fix."
      - alert: HarbingerBypassForgotten
        expr: harbinger_hold_obstacle{obstacle="bypass"} == 1
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}The queue has been bypassed for two hours, so its jobs are not reordered."
          action: "When the migration is over, run \"harbinger bypass QUEUE --off\"."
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
            or (rabbitmq_queue_messages_ready{queue=~"harbinger.spill.*", queue!~".*[.]paused[0-9]"} > 0
              and rabbitmq_queue_consumers{queue=~"harbinger.spill.*"} == 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}Spilled jobs wait, and no worker gets them."
          action: "If Harbinger is down, start it or run \"harbinger spill restore\". Otherwise its log says why it cannot move them back."
      - alert: HarbingerSpillPaused
        expr: harbinger_spill_paused == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}Spilling is on or a kind is paused, but no job can be spilled."
          action: The member spill.obstacle of /status gives the reason.
      - alert: HarbingerPauseSuspended
        expr: harbinger_paused_kinds > 0 and harbinger_fairness_suspended == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}New jobs of a paused kind run, because workers get their jobs from RabbitMQ."
          action: "Remove the obstacle that \"harbinger top\" shows, or stop the kind's producers."
      # With rabbitmq_* metrics, this alert also fires while Harbinger is down.
      - alert: HarbingerPauseForgotten
        expr: harbinger_paused_jobs > 0 or rabbitmq_queue_messages_ready{queue=~"harbinger.spill.*[.]paused[0-9]"} > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}Jobs of a paused kind have waited for six hours."
          action: "Run \"harbinger resume KIND\" when they may run, or again if it has left some. \"harbinger top\" lists the paused kinds."
      - alert: HarbingerDrift
        expr: harbinger_drift_alert == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.queue }}{{ . }}: {{ end }}The estimates do not match the actual durations. Look at \"harbinger keys\"."
          action: "If \"harbinger why KEY\" shows a p99 far above the median, the key covers several kinds of job. Separate them with key.label or key.size."
