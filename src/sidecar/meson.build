sidecar_uses = [queue_dep, forward_dep, restore_dep, runtimes_dep]
sidecar_lib = static_library('sidecar',
  'breaker.c', 'celery_events.c', 'count.c', 'crash_mark.c', 'deadlines.c', 'event_inbox.c', 'facts.c', 'headroom.c', 'leftovers.c', 'marker.c',
  'peers.c', 'pending.c', 'probe.c', 'restoring.c',
  'route.c', 'rules.c', 'send.c', 'short_facts.c', 'short_queue.c', 'short_topology.c',
  'sidecar.c', 'sorting.c', 'stats.c', 'step.c', 'backlog_estimate.c', 'stray_search.c', 'summary.c', 'take.c', 'way_back.c',
  dependencies: sidecar_uses)
sidecar_dep = declare_dependency(link_with: sidecar_lib, dependencies: sidecar_uses)
