# Values for the chart of prometheus-adapter, not for this one. The rule offers harbinger_wanted_slots to an HPA.
# Every replica reports the figure for the whole queue, so the query takes their maximum before it adds up the queues.
rules:
  external:
    - seriesQuery: 'harbinger_wanted_slots{namespace!=""}'
      resources:
        overrides:
          namespace: {resource: namespace}
      metricsQuery: 'sum(max by (vhost, queue) (<<.Series>>{<<.LabelMatchers>>}))'
