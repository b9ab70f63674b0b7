# core/hold and the intake in a simulated world. `scripts/test --long simulation` runs more seeds.
# client.c and loop.c define functions of io/amqp and of libevent, so the linker leaves the real ones out.
hold_sim = executable('hold_sim', 'backend.c', 'client.c', 'content.c', 'faults.c', 'invariants.c', 'loop.c', 'main.c',
  'plants.c', 'rabbit.c', 'replica.c', 'scenario.c', 'spill.c', 'steering.c', 'workers.c', 'world.c',
  include_directories: tests_inc, dependencies: daemon_dep, link_args: ['-Wl,--wrap=clock_gettime', '-Wl,--wrap=getrandom'])

test('sim-seeds', hold_sim, args: ['seeds', '3000'], suite: 'sim', protocol: 'tap', timeout: 600, priority: -1)
test('sim-plants', hold_sim, args: 'plants', suite: 'sim', protocol: 'tap', timeout: 120, priority: -1)

# What the model takes for granted about RabbitMQ. The cluster needs RabbitMQ 4, as the suite `cluster` does.
test('sim-quirks', with_rabbit, args: [python.full_path(), files('test_quirks.py')],
  suite: 'peer', protocol: 'tap', env: live_env, timeout: 180)
test('sim-cluster-quirks', needs,
  args: ['rabbitmq', files('../system/cluster/with-cluster'), python.full_path(), files('test_cluster_quirks.py')],
  suite: 'peer', protocol: 'tap', env: live_env, timeout: 600)
