# The same operations on plain RabbitMQ and through the proxy. docs/proxy.md lists what may differ.
foreach name : ['sequences', 'features']
  test('differential-' + name, with_rabbit, args: [python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['integration', 'rabbitmq3'], protocol: 'tap', env: live_env, timeout: 300, depends: harbingerd)
endforeach
