# What the releases wrote is still read, and their public names still exist. See README.md.
compat_depends = [harbingerd, harbinger_cli, libharbinger, libharbinger_client]

foreach name : ['names', 'formats', 'helm']
  test('compat-' + name, python, args: files('test_@0@.py'.format(name)),
    suite: 'compat', protocol: 'tap', env: live_env + {'CC': ' '.join(cc.cmd_array())}, timeout: 120, depends: compat_depends)
endforeach

test('compat-with-rabbitmq', with_rabbit, args: [python.full_path(), files('test_with_rabbitmq.py')],
  suite: ['compat', 'integration', 'sidecar'], protocol: 'tap', env: live_env, timeout: 180, depends: [compat_depends, prodflow])

foreach name, tags : {'stored_jobs': ['sidecar'], 'replicas': ['sidecar'], 'steering': [], 'sidecar': ['sidecar'],
                      'worker_packages': []}
  test('compat-' + name.replace('_', '-'), with_rabbit, args: [python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['compat', 'integration'] + tags, protocol: 'tap', env: live_env, timeout: 300, depends: compat_depends)
endforeach
