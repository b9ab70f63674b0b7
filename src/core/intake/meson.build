intake_lib = static_library('intake', 'batch.c', 'exit.c', dependencies: base_dep)
intake_dep = declare_dependency(link_with: intake_lib, dependencies: base_dep)
