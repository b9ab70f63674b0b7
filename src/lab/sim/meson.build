sim_lib = static_library('sim', 'arms.c', 'backlog.c', 'completions.c', 'idle.c', 'measure.c', 'plan.c', 'pool.c', 'replay.c',
  'router.c', 'run.c', 'split.c', 'tenant_waits.c',
  dependencies: [pipeline_dep, spill_dep, stats_dep])
sim_dep = declare_dependency(link_with: sim_lib, dependencies: [pipeline_dep, spill_dep, stats_dep])
