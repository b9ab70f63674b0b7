recording_uses = [config_dep, pipeline_dep, trace_dep, dep_jansson]
recording_lib = static_library('recording', 'read.c', 'sources.c', 'table.c', dependencies: recording_uses)
recording_dep = declare_dependency(link_with: recording_lib, dependencies: recording_uses)
