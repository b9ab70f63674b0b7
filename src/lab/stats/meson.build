stats_uses = [base_dep]
stats_lib = static_library('stats',
  'mt19937.c', 'quantile.c', 'stats.c',
  dependencies: stats_uses)
stats_dep = declare_dependency(link_with: stats_lib, dependencies: stats_uses)
