test('worker-java', with_rabbit, args: ['--needs', 'java junit', files('run')],
  suite: 'clients', protocol: 'tap', env: live_env, timeout: 300)
