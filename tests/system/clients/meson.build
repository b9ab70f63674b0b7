# Unmodified AMQP clients as workers: what holds on RabbitMQ alone ("direct") must hold through the proxy. The former
# tests our expectations and nothing of ours: suite `peer`, for the long run and for who changes a test.
client_tests = {
  'pika': [python.full_path(), files('test_pika.py')],
  'celery': ['--needs', 'celery', python.full_path(), files('test_celery.py')],
  'rabbitmq-c': [python.full_path(), files('test_rabbitmq_c.py')],
  'amqplib': ['--needs', 'node', python.full_path(), files('../../lib/arm.py'), files('amqplib')],
  'bunny': ['--needs', 'bunny', python.full_path(), files('../../lib/arm.py'), '/usr/bin/ruby', files('bunny.rb')],
}

foreach name, command : client_tests
  foreach arm, tags : {'direct': ['peer'], 'proxy': []}
    test('clients-@0@-@1@'.format(name, arm), with_rabbit, args: command,
      suite: ['clients'] + tags, protocol: 'tap',
      env: live_env + {'HARBINGER_TEST_ARM': arm}, timeout: 240, depends: [harbingerd, flood, load])
  endforeach
endforeach

test('clients-celery-page', with_rabbit, args: ['--needs', 'celery', python.full_path(), files('test_celery_page.py')],
  suite: ['clients', 'sidecar'], protocol: 'tap', env: live_env, timeout: 180, depends: harbingerd)
test('clients-celery-events', with_rabbit, args: ['--needs', 'celery', python.full_path(), files('test_celery_events.py')],
  suite: ['clients', 'sidecar'], protocol: 'tap', env: live_env, timeout: 300, depends: harbingerd)
test('clients-celery-registry', with_rabbit, args: ['--needs', 'celery', python.full_path(), files('test_celery_registry.py')],
  suite: ['clients', 'sidecar'], protocol: 'tap', env: live_env, timeout: 180, depends: harbingerd)
test('clients-celery-work-queue', with_rabbit, args: ['--needs', 'celery', python.full_path(), files('test_celery_work_queue.py')],
  suite: ['clients', 'sidecar'], protocol: 'tap', env: live_env, timeout: 300, depends: [harbingerd, harbinger_cli])
test('clients-celery-prefetch', with_rabbit, args: ['--needs', 'celery', python.full_path(), files('test_celery_prefetch.py')],
  suite: 'clients', protocol: 'tap', env: live_env, timeout: 300)
test('clients-celery-control', with_rabbit, args: ['--needs', 'celery', python.full_path(), files('test_celery_control.py')],
  suite: 'clients', protocol: 'tap', env: live_env, timeout: 300)
test('clients-celery-queues', with_rabbit, args: ['--needs', 'celery', python.full_path(), files('test_celery_queues.py')],
  suite: 'clients', protocol: 'tap', env: live_env, timeout: 300)
test('clients-celery-short', with_rabbit, args: ['--needs', 'celery', python.full_path(), files('test_celery_short.py')],
  suite: 'clients', protocol: 'tap', env: live_env, timeout: 300)
test('clients-first-week', with_rabbit, args: ['--needs', 'celery', python.full_path(), files('test_first_week.py')],
  suite: ['clients', 'sidecar'], protocol: 'tap', env: live_env, timeout: 400, depends: [harbingerd, harbinger_cli])
test('clients-first-hour', with_rabbit, args: ['--plugins', 'rabbitmq_management', python.full_path(), files('test_first_hour.py')],
  suite: ['clients', 'sidecar'], protocol: 'tap', env: live_env, timeout: 400, depends: [harbingerd, harbinger_cli])
