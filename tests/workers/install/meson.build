test('workers-install', with_rabbit, args: ['--needs', 'celery git java node pip', python.full_path(), files('test_install.py')],
  suite: ['clients', 'sidecar'], protocol: 'tap', env: live_env, timeout: 400, depends: [harbingerd, harbinger_cli])
test('workers-startup-files', python, args: files('test_startup_files.py'), suite: 'clients', protocol: 'tap',
  env: {'PYTHONDONTWRITEBYTECODE': '1'}, timeout: 180)
