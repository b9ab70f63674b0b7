# The rules of a queue hold behind `backend: harbinger` as they do on plain RabbitMQ.
foreach name : ['waiting', 'returns', 'life', 'access', 'limits', 'rabbitmq_4_3']
  test('rules-' + name, with_rabbit, args: [python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['rules', 'integration'], protocol: 'tap', env: live_env, timeout: 300,
    depends: [faultproxy, harbingerd])
endforeach
