harbinger_cli = executable('harbinger',
  'commands.c', 'completion.c', 'main.c',
  'common/answer.c', 'common/args.c', 'common/config_file.c', 'common/daemon_ports.c', 'common/served_queues.c',
  'common/grpc.c', 'common/http_get.c', 'common/http_target.c', 'common/progress.c', 'common/queue_choice.c',
  'common/rabbit.c', 'common/text.c',
  'lab/advise.c', 'lab/advise_print.c', 'lab/recorded.c',
  'lab/lab.c', 'lab/lab_judge.c', 'lab/lab_print.c', 'lab/lab_programs.c', 'lab/lab_save.c', 'lab/replay.c',
  'lab/lab_studies.c', 'lab/trace_export.c',
  'lab/simulate.c', 'lab/simulate_input.c', 'lab/simulate_notes.c', 'lab/simulate_print.c', 'lab/simulate_tenants.c',
  'lab/trace.c', 'lab/trace_convert.c',
  'lab/trace_generate.c', 'lab/trace_info.c',
  'ops/ask.c', 'ops/check.c', 'ops/dlq.c', 'ops/drain.c', 'ops/init.c', 'ops/init_survey.c', 'ops/init_text.c',
  'ops/init_findings.c', 'ops/init_steps.c', 'ops/init_writer.c', 'ops/keys.c',
  'ops/parked.c', 'ops/parked_copy.c', 'ops/parked_guard.c', 'ops/parked_redrive.c',
  'ops/parked_rotate.c', 'ops/parked_show.c', 'ops/screen.c', 'ops/sender.c', 'ops/status.c', 'ops/top.c',
  'ops/spill.c', 'ops/spill_restore.c',
  'ops/bypass.c', 'ops/caller.c', 'ops/marker.c', 'ops/gain.c', 'ops/jobs.c', 'ops/purge.c',
  'ops/hold_report.c', 'ops/pause.c', 'ops/why.c',
  dependencies: [advise_dep, checks_dep, client_dep, config_dep, experiment_dep, http_dep, replica_dep, restore_dep], install: true)

# The uninstalled program finds the lab's scripts as the installed one does, wherever the build folder is.
build_libexec = meson.current_build_dir() / '..' / 'libexec'
run_command('mkdir', '-p', build_libexec, check: true)
run_command('ln', '-sfn', meson.project_source_root() / 'scripts' / 'lab', build_libexec / 'harbinger', check: true)
