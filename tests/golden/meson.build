# What the command line says, byte for byte (NAME.expect), and of real logs, where there are some.
test('golden trace', find_program('trace.sh'), args: harbinger_cli, suite: 'golden', protocol: 'tap')
test('golden logs', find_program('logs.sh'), args: harbinger_cli, suite: 'golden', protocol: 'tap', timeout: 120)
test('golden exports', find_program('exports.py'), args: harbinger_cli, suite: 'golden', protocol: 'tap', timeout: 240)
test('golden simulate', find_program('simulate.sh'), args: harbinger_cli, suite: 'golden', protocol: 'tap', timeout: 120)
test('golden simulate daemon', find_program('simulate_daemon.sh'), args: harbinger_cli, suite: 'golden', protocol: 'tap',
  timeout: 120)
test('golden tenants', find_program('tenants.sh'), args: harbinger_cli, suite: 'golden', protocol: 'tap', timeout: 120)
test('golden lab', find_program('lab.sh'), args: [harbinger_cli, meson.project_source_root() / 'config/experiments'],
  suite: 'golden', protocol: 'tap', timeout: 120)
test('real logs', find_program('real_logs.sh'), args: harbinger_cli, suite: 'golden', protocol: 'tap', timeout: 120)
test('chain on real logs', find_program('chain_logs.py'), args: harbinger_cli,
  suite: ['golden', 'studies', 'release'], protocol: 'tap', timeout: 600)
test('sept on real logs', find_program('sept_logs.py'), args: harbinger_cli,
  suite: ['golden', 'studies', 'release'], protocol: 'tap', timeout: 600)
test('sept with misleading estimates', find_program('sept_misled.py'), args: harbinger_cli, suite: 'golden', protocol: 'tap', timeout: 240)
test('recording', find_program('recording.py'), args: harbinger_cli, suite: 'golden', protocol: 'tap', timeout: 240)
test('golden fields', find_program('fields.sh'), args: harbinger_cli, suite: 'golden', protocol: 'tap', timeout: 120)
test('fields on real logs', find_program('field_logs.py'), args: harbinger_cli,
  suite: ['golden', 'studies', 'release'], protocol: 'tap', timeout: 600)
test('golden report', needs, args: ['gnuplot', files('report.sh'), harbinger_cli], suite: 'golden', protocol: 'tap', timeout: 120)
test('golden judge', needs, args: ['gnuplot', files('judge.sh'), harbinger_cli], suite: 'golden', protocol: 'tap')
test('golden replay', find_program('replay.sh'), args: harbinger_cli, suite: 'golden', protocol: 'tap')
