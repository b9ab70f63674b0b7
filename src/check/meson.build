check_uses = [config_dep, forward_dep, http_dep]
check_lib = static_library('check',
  'check_facts.c', 'guess.c', 'check_run.c', 'judge.c', 'judge_permissions.c', 'judge_queue.c', 'judge_rules.c', 'management.c', 'settings.c',
  'judge_policies.c', 'judge_spill.c', 'partition.c', 'policies.c', 'policy_watch.c', 'sightings.c', 'stray.c', 'verdict.c', 'warnings.c',
  dependencies: check_uses)
checks_dep = declare_dependency(link_with: check_lib, dependencies: check_uses)
