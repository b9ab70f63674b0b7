spill_lib = static_library('spill', 'crowds.c', 'lanes.c', dependencies: base_dep)
spill_dep = declare_dependency(link_with: spill_lib, dependencies: base_dep)
