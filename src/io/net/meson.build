# The client library needs this part, and has no libevent.
wire_lib = static_library('wire', 'hostport.c', 'tls_setup.c', 'wire.c', dependencies: [base_dep, dep_openssl])
wire_dep = declare_dependency(link_with: wire_lib, dependencies: [base_dep, dep_openssl])

net_uses = [os_dep, wire_dep, dep_event, dep_event_extra, dep_openssl]
net_lib = static_library('net',
  'address.c', 'connector.c', 'ports.c', 'resolver.c', 'tls.c', 'tls_error.c',
  dependencies: net_uses)
net_dep = declare_dependency(link_with: net_lib, dependencies: net_uses)
