# A healthy set-up passes a whole day on a simulated clock, and shows no warning.
foreach backend, suites : {'sidecar': ['integration', 'sidecar'], 'proxy': ['integration']}
  test('day-' + backend, with_rabbit,
    args: ['--needs', 'faketime promtool', '--plugins', 'rabbitmq_management', '--conf', 'collect_statistics_interval = 300',
      python.full_path(), files('test_day.py'), backend],
    suite: suites, protocol: 'tap', env: live_env, timeout: 300, depends: [harbingerd, harbinger_cli])
endforeach
