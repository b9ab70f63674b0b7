# The sidecar's own live tests, which play an application through rig.py.
foreach name, tags : {'work_auto_delete': [], 'work_queue': ['rabbitmq3'], 'work_stranding': [],
                      'work_tenants': []}
  test(name, with_rabbit, args: [python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['integration'] + tags + ['sidecar'], protocol: 'tap', env: live_env, timeout: 300, priority: 1,
    depends: [harbinger_cli, harbingerd])
endforeach
test('dead_jobs', with_rabbit, args: ['--plugins', 'rabbitmq_management', '--conf', 'collect_statistics_interval = 300',
    python.full_path(), files('test_dead_jobs.py')],
  suite: ['integration', 'rabbitmq3', 'sidecar'], protocol: 'tap', env: live_env, timeout: 600, priority: 1, depends: harbingerd)
test('work_sorting', with_rabbit, args: ['--needs', 'pip', '--plugins', 'rabbitmq_management', '--conf',
    'collect_statistics_interval = 300', python.full_path(), files('test_work_sorting.py')],
  suite: ['integration', 'sidecar'], protocol: 'tap', env: live_env, timeout: 600, priority: 1, depends: harbingerd)
test('removed_ways', with_rabbit, args: ['--plugins', 'rabbitmq_management', python.full_path(), files('test_removed_ways.py')],
  suite: ['integration', 'sidecar'], protocol: 'tap', env: live_env, timeout: 300, depends: [harbinger_cli, harbingerd])
foreach name, tags : {'origin': ['rabbitmq3'], 'routing_key': [], 'short_worker': [], 'stray_worker': ['rabbitmq3'],
                      'work_deadlines': [], 'work_restore': []}
  test(name, with_rabbit, args: ['--plugins', 'rabbitmq_management', '--conf', 'collect_statistics_interval = 300',
      python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['integration'] + tags + ['sidecar'], protocol: 'tap', env: live_env, timeout: 300, depends: [harbinger_cli, harbingerd])
endforeach

# The fixed samples of the generated comparisons. `scripts/test --long generated` plays the whole sets. Three of the rules'
# scenarios only wait for a minute.
foreach name, options : {'generated': ['--only', 'rules', '--at-once', '7'],
                         'generated_workers': ['--only', 'workers', '--at-once', '8']}
  test(name, with_rabbit, args: ['--needs', 'aio_pika gevent java node pip', '--plugins', 'rabbitmq_management',
      '--conf', 'collect_statistics_interval = 1000', python.full_path(), files('test_generated.py')] + options,
    suite: ['clients', 'sidecar'], protocol: 'tap', env: live_env, timeout: 600, priority: 2, depends: [harbinger_cli, harbingerd])
endforeach
foreach name : ['figures_judge', 'generator']
  test(name, needs, args: ['rabbitmq', python.full_path(), files('test_@0@.py'.format(name))],
    suite: 'script', protocol: 'tap', env: live_env, timeout: 60)
endforeach
