test('check-new-files', python, args: files('test_check_new_files.py'),
  suite: 'layer', protocol: 'tap', env: live_env, timeout: 120)
