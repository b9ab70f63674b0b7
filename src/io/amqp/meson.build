amqp_uses = [net_dep, dep_event_openssl, dep_rabbitmq]
amqp_lib = static_library('amqp',
  'backoff.c', 'canary.c', 'channel.c', 'codec.c', 'confirms.c', 'conn.c', 'connect.c', 'consumer.c',
  'copier.c', 'copy.c', 'deaths.c',
  'declare.c', 'handshake.c', 'header.c', 'inbox.c', 'link.c', 'loss.c', 'message.c', 'probe.c', 'props.c',
  'publisher.c', 'queue_facts.c', 'server_version.c', 'settle.c', 'shape.c', 'socket.c', 'subscriptions.c',
  'removal.c', 'reroute.c', 'topology.c', 'ttl.c', 'uri.c',
  'submitted.c', 'vouched.c',
  c_args: '-DHARBINGER_VERSION="@0@"'.format(meson.project_version()),
  dependencies: amqp_uses)
amqp_dep = declare_dependency(link_with: amqp_lib, dependencies: amqp_uses)
