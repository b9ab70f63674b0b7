queue_uses = [checks_dep, config_dep, gain_dep, http_dep, intake_dep, inventory_dep, replica_dep]
queue_lib = static_library('queue',
  'advice.c', 'health_check.c', 'losses.c', 'parked_depth.c', 'parking.c', 'placement.c', 'problem_words.c', 'problems.c', 'queue.c',
  'queue_check.c', 'queue_depth.c', 'queue_intake.c', 'queue_names.c', 'queue_own.c', 'queue_problems.c', 'queue_state.c', 'rewrite.c',
  'backlog_estimate.c', 'survey.c',
  'gain/wait_recorder.c', 'gain/replays.c',
  'intake/arrival.c', 'intake/dead_jobs.c', 'intake/delivery.c', 'intake/flow_control.c', 'intake/intake.c', 'intake/message_job.c',
  'intake/prefetch.c', 'intake/redelivery.c', 'intake/redelivery_index.c', 'intake/renewal.c', 'intake/returns.c',
  'intake/spilled.c',
  'learn/journal.c', 'learn/recorder.c', 'learn/report_inbox.c', 'learn/report_message.c', 'learn/reports.c', 'learn/snapshots.c',
  'replicas/mailbox.c', 'replicas/replica_queue.c', 'replicas/replicas.c',
  dependencies: queue_uses)
queue_dep = declare_dependency(link_with: queue_lib, dependencies: queue_uses)
