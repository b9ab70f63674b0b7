stale_consumers_lib = static_library('stale_consumers', 'stale_consumers.c', dependencies: base_dep)
stale_consumers_dep = declare_dependency(link_with: stale_consumers_lib, dependencies: base_dep)
