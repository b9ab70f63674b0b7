# The HTTP port's token and TLS, the security defaults of all ports, and the web page in headless Chromium.
foreach name, requirements : {'port': '', 'page': '', 'page_live': '', 'page_many': '', 'page_sidecar': 'celery', 'health': '',
                              'problems': '', 'security': 'yaml', 'first_sight': ''}
  tags = name in ['page', 'page_sidecar', 'health', 'problems', 'security', 'first_sight'] ? ['sidecar'] : []
  test('web-' + name, with_rabbit, args: ['--needs', requirements, python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['web', 'integration'] + tags, protocol: 'tap', env: live_env, timeout: 400, depends: [harbingerd, harbinger_cli])
endforeach
