foreach name : ['logic', 'aside', 'role', 'start', 'celery_deliveries', 'celery_turns', 'celery_window']
  test('worker-python-' + name, python, args: files('test_@0@.py'.format(name)), suite: 'script', protocol: 'tap',
    env: {'PYTHONDONTWRITEBYTECODE': '1'})
endforeach

test('worker-python-start-frameworks', python, args: files('test_start_frameworks.py'), suite: 'clients', protocol: 'tap',
  env: {'PYTHONDONTWRITEBYTECODE': '1'})

test('worker-python-libraries', with_rabbit, args: ['--needs', 'aio_pika celery', python.full_path(), files('test_libraries.py')],
  suite: 'clients', protocol: 'tap', env: live_env, timeout: 180)

test('worker-python-celery_status', needs, args: ['celery', python.full_path(), files('test_celery_status.py')],
  suite: 'clients', protocol: 'tap', env: {'PYTHONDONTWRITEBYTECODE': '1'})
