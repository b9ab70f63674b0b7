# Suites are words: unit, script, golden, conformance, fault, memory, fuzz, header, layer, docs, integration, clients.
# Some tests have a second one: `peer` tries RabbitMQ without us; `plain` looks, as some faults do, at how much memory is
# taken, and under a sanitizer that says nothing. `rabbitmq4` depends on RabbitMQ's behaviour and runs a second time, on
# RabbitMQ 4. `broker` needs a broker although its first suite does not. docs/testing.md describes them all.
dep_check = dependency('check', version: '>= 0.15')
tap_env = {'CK_TAP_LOG_FILE_NAME': '-', 'CK_VERBOSITY': 'silent'}

subdir('lib')
subdir('unit')
subdir('script')
subdir('golden')
subdir('repo/layer')
subdir('fuzz')
subdir('system')
subdir('compat')
subdir('repo/lint')
subdir('repo/docs')
subdir('bench')
