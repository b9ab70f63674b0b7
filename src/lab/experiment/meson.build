experiment_lib = static_library('experiment',
  'daemon.c', 'file.c', 'judged.c', 'keys.c', 'lab.c', 'measured.c', 'runs.c', 'source.c',
  dependencies: [config_dep, sim_dep, trace_dep, dep_jansson, dep_threads, dep_yaml])
experiment_dep = declare_dependency(link_with: experiment_lib,
  dependencies: [config_dep, sim_dep, trace_dep, dep_jansson, dep_threads, dep_yaml])
