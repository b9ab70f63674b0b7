pipeline_uses = [broker_dep, dep_jansson]
pipeline_lib = static_library('pipeline',
  'id.c', 'journal.c', 'key.c', 'pipeline.c', 'report.c', 'scheduler.c', 'seen.c',
  dependencies: pipeline_uses)
pipeline_dep = declare_dependency(link_with: pipeline_lib, dependencies: pipeline_uses)
