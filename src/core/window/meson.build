window_lib = static_library('window', 'concurrency.c', 'sharing.c', 'skips.c', 'stall.c', 'window.c', dependencies: base_dep)
window_dep = declare_dependency(link_with: window_lib, dependencies: base_dep)
