http_uses = [net_dep, dep_jansson]
http_lib = static_library('http',
  'http.c', 'json.c', 'metrics.c', 'query.c',
  dependencies: http_uses)
http_dep = declare_dependency(link_with: http_lib, dependencies: http_uses)
