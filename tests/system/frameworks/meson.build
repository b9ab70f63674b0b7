test('clients-frameworks', with_rabbit, args: [python.full_path(), files('test_frameworks.py')],
  suite: 'clients', protocol: 'tap', env: live_env, timeout: 300, depends: harbingerd)
test('clients-return', with_rabbit, args: [python.full_path(), files('test_return.py')],
  suite: 'clients', protocol: 'tap', env: live_env, timeout: 1200, depends: harbingerd)
