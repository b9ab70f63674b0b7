# The npm package. tests/workers/contract covers what it shares with the other packages.
foreach name : ['unit', 'aside', 'role', 'lint']
  test('node-worker-' + name, needs, args: ['node', files('run'), name],
    suite: 'clients', protocol: 'tap', env: live_env, timeout: 120)
endforeach
foreach name : ['channels', 'processes', 'short', 'tracing']
  test('node-worker-' + name, with_rabbit, args: ['--needs', 'node openssl', files('run'), name],
    suite: 'clients', protocol: 'tap', env: live_env, timeout: 180)
endforeach
