# One daemon with a list of queues.
foreach name, tags : {'fleet': ['sidecar'], 'list': ['sidecar'], 'quotas': [], 'reload': [], 'sharing': []}
  test('queues-' + name, with_rabbit, args: [python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['queues', 'integration'] + tags, protocol: 'tap', env: live_env, timeout: 300,
    depends: [harbingerd, rpc_server, rpc_client, crowd, faultproxy])
endforeach

test('queues-scale', with_rabbit, args: ['--plugins', 'rabbitmq_shovel', python.full_path(), files('test_scale.py')],
  suite: ['queues', 'integration', 'sidecar'], protocol: 'tap', env: live_env, timeout: 300, depends: [harbingerd, crowd])

test('queues-moves', with_rabbit, args: [python.full_path(), files('test_moves.py')],
  suite: ['queues', 'integration', 'rabbitmq3'], protocol: 'tap', env: live_env, timeout: 300, depends: harbingerd)

test('queues-quiet', with_rabbit, args: ['--plugins', 'rabbitmq_management', '--conf', 'collect_statistics_interval = 300',
    python.full_path(), files('test_quiet.py')],
  suite: ['queues', 'integration', 'rabbitmq3', 'sidecar'], protocol: 'tap', env: live_env, timeout: 300, depends: harbingerd)

if plain
  test('queues-memory', with_rabbit, args: [python.full_path(), files('test_memory.py')],
    suite: ['queues', 'memory', 'release'], protocol: 'tap', env: live_env, timeout: 180, depends: harbingerd)
endif
