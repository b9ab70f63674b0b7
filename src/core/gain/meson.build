gain_uses = [pipeline_dep, waits_dep, window_dep]
gain_lib = static_library('gain', 'doubt.c', 'gain.c', 'luck.c', 'pool.c', 'replay.c', 'short_slots.c', 'slots.c', 'staff.c', 'summary.c',
  'tempo.c', 'timeline.c', 'turns.c', 'verdict.c', 'workflows.c', dependencies: gain_uses)
gain_dep = declare_dependency(link_with: gain_lib, dependencies: gain_uses)
