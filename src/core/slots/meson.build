slots_lib = static_library('slots', 'slots.c', dependencies: base_dep)
slots_dep = declare_dependency(link_with: slots_lib, dependencies: base_dep)
