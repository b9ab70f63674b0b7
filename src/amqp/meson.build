amqp_lib = static_library('amqp',
  'backoff.c', 'channel.c', 'codec.c', 'confirms.c', 'conn.c', 'conn_tls.c', 'connect.c', 'consumer.c', 'declare.c',
  'handshake.c', 'header.c', 'link.c', 'loss.c', 'message.c', 'props.c', 'publisher.c', 'resolver.c', 'settle.c', 'shape.c',
  'queue_facts.c', 'server_version.c', 'socket.c', 'consumer_subscribe.c', 'subscriptions.c', 'topology.c', 'uri.c',
  include_directories: src_inc,
  c_args: '-DHARBINGER_VERSION="@0@"'.format(meson.project_version()),
  dependencies: [base_dep, tls_dep, dep_event, dep_event_extra, dep_event_openssl, dep_rabbitmq])
amqp_dep = declare_dependency(link_with: amqp_lib, include_directories: src_inc,
  dependencies: [base_dep, tls_dep, dep_event, dep_event_extra, dep_event_openssl, dep_rabbitmq])
