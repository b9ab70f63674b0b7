# The architecture as tests: what the pure archives import, who includes whom, each header alone.
plain = get_option('b_sanitize') == 'none' and not get_option('b_coverage')
plain_env = {'HARBINGER_PLAIN': plain ? '1' : '0'}
pure_libs = [base_lib, predict_lib, policy_lib, broker_lib, pipeline_lib, replica_lib, stale_consumers_lib, hold_lib, forward_lib, intake_lib, spill_lib, window_lib, slots_lib, waits_lib, gain_lib, inventory_lib, stats_lib, sim_lib]

test('imports', find_program('imports.sh'), args: [files('allowed.txt'), pure_libs],
  suite: ['layer', 'release'], protocol: 'tap', env: plain_env)
planted = static_library('planted', 'planted.c')
test('imports refuses a clock', find_program('imports.sh'),
  args: ['--refuses', 'time', files('allowed.txt'), planted],
  suite: ['layer', 'release'], protocol: 'tap', env: plain_env)
test('arrows', find_program('/usr/bin/python3'), args: [files('arrows.py'), meson.project_source_root()],
  suite: 'layer', protocol: 'tap')
test('headers alone', find_program('headers.sh'),
  args: [meson.project_source_root(), meson.project_build_root() / 'src', cc.cmd_array()],
  depends: proto_sources, suite: 'layer', protocol: 'tap', timeout: 120)
