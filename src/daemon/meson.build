daemon_uses = [checks_dep, config_dep, forward_dep, gain_dep, hold_dep, http_dep, intake_dep, inventory_dep, proxy_dep, replica_dep, restore_dep, rpc_dep]
subdir('admin/web')
daemon_lib = static_library('daemon',
  'advice.c', 'checkup.c', 'daemon.c', 'fairness.c', 'logfile.c', 'queue.c', 'queue_check.c', 'memory_shares.c', 'named_log.c', 'reload.c',
  'queue_own.c', 'queue_state.c', 'queue_intake.c', 'losses.c', 'steering.c', 'steering_facts.c', 'steering_report.c',
  'open_files.c', 'roster.c', 'survey.c', 'takeover.c', 'vhost.c',
  'admin/keys.c', 'admin/routes.c', 'admin/stats_collect.c', 'admin/stats_parts.c', 'admin/stats_table.c',
  'admin/stats_fairness.c', 'admin/stats_write.c',
  'admin/overview.c', 'bypass.c', 'queue_bypass.c', 'parked_depth.c', 'pause_cleanup.c', web_files_c,
  'backend/embedded.c', 'backend/embedded_end.c',
  'backend/embedded_source.c', 'backend/parking.c',
  'backend/queue_depth.c', 'backend/retries.c', 'backend/rewrite.c',
  'sidecar/breaker.c', 'sidecar/count.c', 'sidecar/facts.c', 'sidecar/pending.c', 'sidecar/probe.c', 'sidecar/room.c',
  'sidecar/restoring.c', 'sidecar/route.c', 'sidecar/rules.c', 'sidecar/send.c', 'sidecar/sidecar.c', 'sidecar/step.c',
  'stock.c', 'serve/stock.c', 'admin/jobs.c', 'admin/json_parts.c', 'admin/stats_jobs.c', 'admin/warnings.c',
  'sidecar_answer.c', 'admin/gain.c', 'gain/meter.c', 'gain/replays.c',
  'intake/arrival.c', 'intake/delivery.c', 'intake/flow_control.c', 'intake/intake.c', 'intake/message_job.c',
  'intake/prefetch.c', 'intake/redelivery.c', 'intake/redelivery_index.c', 'intake/renewal.c', 'intake/returns.c',
  'intake/spilled.c',
  'learn/celery_control.c', 'learn/celery_events.c', 'learn/journal.c', 'learn/reports.c', 'learn/snapshots.c',
  'learn/recorder.c',
  'replicas/mailbox.c', 'replicas/replica_queue.c', 'replicas/replicas.c',
  'serve/amqp.c', 'serve/grpc.c', 'serve/grpc_durable.c', 'serve/listeners.c', 'serve/sample.c',
  'spill/crowding.c', 'spill/divert.c', 'spill/spill.c', 'spill/store.c',
  dependencies: daemon_uses)
daemon_dep = declare_dependency(link_with: daemon_lib, dependencies: daemon_uses)

harbingerd = executable('harbingerd', 'main.c', dependencies: daemon_dep, install: true)
