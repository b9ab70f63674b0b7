# folder: {name: the archives that it tests}
unit_tests = {
  'base': {
    'err': base_dep,
    'hash': base_dep,
    'num': base_dep,
    'buf': base_dep,
    'date': base_dep,
    'log': base_dep,
    'utf8': base_dep,
    'heap': base_dep,
  },
  'core': {
    'model': [predict_dep, model_dep],
    'boundaries': predict_dep,
    'keytable': predict_dep,
    'predictor': predict_dep,
    'sept_rule': predict_dep,
    'chain': predict_dep,
    'histogram': predict_dep,
    'snapshot': predict_dep,
    'policy': policy_dep,
    'policy_model': policy_dep,
    'sept': policy_dep,
    'sept_model': policy_dep,
    'aging': policy_dep,
    'shares': policy_dep,
    'broker': broker_dep,
    'broker_owner': broker_dep,
    'broker_model': [broker_dep, broker_model_dep],
    'key': pipeline_dep,
    'key_name': pipeline_dep,
    'key_source': pipeline_dep,
    'census': pipeline_dep,
    'id': pipeline_dep,
    'journal': pipeline_dep,
    'seen': pipeline_dep,
    'report': pipeline_dep,
    'pipeline': pipeline_dep,
    'scheduler': pipeline_dep,
    'sharing': worker_model_dep,
    'bulletin': replica_dep,
    'replica_share': replica_dep,
    'window': worker_model_dep,
  },
  'io': {
    'store': os_dep,
    'saver': os_dep,
    'address': net_dep,
    'hostport': wire_dep,
    'http': http_dep,
    'query': http_dep,
    'metrics': http_dep,
    'systemd': os_dep,
    'backoff': amqp_dep,
    'codec': amqp_dep,
    'confirms': amqp_dep,
    'props': amqp_dep,
    'queue_facts': amqp_dep,
    'server_version': amqp_dep,
    'settle': amqp_dep,
    'subscriptions': amqp_dep,
    'shape': amqp_dep,
    'uri': amqp_dep,
    'grpc': grpc_dep,
    'ids': rpc_dep,
    'submission': rpc_dep,
    'preamble': proxy_dep,
    'runtimes': proxy_dep,
    'split': proxy_dep,
    'tags': proxy_dep,
    'proxy_session': proxy_talk_dep,
    'proxy_returns': proxy_talk_dep,
    'proxy_answers': proxy_talk_dep,
    'proxy_intake': proxy_talk_dep,
    'proxy_login': proxy_talk_dep,
    'proxy_windows': proxy_talk_dep,
    'proxy_queues': proxy_talk_dep,
    'proxy_model': proxy_world_dep,
  },
  'config': {
    'conf': config_dep,
    'conf_from': config_dep,
    'conf_yaml': config_dep,
    'step_aside': config_dep,
    'queues': config_dep,
    'to_pipeline': config_dep,
    'work_queue': config_dep,
  },
  'check': {
    'judge': checks_dep,
  },
  'daemon': {
    'advice': daemon_dep,
    'rewrite': daemon_dep,
    'handover': daemon_dep,
    'memory_shares': daemon_dep,
    'named_log': daemon_dep,
    'republish_rules': daemon_dep,
    'republish_breaker': daemon_dep,
    'logfile': daemon_dep,
    'redelivery_index': daemon_dep,
    'embedded_prefetch': daemon_dep,
    'prefetch': daemon_dep,
    'copy': daemon_dep,
    'retries': daemon_dep,
    'standing': daemon_dep,
    'serve_amqp': daemon_dep,
    'serve_grpc': daemon_dep,
  },
  'lab': {
    'adverse': trace_dep,
    'convert': trace_dep,
    'generators': trace_dep,
    'info': trace_dep,
    'prodflow': trace_dep,
    'trace': trace_dep,
    'quantile': stats_dep,
    'stats': stats_dep,
    'experiment': experiment_dep,
    'sim': sim_model_dep,
    'arms': sim_dep,
    'sim_model': sim_model_dep,
    'sim_changes': sim_model_dep,
    'loadgen': loadgen_dep,
    'sim_mg1': [sim_model_dep, trace_dep],
  },
}

# These need only the processor, so they start last and fill the time in which the last tests with a broker wait.
foreach folder, programs : unit_tests
  foreach name, dep : programs
    test(name,
      executable('test_' + name, folder / 'test_@0@.c'.format(name), dependencies: [dep, testmain_dep]),
      suite: 'unit', protocol: 'tap', env: tap_env, timeout: 240, priority: -1)
  endforeach
endforeach

failing_malloc = ['-Wl,--wrap=malloc', '-Wl,--wrap=calloc', '-Wl,--wrap=realloc', '-Wl,--wrap=aligned_alloc']
# Its allocator fails on demand: only this program is linked so, the archive is the real one.
test('predict_alloc',
  executable('test_predict_alloc', 'core/test_predict_alloc.c', dependencies: [predict_dep, testmain_dep],
    link_args: failing_malloc),
  suite: 'unit', protocol: 'tap', env: tap_env)

# libyaml's allocations fail too, so it is linked statically where there is a static one.
dep_yaml_static = dependency('yaml-0.1', static: true, required: false)
if dep_yaml_static.found()
  test('conf_memory',
    executable('test_conf_memory', 'config/test_conf_memory.c', link_with: [config_lib, base_lib],
      include_directories: src_inc, dependencies: [dep_yaml_static, testmain_dep, dep_m],
      link_args: ['-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strdup,--wrap=strndup']),
    suite: 'unit', protocol: 'tap', env: tap_env)
endif

test('broker_alloc',
  executable('test_broker_alloc', 'core/test_broker_alloc.c', dependencies: [broker_dep, testmain_dep],
    link_args: failing_malloc),
  suite: 'unit', protocol: 'tap', env: tap_env)

test('trace_alloc',
  executable('test_trace_alloc', 'lab/test_trace_alloc.c', dependencies: [trace_dep, testmain_dep],
    link_args: failing_malloc + ['-Wl,--wrap=reallocarray', '-Wl,--wrap=strdup']),
  suite: 'unit', protocol: 'tap', env: tap_env)

test('proxy_alloc',
  executable('test_proxy_alloc', 'io/test_proxy_alloc.c', dependencies: [proxy_world_dep, testmain_dep],
    link_args: failing_malloc),
  suite: 'unit', protocol: 'tap', env: tap_env)
