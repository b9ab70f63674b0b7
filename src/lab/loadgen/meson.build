# Flows and traces on real servers: a program for `harbinger lab prodflow` and `lab replay`, which call it. An
# installation without hiredis is one without it.
dep_hiredis = dependency('hiredis', version: '>= 0.14', required: get_option('tests'))
if dep_hiredis.found()
  loadgen_lib = static_library('loadgen',
    'face_amqp.c', 'face_grpc.c', 'face_redis.c', 'jobs_empty.c', 'jobs_flow.c', 'jobs_trace.c', 'kernels.c', 'ledger.c',
    'produce.c', 'results.c', 'run.c', 'teach.c', 'worker.c',
    include_directories: '../../../deploy/examples/c',
    dependencies: [trace_dep, client_dep, config_dep, stats_dep, dep_rabbitmq, dep_hiredis, dep_zlib, dependency('threads')])
  loadgen_dep = declare_dependency(link_with: loadgen_lib,
    dependencies: [trace_dep, client_dep, config_dep, stats_dep, dep_rabbitmq, dep_hiredis, dep_zlib, dependency('threads')])
  prodflow = executable('prodflow', 'main.c', dependencies: loadgen_dep,
    install: true, install_dir: get_option('prefix') / 'libexec' / 'harbinger')
endif
