# The daemon against the simulator's code.
test('same', with_rabbit, args: [python.full_path(), files('test_same.py')],
  suite: ['integration', 'sidecar'], protocol: 'tap', env: live_env, timeout: 180, depends: [harbingerd, harbinger_cli])
