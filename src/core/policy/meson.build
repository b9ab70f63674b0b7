policy_lib = static_library('policy',
  'aging.c', 'budget.c', 'fair.c', 'fifo.c', 'limits.c', 'tenants.c', 'fingers.c', 'groups.c', 'key_heap.c', 'levels.c', 'line.c', 'paper.c', 'policy.c',
  'ranks.c', 'reserve.c',
  'sept.c', 'sept_keys.c', 'sept_levels.c', 'shares.c',
  dependencies: predict_dep)
policy_dep = declare_dependency(link_with: policy_lib, dependencies: predict_dep)
