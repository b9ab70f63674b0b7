hold_lib = static_library('hold', 'contact.c', 'headcount.c', 'hold.c', 'obstacle.c', 'sizing.c', 'turnover.c',
  dependencies: [stale_consumers_dep, replica_dep])
hold_dep = declare_dependency(link_with: hold_lib, dependencies: [stale_consumers_dep, replica_dep])
