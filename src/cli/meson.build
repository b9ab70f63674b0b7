harbinger_cli = executable('harbinger',
  'check.c', 'check_queue.c', 'check_rabbit.c', 'commands.c', 'completion.c', 'dlq.c', 'drain.c',
  'http_get.c', 'keys.c', 'keys_export.c', 'lab.c', 'lab_judge.c', 'lab_print.c', 'lab_programs.c', 'lab_save.c', 'main.c', 'management.c', 'parked.c', 'parked_copy.c', 'parked_guard.c', 'parked_rotate.c', 'parked_redrive.c', 'parked_show.c', 'rabbit.c', 'replay.c', 'screen.c', 'sender.c', 'server.c', 'simulate.c', 'simulate_input.c', 'simulate_print.c',
  'status.c',
  'text.c', 'top.c', 'trace.c', 'why.c', 'words.c', 'trace_convert.c', 'trace_generate.c', 'trace_info.c',
  dependencies: [client_dep, sidecar_dep, dep_event, dep_event_extra, experiment_dep, dep_jansson], install: true)
