runtimes_lib = static_library('runtimes', 'runtimes.c', dependencies: [amqp_dep, dep_jansson])
runtimes_dep = declare_dependency(link_with: runtimes_lib, dependencies: [amqp_dep, dep_jansson])
