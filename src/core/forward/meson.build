forward_lib = static_library('forward', 'away.c', 'consumers.c', 'deliveries.c', 'forward.c', 'restoring.c', 'words.c', dependencies: base_dep)
forward_dep = declare_dependency(link_with: forward_lib, dependencies: base_dep)
