# The other tests of this folder are slow. `scripts/ci kubernetes` runs them.
test('Helm chart', needs, args: ['yaml promtool', python.full_path(), files('test_chart.py')],
  suite: 'docs', protocol: 'tap', env: live_env, timeout: 120, depends: harbingerd)
