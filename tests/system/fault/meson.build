# What must be survived, against a private RabbitMQ and the real daemon; skipped where it is not built. What takes
# longest comes first (and before all other suites), so that no processor waits for it at the end.

# A sanitizer has its own allocator.
if plain
  test('fault-few-allocations', with_rabbit, args: [python.full_path(), files('test_few_allocations.py')],
    suite: ['allocations', 'release', 'sidecar'], protocol: 'tap', env: live_env, timeout: 300, priority: 1,
    depends: [fewmalloc, worker])
endif

foreach name, tags : {'both': ['sidecar'], 'edges': ['sidecar'], 'broker': ['sidecar'], 'hold': [], 'messages': ['rabbitmq3', 'sidecar'],
                      'kill': ['sidecar'], 'reports': ['sidecar']}
  test('fault-' + name, with_rabbit, args: [python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['fault'] + tags, protocol: 'tap', env: live_env, timeout: 600, priority: 1,
    depends: [faultproxy, load, slowsync, worker])
endforeach

# A sanitizer keeps freed memory, so there is nothing to see.
if plain
  test('memory', with_rabbit, args: [python.full_path(), files('test_memory.py')],
    suite: ['memory', 'release', 'sidecar'], protocol: 'tap', env: live_env, timeout: 180, is_parallel: false, depends: load)
endif

# AMQP workers of their own; the same must hold on RabbitMQ alone and through the proxy.
foreach arm : ['direct', 'proxy']
  test('fault-proxy-' + arm, with_rabbit, args: [python.full_path(), files('test_proxy.py')],
    suite: ['fault'] + (arm == 'direct' ? ['peer'] : []), protocol: 'tap',
    env: live_env + {'HARBINGER_TEST_ARM': arm}, timeout: 300, priority: 1, depends: [faultproxy, harbingerd])
endforeach
