os_uses = [base_dep, dep_threads]
os_lib = static_library('os',
  'heap.c', 'saver.c', 'secret.c', 'segments.c', 'spawn.c', 'spool.c', 'store.c', 'systemd.c',
  dependencies: os_uses)
os_dep = declare_dependency(link_with: os_lib, dependencies: os_uses)
