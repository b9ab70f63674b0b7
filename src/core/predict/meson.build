predict_lib = static_library('predict',
  'accounting.c', 'boundaries.c', 'chain.c', 'crc32c.c', 'dial.c', 'drift.c', 'explain.c', 'hindsight.c', 'histogram.c',
  'instant_acks.c', 'keytable.c', 'options.c', 'predictor.c', 'sept.c', 'short_limit.c', 'snapshot.c', 'snapshot_sept.c', 'trials.c', 'value_key.c', 'waitlist.c',
  dependencies: base_dep)
predict_dep = declare_dependency(link_with: predict_lib, dependencies: base_dep)
