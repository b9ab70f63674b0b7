example_worker = executable('worker', 'worker.c', dependencies: [dep_rabbitmq, dep_threads])
# Over gRPC, with the client library.
example_grpc = [
  executable('grpc_worker', 'grpc_worker.c', dependencies: client_dep),
  executable('grpc_producer', 'grpc_producer.c', dependencies: client_dep),
]
