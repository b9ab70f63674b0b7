test('packages of the short set', needs, args: ['celery jq', python.full_path(), files('test_short_set.py')],
  suite: 'layer', protocol: 'tap', env: live_env, timeout: 120, depends: hidefiles)
