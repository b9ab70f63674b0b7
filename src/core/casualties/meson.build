casualties_lib = static_library('casualties', 'casualties.c', dependencies: base_dep)
casualties_dep = declare_dependency(link_with: casualties_lib, dependencies: base_dep)
