# The texts for people are what the program does.
docs_args = [meson.project_source_root(), conf_gen]
test('generated files', find_program('generated.sh'), args: docs_args, suite: 'docs', protocol: 'tap')
test('manual pages', find_program('man.sh'), args: docs_args, suite: 'docs', protocol: 'tap')
test('command line', find_program('command_line.sh'), args: [harbingerd, conf_gen], suite: 'docs', protocol: 'tap')
test('usage', find_program('usage.sh'), args: meson.project_source_root(), suite: 'docs', protocol: 'tap')
test('installation', find_program('install.sh'), args: meson.project_build_root(),
  depends: [harbingerd, harbinger_cli, libharbinger, libharbinger_client],
  suite: ['docs', 'release'], protocol: 'tap', env: plain_env)
test('README', find_program('commands.sh'), args: meson.project_source_root(), suite: 'docs', protocol: 'tap')

test('links', python, args: files('test_links.py'), suite: 'docs', protocol: 'tap')
problem_words = executable('problem_words', 'problem_words.c', dependencies: [proxy_dep, forward_dep])
test('tables of problems', python, args: [files('problem-table'), meson.project_build_root()], suite: 'docs', protocol: 'tap',
  depends: problem_words)
test('design', python, args: files('test_design.py'), suite: 'docs', protocol: 'tap')
test('backend names', python, args: files('test_backend_names.py'), suite: 'docs', protocol: 'tap', env: live_env,
  depends: [harbingerd, harbinger_cli])

# These pages are scripts, which run on a private node. Each page of the manual continues where the previous one ends.
test('README as a script', with_rabbit, args: ['--needs', 'celery curl java jq node pip', files('run-page', '../../../README.md')],
  suite: ['docs', 'broker', 'rabbitmq3', 'sidecar'], protocol: 'tap', env: live_env, timeout: 900, depends: [harbingerd, harbinger_cli])
test('manual', with_rabbit, args: ['--needs', 'curl jq pip', '--plugins', 'rabbitmq_management rabbitmq_shovel',
    files('run-page', '../../../docs/getting-started.md', '../../../docs/operating.md')],
  suite: ['docs', 'broker', 'sidecar'], protocol: 'tap', env: live_env, timeout: 600, depends: [harbingerd, harbinger_cli])
test('manual for the proxy', with_rabbit, args: ['--needs', 'celery curl jq pip', '--plugins', 'rabbitmq_management',
    files('run-page', '../../../docs/proxy.md')],
  suite: ['docs', 'broker'], protocol: 'tap', env: live_env, timeout: 600, depends: [harbingerd, harbinger_cli])
test('deploy', with_rabbit, args: ['--needs', 'curl promtool systemd-analyze yaml', '--plugins', 'rabbitmq_prometheus',
    python.full_path(), files('test_deploy.py')],
  suite: ['docs', 'broker', 'release', 'sidecar'], protocol: 'tap', env: live_env, timeout: 180, depends: [harbingerd, harbinger_cli])
test('examples', with_rabbit, args: ['--needs', 'celery pip yaml', '--plugins', 'rabbitmq_management',
    python.full_path(), files('test_examples.py')],
  suite: ['docs', 'broker', 'sidecar'], protocol: 'tap', env: live_env, timeout: 600, depends: [harbingerd, harbinger_cli])
