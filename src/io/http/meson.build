http_uses = [net_dep, dep_event_openssl, dep_jansson, dep_microhttpd]
http_lib = static_library('http',
  'answer.c', 'client.c', 'credentials.c', 'http.c', 'json.c', 'metrics.c', 'query.c',
  dependencies: http_uses)
http_dep = declare_dependency(link_with: http_lib, dependencies: http_uses)
