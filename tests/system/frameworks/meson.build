frameworks = 'aio_pika celery go java node php'
test('clients-frameworks', with_rabbit, args: ['--needs', frameworks, python.full_path(), files('test_frameworks.py')],
  suite: 'clients', protocol: 'tap', env: live_env, timeout: 300, depends: harbingerd)
test('clients-return', with_rabbit, args: ['--needs', frameworks + ' haproxy', python.full_path(), files('test_return.py')],
  suite: 'clients', protocol: 'tap', env: live_env, timeout: 1200, depends: harbingerd)
test('clients-benchmarks', with_rabbit, args: ['--plugins', 'rabbitmq_management', python.full_path(), files('test_benchmarks.py')],
  suite: ['clients', 'sidecar'], protocol: 'tap', env: live_env, timeout: 600, depends: [harbingerd, harbinger_cli, load])
