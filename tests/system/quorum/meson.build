# Quorum queues and their delivery limit. `scripts/test --all` runs this suite on RabbitMQ 4, under the sanitizers.
foreach name, tags : {'random': ['sidecar'], 'returns': ['sidecar'], 'counted': [], 'obstacles': ['sidecar'], 'way_back': [],
                      'copies': [], 'stop': []}
  test('quorum-' + name.replace('_', '-'), with_rabbit,
    args: ['--needs', 'rabbitmq4'] + (name == 'obstacles' ? ['--plugins', 'rabbitmq_management'] : [])
      + [python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['quorum'] + tags, protocol: 'tap', env: live_env, timeout: 300, priority: 1, depends: [faultproxy, harbingerd])
endforeach
