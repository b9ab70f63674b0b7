# One suite over both backends: what each does and does not (behaviours.md).
test('conformance', with_rabbit, args: [python.full_path(), files('test_conformance.py')],
  suite: ['conformance', 'sidecar'], protocol: 'tap', env: live_env, timeout: 300, depends: harbingerd)
