inventory_uses = [predict_dep, replica_dep, waits_dep]
inventory_lib = static_library('inventory', 'forecast.c', 'health.c', 'inventory.c', dependencies: inventory_uses)
inventory_dep = declare_dependency(link_with: inventory_lib, dependencies: inventory_uses)
