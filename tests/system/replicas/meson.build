# Several daemons on one queue, and one that takes over from another.
foreach name, tags : {'backlog': [], 'backup': ['sidecar'], 'bypass': [], 'commands': ['sidecar'], 'learning': ['sidecar'],
                      'takeover': []}
  test('replicas-' + name, with_rabbit, args: [python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['replicas', 'integration'] + tags, protocol: 'tap', env: live_env, timeout: 300,
    depends: [harbingerd, harbinger_cli])
endforeach
