# The messages of the .proto files in C: included as "io/grpc/harbinger.pb-c.h" by the server, the client and the tests.
protoc_c = find_program('protoc-c')
proto_sources = []
proto_headers = []
foreach name : ['harbinger', 'health']
  generated = custom_target(name + '.pb-c', input: name + '.proto', output: [name + '.pb-c.c', name + '.pb-c.h'],
    command: [protoc_c, '--c_out=@OUTDIR@', '--proto_path=@CURRENT_SOURCE_DIR@', '@INPUT@'])
  proto_sources += generated
  proto_headers += generated[1]
endforeach
proto_lib = static_library('proto', proto_sources, c_args: '-w', include_directories: src_inc,
  dependencies: dep_protobuf_c)
proto_dep = declare_dependency(link_with: proto_lib, sources: proto_headers, include_directories: src_inc,
  dependencies: dep_protobuf_c)

# What both ends need to know of gRPC.
grpc_lib = static_library('grpc', 'grpc.c', dependencies: base_dep)
grpc_dep = declare_dependency(link_with: grpc_lib, dependencies: [base_dep, wire_dep])

# The initializers that protoc-c generates cast const away.
proto_c_args = cc.get_supported_arguments('-Wno-cast-qual')

rpc_lib = static_library('rpc',
  'admin.c', 'arena.c', 'call.c', 'conn.c', 'health.c', 'ids.c', 'methods.c', 'pb.c', 'pull.c',
  'pulled.c', 'queue.c', 'receipts.c', 'server.c', 'settle.c', 'submission.c', 'submit.c', 'work.c',
  c_args: proto_c_args,
  dependencies: [grpc_dep, proto_dep, broker_dep, net_dep, dep_nghttp2])
rpc_dep = declare_dependency(link_with: rpc_lib,
  dependencies: [grpc_dep, proto_dep, broker_dep, net_dep, dep_nghttp2])
