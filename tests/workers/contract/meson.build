foreach library, requirements : {'pika': '', 'aio-pika': 'aio_pika', 'amqplib': 'node', 'java': 'java', 'go': 'go'}
  test('contract-' + library, with_rabbit,
    args: ['--needs', 'openssl ' + requirements, python.full_path(), files('test_contract.py'), library],
    suite: ['clients', 'sidecar'], protocol: 'tap', env: live_env, timeout: 500, depends: harbingerd)
  if library != 'go'
    test('contract-short-' + library, with_rabbit,
      args: ['--needs', 'rabbitmq ' + requirements, python.full_path(), files('test_short.py'), library],
      suite: ['clients', 'sidecar'], protocol: 'tap', env: live_env, timeout: 240)
  endif
endforeach

test('contract-celery', with_rabbit, args: ['--needs', 'celery', python.full_path(), files('test_celery.py')],
  suite: ['clients', 'sidecar'], protocol: 'tap', env: live_env, timeout: 180)

test('go_example', with_rabbit, args: ['--needs', 'go', python.full_path(), files('test_go_example.py')],
  suite: ['clients', 'sidecar'], protocol: 'tap', env: live_env, timeout: 180, depends: harbingerd)
