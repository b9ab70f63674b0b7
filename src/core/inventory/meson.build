inventory_uses = [pipeline_dep, predict_dep, replica_dep, waits_dep]
inventory_lib = static_library('inventory', 'audience.c', 'worker_registry.c', 'figure.c', 'forecast.c', 'health.c', 'inventory.c', 'tally.c',
  'summary.c', 'worker_status.c', dependencies: inventory_uses)
inventory_dep = declare_dependency(link_with: inventory_lib, dependencies: inventory_uses)
