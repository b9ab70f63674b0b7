trace_lib = static_library('trace',
  'adverse.c', 'field_rows.c',
  'convert.c', 'convert_swf.c', 'convert_table.c', 'csv.c', 'gen_mg1.c', 'gen_prodflow.c', 'gen_serverless.c', 'gen_toy.c', 'info.c', 'input.c', 'lines.c', 'mt64.c', 'names.c', 'output.c', 'rows.c', 'set.c',
  'job_line.c', 'log_time.c', 'pattern.c', 'convert_worker_log.c', 'convert_json.c', 'decode.c', 'header.c', 'json_rows.c', 'overlap.c', 'records.c', 'spelling.c', 'value.c',
  'aligned.c', 'detect.c', 'logfmt.c', 'plausible.c', 'unwrap.c', 'wrapper.c',
  'export_json.c', 'export_table.c', 'log_pairs.c', 'log_parts.c', 'log_record.c', 'log_sort.c',
  'digests.c', 'row_copies.c', 'trace_read.c', 'trace_write.c',
  dependencies: [predict_dep, dep_jansson, dep_magic, dep_zlib])
trace_dep = declare_dependency(link_with: trace_lib, dependencies: [predict_dep, dep_jansson, dep_magic, dep_zlib])
