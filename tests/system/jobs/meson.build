# What waits and what runs, and the signal for autoscalers.
foreach name : ['jobs', 'scale', 'registry']
  test('jobs-' + name, with_rabbit, args: [python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['jobs', 'integration', 'sidecar'], protocol: 'tap', env: live_env, timeout: 300, depends: [harbingerd, harbinger_cli])
endforeach
