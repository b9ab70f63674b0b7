# Operations in text, the expected answers beside them (NAME.script, NAME.expect). After a wanted change:
# UPDATE=1 meson test --suite script, and read the difference.
run_predictor = executable('run_predictor', 'run_predictor.c', dependencies: [predict_dep],
  include_directories: tests_inc)

foreach name : ['boundaries', 'eviction', 'hysteresis', 'prediction', 'size_bins', 'staleness']
  test('script_' + name, find_program('compare.sh'),
    args: [run_predictor, meson.current_source_dir() / name + '.script'], suite: 'script')
endforeach

run_broker = executable('run_broker', 'run_broker.c', dependencies: [broker_check_dep],
  include_directories: tests_inc)

foreach name : [
    'bounds', 'clock', 'dead', 'dead_bound', 'dead_none', 'dead_refuse', 'extend', 'extend_off',
    'fifo', 'history', 'hold', 'learn', 'lease', 'no_lease', 'once', 'order', 'owned', 'reject', 'retry',
    'return', 'sept', 'sept_levels', 'sept_nothing', 'settle', 'ttl', 'ttl_aging', 'ttl_batch', 'unleased']
  test('script_broker_' + name, find_program('compare.sh'),
    args: [run_broker, meson.current_source_dir() / 'broker_' + name + '.script'], suite: 'script')
endforeach
