sidecar_lib = static_library('sidecar',
  'advice.c', 'amqp_workers.c', 'backend_harbinger.c', 'backend_rabbitmq.c', 'backlog.c', 'checks.c', 'daemon.c',
  'daemon_backend.c', 'daemon_intake.c', 'daemon_links.c', 'demand.c', 'destination.c', 'dispatch.c', 'face.c',
  'face_broker.c', 'face_budget.c', 'face_keys.c', 'face_metrics.c', 'face_process.c', 'face_proxy.c', 'face_status.c',
  'held.c', 'intake.c', 'intake_flow.c', 'intake_keep.c', 'intake_wear.c', 'copy.c', 'prefetch.c', 'republisher.c',
  'journal.c', 'lesson.c', 'logfile.c', 'loop.c', 'outgoing.c', 'parking.c',
  'reload.c', 'reports.c', 'route.c', 'rules.c', 'sd.c', 'secret.c', 'snapshots.c', 'text_json.c', 'topology_of.c', 'trust.c',
  'unbacked.c', 'workers.c',
  dependencies: [flow_dep, conf_dep, amqp_dep, http_dep, store_dep, rpc_dep, proxy_dep, dep_event, dep_jansson])
sidecar_dep = declare_dependency(link_with: sidecar_lib,
  dependencies: [flow_dep, conf_dep, amqp_dep, http_dep, store_dep, rpc_dep, proxy_dep, dep_event, dep_jansson])

harbingerd = executable('harbingerd', 'main.c', dependencies: sidecar_dep, install: true)
