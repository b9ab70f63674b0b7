base_lib = static_library('base',
  'array.c', 'buf.c', 'date.c', 'err.c', 'hash.c', 'heap.c', 'log.c', 'multimap.c', 'num.c', 'text.c', 'time_pair.c', 'utf8.c',
  include_directories: src_inc)
base_dep = declare_dependency(link_with: base_lib, include_directories: [src_inc, public_inc], dependencies: dep_m)
