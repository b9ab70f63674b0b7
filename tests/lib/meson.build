# A Check main of our own: each test file defines `Suite *suite(void)`.
tests_inc = include_directories('..')
testmain_lib = static_library('testmain', 'testmain.c', include_directories: tests_inc,
  dependencies: [dep_check, base_dep])
testmain_dep = declare_dependency(link_with: testmain_lib, include_directories: tests_inc,
  dependencies: dep_check)

# The predictor once more, plainly.
model_lib = static_library('model', 'model.c', include_directories: [tests_inc, public_inc])
model_dep = declare_dependency(link_with: model_lib, include_directories: tests_inc)
faultproxy = executable('faultproxy', 'faultproxy.c', dependencies: base_dep)
load = executable('load', 'load.c', dependencies: dep_rabbitmq)
flood = executable('flood', 'flood.c', dependencies: dep_rabbitmq)
crowd = executable('crowd', 'crowd.c', dependencies: [dep_rabbitmq, dep_threads])

rpc_server = executable('rpc_server', 'rpc_server.c', dependencies: [rpc_dep, pipeline_dep])
proxy_server = executable('proxy_server', 'proxy_server.c', dependencies: [io_proxy_dep, broker_dep])
# A session of the AMQP proxy without sockets.
proxy_world_lib = static_library('proxy_world', 'proxy_world.c', include_directories: tests_inc, dependencies: io_proxy_dep)
proxy_world_dep = declare_dependency(link_with: proxy_world_lib, include_directories: tests_inc, dependencies: io_proxy_dep)
proxy_talk_lib = static_library('proxy_talk', 'proxy_talk.c', dependencies: [proxy_world_dep, dep_check])
proxy_talk_dep = declare_dependency(link_with: proxy_talk_lib, dependencies: [proxy_world_dep, dep_check])

rpc_client = executable('rpc_client', 'rpc_client.c', dependencies: client_dep,
  link_args: '-Wl,--wrap=nghttp2_session_client_new2,--wrap=peer_sleep')

# The delivery core once more, plainly.
broker_model_lib = static_library('broker_model', 'broker_model.c', include_directories: [tests_inc, public_inc])
broker_model_dep = declare_dependency(link_with: broker_model_lib, include_directories: tests_inc)

# The broker's invariants.
broker_check_lib = static_library('broker_check', 'broker_check.c', include_directories: tests_inc, dependencies: broker_dep)
broker_check_dep = declare_dependency(link_with: broker_check_lib, include_directories: tests_inc, dependencies: broker_dep)

worker = executable('worker', 'worker.c', dependencies: client_dep)

slowsync = shared_module('slowsync', 'slowsync.c', name_prefix: 'lib', override_options: 'b_sanitize=none')
fulldisk = shared_module('fulldisk', 'fulldisk.c', name_prefix: 'lib', override_options: 'b_sanitize=none')
hidefiles = shared_module('hidefiles', 'hidefiles.c', name_prefix: 'lib', override_options: 'b_sanitize=none')

# A sanitizer has its own allocator.
if get_option('b_sanitize') == 'none'
  fewmalloc = shared_module('fewmalloc', 'fewmalloc.c', name_prefix: 'lib')
else
  fewmalloc = []
endif

# A trace in memory, and the simulator once more, plainly.
sim_model_lib = static_library('sim_model', 'jobs.c', 'sim_model.c', include_directories: tests_inc, dependencies: sim_dep)
sim_model_dep = declare_dependency(link_with: sim_model_lib, include_directories: tests_inc, dependencies: sim_dep)

# A simulated worker behind an inferred window.
worker_model_lib = static_library('worker_model', 'queues_model.c', 'worker_model.c',
  include_directories: tests_inc, dependencies: window_dep)
worker_model_dep = declare_dependency(link_with: worker_model_lib, include_directories: tests_inc, dependencies: window_dep)
