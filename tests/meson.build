# docs/contributing/testing.md describes the suites, and the tags that say on which build and which RabbitMQ a test runs.
dep_check = dependency('check', version: '>= 0.15')
tap_env = {'CK_TAP_LOG_FILE_NAME': '-', 'CK_VERBOSITY': 'silent'}

subdir('lib')
subdir('unit')
subdir('script')
subdir('golden')
subdir('repo/layer')
subdir('fuzz')
subdir('system')
subdir('sim')
subdir('compat')
subdir('repo/lint')
subdir('repo/docs')
subdir('kubernetes')
subdir('bench')

# Everything that is installed, and the few programs that the suite `release` needs besides.
if plain
  alias_target('release-suite', harbingerd, harbinger_cli, prodflow, libharbinger, libharbinger_client, completions,
    example_worker, example_grpc, planted, fewmalloc, load, worker)
endif
