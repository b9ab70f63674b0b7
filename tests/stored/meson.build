# What the releases have stored still opens whole. See README.md.
test('stored-files', python, args: files('test_files.py'),
  suite: 'stored', protocol: 'tap', env: live_env, timeout: 120, depends: [harbingerd, harbinger_cli])

foreach name, tags : {'jobs': ['sidecar'], 'markers': [], 'work_queues': ['sidecar']}
  test('stored-' + name.replace('_', '-'), with_rabbit, args: [python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['stored', 'integration'] + tags, protocol: 'tap', env: live_env, timeout: 300,
    depends: [harbingerd, harbinger_cli])
endforeach

test('stored-set-ups', with_rabbit, args: ['--plugins', 'rabbitmq_management', python.full_path(), files('test_set_ups.py')],
  suite: ['stored', 'integration', 'sidecar'], protocol: 'tap', env: live_env, timeout: 300,
  depends: [harbingerd, harbinger_cli, prodflow])
