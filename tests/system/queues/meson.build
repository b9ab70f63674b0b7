# One daemon with a list of queues.
foreach name : ['list', 'reload', 'scale', 'sharing']
  test('queues-' + name, with_rabbit, args: [python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['queues', 'integration', 'rabbitmq4'], protocol: 'tap', env: live_env, timeout: 300,
    depends: [harbingerd, rpc_server, rpc_client, crowd])
endforeach
