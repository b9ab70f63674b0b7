replica_lib = static_library('replica', 'peer_message.c', 'demand.c', 'peer_query.c', 'share.c', dependencies: pipeline_dep)
replica_dep = declare_dependency(link_with: replica_lib, dependencies: pipeline_dep)
