subdir('examples/c')

prefix = get_option('prefix')
doc_dir = prefix / get_option('datadir') / 'doc' / 'harbinger'
install_man('man/harbinger.1', 'man/harbingerd.8', 'man/harbinger.yaml.5')
install_data('../src/io/grpc/harbinger.proto', install_dir: get_option('datadir') / 'harbinger')
install_data(
  '../docs/amqp.md',
  '../docs/backends.md',
  '../docs/broker.md',
  '../docs/celery.md',
  '../docs/check.md',
  '../docs/decisions.md',
  '../docs/differences.md',
  '../docs/drop-in.md',
  '../docs/experiments.md',
  '../docs/faults.md',
  '../docs/performance.md',
  '../docs/queue-rules.md',
  '../docs/queues.md', '../docs/quorum-queues.md',
  '../docs/rabbitmq-versions.md',
  '../docs/recorder.md',
  '../docs/replicas.md',
  '../docs/sept.md',
  '../docs/simulate.md',
  '../docs/studies.md',
  '../docs/trace.md',
  '../docs/web.md',
  '../docs/work-queue.md',
  '../docs/keys.md',
  '../docs/workers-proxy.md',
  '../docs/workers-reports.md',
  install_dir: doc_dir)
install_data('../config/experiments/cost.yaml', '../config/experiments/prodflow.yaml', '../config/experiments/replay.yaml', '../config/experiments/serverless.yaml', '../config/experiments/sept.yaml',
  '../config/experiments/sweep.yaml', '../config/experiments/table14.yaml', '../config/experiments/table15.yaml', '../config/experiments/traces.yaml', install_dir: doc_dir / 'examples' / 'experiments')
install_data('../scripts/lab/lab_arms.py', '../scripts/lab/lab_gain.py', '../scripts/lab/lab_runs.py', '../scripts/lab/lab_servers.py', install_dir: prefix / 'libexec' / 'harbinger')
install_data('../scripts/lab/lab-cost', '../scripts/lab/lab-hol', '../scripts/lab/lab-prodflow', '../scripts/lab/lab-replay', '../scripts/lab/lab-report', '../scripts/lab/plot', '../scripts/lab/rabbit-node', '../scripts/lab/with-rabbit',
  install_dir: prefix / 'libexec' / 'harbinger', install_mode: 'rwxr-xr-x')
foreach name : ['cells', 'command', 'handlers', 'jobs', 'learners', 'replay', 'signal']
  install_data('../scripts/lab/study_@0@.py'.format(name), install_dir: prefix / 'libexec' / 'harbinger')
endforeach
install_data('../scripts/lab/lab-learners', '../scripts/lab/lab-signal', '../scripts/lab/lab-simcheck',
  install_dir: prefix / 'libexec' / 'harbinger', install_mode: 'rwxr-xr-x')
install_data('../config/harbinger.yaml', '../config/harbinger-minimal.yaml', install_dir: doc_dir / 'examples')
foreach folder : ['container', 'grafana', 'kubernetes', 'prometheus', 'rabbitmq']
  install_subdir(folder, install_dir: doc_dir / 'examples')
endforeach

# The shells' completion comes from the tables of the program itself.
foreach shell, place : {'bash': ['harbinger.bash', 'bash-completion/completions'], 'zsh': ['_harbinger', 'zsh/site-functions']}
  custom_target('completion ' + shell, output: place[0], command: [harbinger_cli, 'completion', shell], capture: true,
    install: true, install_dir: get_option('datadir') / place[1])
endforeach

# The unit and its drop-in in the tree are for /usr; these call what was installed.
unit_dirs = {'harbingerd.service': prefix / 'lib' / 'systemd' / 'system', 'password.conf': doc_dir / 'examples'}
foreach name, dir : unit_dirs
  configure_file(
    input: 'systemd' / name, output: name, capture: true,
    command: ['sed', 's|/usr/bin/|@0@/|'.format(prefix / get_option('bindir')), '@INPUT@'], install_dir: dir)
endforeach
