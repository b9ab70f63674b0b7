# Needs RabbitMQ 4 in HARBINGER_RABBITMQ_ROOT. The three nodes are started once for all scenarios.
on_cluster = ['rabbitmq rabbitmq4', files('with-cluster')]
test('cluster', needs, args: [on_cluster, python.full_path(), files('test_cluster.py')],
  suite: ['cluster', 'sidecar'], protocol: 'tap', env: live_env, timeout: 600, priority: 2, depends: harbingerd)

# This one restarts every node, so it has a cluster of its own.
test('cluster-rolling', needs, args: [on_cluster, python.full_path(), files('test_rolling.py')],
  suite: ['cluster', 'sidecar'], protocol: 'tap', env: live_env, timeout: 600, priority: 2, depends: harbingerd)

test('cluster-placement', needs, args: [on_cluster, '--plugins', 'rabbitmq_management', python.full_path(), files('test_placement.py')],
  suite: ['cluster', 'sidecar'], protocol: 'tap', env: live_env, timeout: 600, priority: 2, depends: harbingerd)
