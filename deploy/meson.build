subdir('examples/c')

prefix = get_option('prefix')
doc_dir = prefix / get_option('datadir') / 'doc' / 'harbinger'
install_man('man/harbinger.1', 'man/harbingerd.8', 'man/harbinger.yaml.5')
install_data('../src/io/grpc/harbinger.proto', install_dir: get_option('datadir') / 'harbinger')

# The sources of the worker packages, without what their tools leave in a checkout.
clients_dir = get_option('datadir') / 'harbinger' / 'clients'
foreach package : ['harbinger_celery', 'harbinger_worker']
  install_subdir('clients/python' / package, exclude_directories: ['__pycache__', '.mypy_cache'],
    install_dir: clients_dir / 'python')
endforeach
install_data('clients/python/LICENSE', 'clients/python/README.md', 'clients/python/pyproject.toml',
  'clients/python/harbinger_worker.pth', 'clients/python/harbinger_worker.start', 'clients/python/harbinger_worker_start.py',
  install_dir: clients_dir / 'python')
install_data('clients/CONTRACT.md', install_dir: clients_dir)
install_subdir('clients/node', exclude_directories: 'node_modules', install_dir: clients_dir)
install_subdir('clients/java', exclude_directories: 'target', install_dir: clients_dir)

# The manual's pages lie beside the README. link-docs adjusts the links.
install_subdir('../docs', strip_directory: true, install_dir: doc_dir)
install_data('../README.md', '../CHANGELOG.md', '../CONTRIBUTING.md', '../DESIGN.md', '../LICENSE', install_dir: doc_dir)
install_data('../src/daemon/admin/web/vendor/uplot/LICENSE', rename: 'LICENSE.uplot', install_dir: doc_dir)
install_subdir('examples', exclude_directories: 'node/node_modules', install_dir: doc_dir,
  exclude_files: 'c/meson.build')
meson.add_install_script('link-docs', doc_dir)

install_data('../config/experiments/cost.yaml', '../config/experiments/prodflow.yaml', '../config/experiments/replay.yaml', '../config/experiments/serverless.yaml', '../config/experiments/sept.yaml',
  '../config/experiments/sweep.yaml', '../config/experiments/table14.yaml', '../config/experiments/table15.yaml', '../config/experiments/traces.yaml', install_dir: doc_dir / 'examples' / 'experiments')
install_data('../scripts/lab/lab_arms.py', '../scripts/lab/lab_gain.py', '../scripts/lab/lab_normal.py', '../scripts/lab/lab_prodflow.py', '../scripts/lab/lab_runs.py', '../scripts/lab/lab_servers.py', install_dir: prefix / 'libexec' / 'harbinger')
install_data('../scripts/lab/lab-cost', '../scripts/lab/lab-hol', '../scripts/lab/lab-prodflow', '../scripts/lab/lab-replay', '../scripts/lab/lab-report', '../scripts/lab/plot', '../scripts/lab/rabbit-node', '../scripts/lab/with-rabbit',
  install_dir: prefix / 'libexec' / 'harbinger', install_mode: 'rwxr-xr-x')
foreach name : ['cells', 'command', 'handlers', 'jobs', 'learners', 'replay', 'signal']
  install_data('../scripts/lab/study_@0@.py'.format(name), install_dir: prefix / 'libexec' / 'harbinger')
endforeach
install_data('../scripts/lab/lab-learners', '../scripts/lab/lab-paper', '../scripts/lab/lab-signal', '../scripts/lab/lab-simcheck',
  install_dir: prefix / 'libexec' / 'harbinger', install_mode: 'rwxr-xr-x')
install_data('../config/harbinger.yaml', '../config/harbinger-minimal.yaml', install_dir: doc_dir / 'examples')
foreach folder : ['container', 'grafana', 'kubernetes', 'prometheus', 'rabbitmq']
  install_subdir(folder, install_dir: doc_dir / 'examples')
endforeach
# In the source tree, the chart's alerts are a symbolic link.
install_subdir('helm', exclude_files: 'harbinger/alerts.yaml', install_dir: doc_dir / 'examples')
install_data('prometheus/alerts.yaml', install_dir: doc_dir / 'examples' / 'helm' / 'harbinger')

# The shells' completion comes from the tables of the program itself.
completions = []
foreach shell, place : {'bash': ['harbinger.bash', 'bash-completion/completions'], 'zsh': ['_harbinger', 'zsh/site-functions']}
  completions += custom_target('completion ' + shell, output: place[0], command: [harbinger_cli, 'completion', shell],
    capture: true, install: true, install_dir: get_option('datadir') / place[1])
endforeach

# The unit in the tree is for /usr; this one calls what was installed.
configure_file(input: 'systemd/harbingerd.service', output: 'harbingerd.service', capture: true,
  command: ['sed', 's|/usr/bin/|@0@/|'.format(prefix / get_option('bindir')), '@INPUT@'],
  install_dir: prefix / 'lib' / 'systemd' / 'system')
