# Backlogs that are deeper than the window, and jobs that are larger.
foreach name : ['window', 'spill', 'rules', 'fairness', 'pause', 'faults']
  test('spill-' + name, with_rabbit, args: [python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['spill', name == 'faults' ? 'fault' : 'integration'], protocol: 'tap', env: live_env, timeout: 400,
    depends: [faultproxy, harbinger_cli, harbingerd])
endforeach

test('spill-switch', with_rabbit, args: ['--plugins', 'rabbitmq_management', python.full_path(), files('test_switch.py')],
  suite: ['spill', 'integration', 'sidecar'], protocol: 'tap', env: live_env, timeout: 400, depends: [harbinger_cli, harbingerd])
