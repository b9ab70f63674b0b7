# `backend: proxy` holds a queue only while no obstacle stands against it.
foreach name : ['obstacles', 'leaving', 'faults']
  test('holding-' + name, with_rabbit, args: [python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['holding', 'integration'], protocol: 'tap', env: live_env, timeout: 300, depends: [harbingerd, faultproxy])
endforeach
