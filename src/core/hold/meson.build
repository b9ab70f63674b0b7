hold_lib = static_library('hold', 'contact.c', 'headcount.c', 'hold.c', 'obstacle.c', 'sizing.c', 'turnover.c',
  dependencies: [casualties_dep, replica_dep])
hold_dep = declare_dependency(link_with: hold_lib, dependencies: [casualties_dep, replica_dep])
