restore_lib = static_library('restore', 'job.c', 'moved.c', 'reader.c', 'restore.c', 'room.c', 'unforward.c', dependencies: config_dep)
restore_dep = declare_dependency(link_with: restore_lib, dependencies: config_dep)
