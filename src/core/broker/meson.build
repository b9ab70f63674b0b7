broker_lib = static_library('broker',
  'broker.c', 'broker_options.c', 'dead.c', 'fairness.c', 'history.c', 'inflight.c', 'lease.c',
  'record.c', 'reserving.c', 'running.c', 'settle.c', 'stats.c', 'ttl.c',
  dependencies: policy_dep)
broker_dep = declare_dependency(link_with: broker_lib, dependencies: policy_dep)
