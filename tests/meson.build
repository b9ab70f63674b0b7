# Suites are words: unit, script, golden, conformance, fault, memory, fuzz, header, layer, docs, integration, clients.
# Some tests have a second one: `peer` tries RabbitMQ without us; `plain` looks, as some faults do, at how much memory is
# taken, and under a sanitizer that says nothing.
dep_check = dependency('check', version: '>= 0.15')
tap_env = {'CK_TAP_LOG_FILE_NAME': '-', 'CK_VERBOSITY': 'silent'}

subdir('lib')
subdir('unit')
subdir('script')
subdir('golden')
subdir('layer')
subdir('fuzz')
subdir('integration')
subdir('clients')
subdir('same')
subdir('fault')
subdir('conformance')
subdir('compat')
subdir('lint')
subdir('docs')
subdir('bench')
