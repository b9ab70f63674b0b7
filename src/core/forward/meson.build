forward_lib = static_library('forward', 'away.c', 'consumers.c', 'deliveries.c', 'forward.c', 'leaving.c', 'pass.c', 'reprieve.c',
  'idle_backoff.c', 'restoring.c', 'short_marker.c', 'short_words.c', 'words.c', 'worker_queues.c', dependencies: stale_consumers_dep)
forward_dep = declare_dependency(link_with: forward_lib, dependencies: stale_consumers_dep)
