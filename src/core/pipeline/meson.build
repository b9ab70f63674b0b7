pipeline_uses = [broker_dep, dep_jansson]
pipeline_lib = static_library('pipeline',
  'key_admission.c', 'credit.c', 'deadlines.c', 'field_cells.c', 'field_kind.c', 'field_walk.c', 'fields.c', 'floods.c',
  'id.c', 'journal.c', 'json_scan.c', 'key.c', 'key_name.c', 'key_source.c', 'loops.c', 'backlog_sample.c', 'overdue.c', 'pipeline.c',
  'pipeline_learn.c', 'pipeline_sort.c', 'report.c', 'report_scan.c', 'recording.c', 'routing_key.c', 'saved.c', 'scheduler.c',
  'seen.c', 'short_jobs.c', 'symfony.c', 'tiers.c',
  dependencies: pipeline_uses)
pipeline_dep = declare_dependency(link_with: pipeline_lib, dependencies: pipeline_uses)
