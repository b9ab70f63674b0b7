advise_uses = [experiment_dep, recording_dep]
advise_lib = static_library('advise', 'advise.c', dependencies: advise_uses)
advise_dep = declare_dependency(link_with: advise_lib, dependencies: advise_uses)
