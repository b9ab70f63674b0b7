# The rules of a queue hold behind `backend: proxy` as they do on plain RabbitMQ.
foreach name, tags : {'waiting': [], 'returns': [], 'life': [], 'access': [], 'limits': ['sidecar'], 'rabbitmq_4_3': []}
  test('rules-' + name, with_rabbit, args: [python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['rules', 'integration'] + tags, protocol: 'tap', env: live_env, timeout: 300,
    depends: [faultproxy, harbingerd])
endforeach
test('rules-policies', with_rabbit, args: ['--plugins', 'rabbitmq_management', python.full_path(), files('test_policies.py')],
  suite: ['rules', 'integration', 'rabbitmq3', 'sidecar'], protocol: 'tap', env: live_env, timeout: 400, priority: 1,
  depends: [faultproxy, harbinger_cli, harbingerd])
