# The texts for people are what the program does.
docs_args = [meson.project_source_root(), conf_gen]
test('generated files', find_program('generated.sh'), args: docs_args, suite: 'docs', protocol: 'tap')
test('manual pages', find_program('man.sh'), args: docs_args, suite: 'docs', protocol: 'tap')
test('command line', find_program('command_line.sh'), args: [harbingerd, conf_gen], suite: 'docs', protocol: 'tap')
test('usage', find_program('usage.sh'), args: meson.project_source_root(), suite: 'docs', protocol: 'tap')
test('installation', find_program('install.sh'), args: meson.project_build_root(), depends: [harbingerd, harbinger_cli, libharbinger, libharbinger_client],
  suite: 'docs', protocol: 'tap', env: plain_env)
test('README', find_program('commands.sh'), args: meson.project_source_root(), suite: 'docs', protocol: 'tap')
test('kept results', find_program('results.sh'), args: meson.project_source_root(), suite: 'docs', protocol: 'tap', env: plain_env, timeout: 300)

# The page is a script: it runs on a private node.
test('runbook', with_rabbit, args: ['--plugins', 'rabbitmq_shovel', files('run-page'), files('../../../docs/runbook.md')],
  suite: ['docs', 'broker', 'rabbitmq4'], protocol: 'tap', env: live_env, timeout: 300, depends: [harbingerd, harbinger_cli])
test('deploy', with_rabbit, args: ['--plugins', 'rabbitmq_prometheus', python.full_path(), files('test_deploy.py')],
  suite: ['docs', 'broker', 'rabbitmq4'], protocol: 'tap', env: live_env, timeout: 180, depends: [harbingerd, harbinger_cli])
