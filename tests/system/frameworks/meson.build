test('clients-frameworks', with_rabbit, args: [python.full_path(), files('test_frameworks.py')],
  suite: 'clients', protocol: 'tap', env: live_env, timeout: 300, depends: harbingerd)
