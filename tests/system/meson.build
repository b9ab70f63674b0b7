subdir('integration')
subdir('sidecar')
subdir('clients')
subdir('frameworks')
subdir('same')
subdir('differential')
subdir('queues')
subdir('replicas')
subdir('jobs')
subdir('web')
subdir('health')
subdir('fault')
subdir('quorum')
subdir('rules')
subdir('spill')
subdir('holding')
subdir('conformance')
subdir('cluster')

# The short set's programs on RabbitMQ, the longest first. The words select tests by name, and an empty list runs them all.
# These tests may need only what `scripts/deps test` installs.
short_programs = {
  'conformance': ['conformance/test_conformance.py', []],
  'holding-faults': ['holding/test_faults.py', []],
  'fault-messages': ['fault/test_messages.py', []],
  'fault-both': ['fault/test_both.py', ['sigstop_beyond_the_heartbeat', 'a_link_cut']],
  'safe_state': ['integration/test_safe_state.py', []],
  'amqp_workers': ['integration/test_amqp_workers.py', []],
  'shadow': ['integration/test_shadow.py', []],
  'fault-hold': ['fault/test_hold.py', ['a_lost_channel']],
}
foreach name, program : short_programs
  test(name, with_rabbit, args: [python.full_path(), files(program[0]), program[1]],
    suite: 'short', protocol: 'tap', env: live_env, timeout: 300, priority: 1,
    depends: [faultproxy, harbinger_cli, harbingerd, load, rpc_server, worker])
endforeach
