replica_lib = static_library('replica', 'peer_message.c', 'demand.c', 'roll_call.c', 'share.c', dependencies: pipeline_dep)
replica_dep = declare_dependency(link_with: replica_lib, dependencies: pipeline_dep)
