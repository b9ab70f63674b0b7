waits_lib = static_library('waits', 'kinds.c', 'marks.c', 'prefetched.c', 'record.c', 'series.c', 'spread.c', 'slot_history.c', 'waits.c',
  dependencies: predict_dep)
waits_dep = declare_dependency(link_with: waits_lib, dependencies: predict_dep)
