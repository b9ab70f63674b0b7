test('check-new-files', python, args: files('test_check_new_files.py'),
  suite: 'layer', protocol: 'tap', env: live_env, timeout: 120)
test('parts of the long run', needs, args: ['git', python.full_path(), files('test_parts.py')],
  suite: 'layer', protocol: 'tap', env: live_env, timeout: 120)
test('times of the programs', python, args: files('test_times.py'), suite: 'layer', protocol: 'tap', env: live_env, timeout: 120)
test('outcomes of a run', python, args: files('test_outcomes.py'), suite: 'layer', protocol: 'tap', env: live_env, timeout: 120)
