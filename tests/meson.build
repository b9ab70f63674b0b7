# CONTRIBUTING.md describes the suites, and the tags that say on which build and which RabbitMQ a test runs.
dep_check = dependency('check', version: '>= 0.15')
tap_env = {'CK_TAP_LOG_FILE_NAME': '-', 'CK_VERBOSITY': 'silent'}
needs = find_program('lib/needs')

# Plain `meson test` runs the short set: the suites unit, script, fuzz, sim and short. `--setup all` selects from every test.
# RabbitMQ would bind the first scheduler of every node to the same processor.
node_env = {'RABBITMQ_SCHEDULER_BIND_TYPE': 'u'}
add_test_setup('short', is_default: true, timeout_multiplier: 4, env: node_env + {'RABBIT_NODE_ERL_ARGS': '+S 1:1 +SDio 2'},
  exclude_suites: ['allocations', 'clients', 'cluster', 'conformance', 'docs', 'fault', 'golden', 'integration', 'layer',
    'memory', 'peer', 'quorum', 'stored'])
add_test_setup('all', timeout_multiplier: 4, env: node_env, exclude_suites: 'short')

subdir('lib')
subdir('unit')
subdir('script')
subdir('golden')
subdir('repo/layer')
subdir('fuzz')
subdir('system')
subdir('workers/contract')
subdir('workers/java')
subdir('workers/node')
subdir('workers/python')
subdir('workers/install')
subdir('sim')
subdir('stored')
subdir('repo/lint')
subdir('repo/needs')
subdir('repo/docs')
subdir('kubernetes')
subdir('bench')

# Everything that is installed, and the few programs that the suite `release` needs besides.
if plain
  alias_target('release-suite', harbingerd, harbinger_cli, prodflow, libharbinger, libharbinger_client, completions,
    example_worker, example_grpc, planted, fewmalloc, load, worker)
endif
