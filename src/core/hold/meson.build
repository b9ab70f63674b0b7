hold_lib = static_library('hold', 'casualties.c', 'contact.c', 'headcount.c', 'hold.c', 'obstacle.c', 'sizing.c', 'turnover.c',
  dependencies: replica_dep)
hold_dep = declare_dependency(link_with: hold_lib, dependencies: replica_dep)
