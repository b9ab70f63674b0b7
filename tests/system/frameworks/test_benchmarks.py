"""The benchmarks `apps` and `commands` work, as do parts of `backlog` and `split`. No test here depends on a rate."""
import collections
import json
import pathlib
import subprocess
import sys

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[3] / folder) for folder in ("tests/lib", "scripts/lib")]
import bench_split_loads as split  # noqa: E402
import bench_split_tables  # noqa: E402
import harness  # noqa: E402
from bench_apps_shapes import BACKLOGS, plan  # noqa: E402
from bench_apps_tables import tables, targets  # noqa: E402
from harness import equal  # noqa: E402


def _bench(subject, *arguments):
    command = [sys.executable, harness.ROOT / f"scripts/lib/bench_{subject}.py", *arguments, "--json"]
    return json.loads(subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout)


def _durations(flows):
    by_kind = collections.defaultdict(list)
    for flow in flows:
        by_kind[flow.steps[0].kind].append(flow.steps[0].seconds)
    return by_kind


def _seed(tasks, known, longest_wait=1.0):
    return {"plain": {"task_s": 50.0}, "tasks": tasks, "tasks_known": known, "longest_wait": longest_wait, "passes": 1,
            "gain_tasks": None}


def _verdicts(name, *seeds):
    return [(target["value"], target["met"]) for target in targets({name: list(seeds)})]


def every_command_is_timed():
    timings = _bench("commands", "--quick")["sizes"]["2/12"]
    equal([name for name, timing in timings.items() if timing["seconds"] > 0],
          ["init", "check", "gain", "jobs", "keys", "top", "the page's first view", "a scrape", "a reload"])


def all_arms_of_a_backlog_get_the_same_tasks():
    def tasks(name, seed, is_known):
        return [(flow.at, flow.steps[0].seconds, flow.steps[0].customer) for flow in plan(name, seed, 180, is_known)[1]]

    for name in BACKLOGS:
        equal(tasks(name, 1, True), tasks(name, 1, False), name)
        equal(sum(at == 0 for at, _, _ in tasks(name, 1, False)), 540, f"the tasks of {name} that arrive at once")
        assert tasks(name, 1, False) != tasks(name, 2, False), f"{name} ignores the seed"


def only_the_arm_with_known_durations_can_learn_them_in_advance():
    def can_learn(name, is_known):
        history, backlog = map(_durations, plan(name, 1, 180, is_known))
        return all(history[kind] and max(seconds + history[kind]) < 2 * min(seconds + history[kind])
                   for kind, seconds in backlog.items())

    equal([name for name in BACKLOGS if not can_learn(name, True)], [], "the backlogs whose third arm cannot")
    equal([name for name in BACKLOGS if can_learn(name, False)], ["ordering-on"], "the backlogs whose sidecar can")


def a_backlog_is_judged_by_its_share_of_the_gain_and_its_worst_wait():
    equal(_verdicts("new-kinds", _seed(-40, -60), _seed(-50, -60, 1.25)), [(75, True), (1.25, True)])
    equal(_verdicts("new-kinds", _seed(-36, -60), _seed(-36, -60, 1.3)), [(60, False), (1.3, False)])
    for name in "first-start", "late-field":
        equal([_verdicts(name, _seed(tasks, -60))[0] for tasks in (-36, -33)], [(60, True), (55, False)], name)
    row, = (line for line in tables({"new-kinds": [_seed(-30, -60), _seed(-50, -50, 1.1)]}) if "new kinds" in line)
    equal(" ".join(row.split()), "a batch of new kinds 50.0 -40 (-50..-30) -55 (-60..-50) 73 (50..100) >= 75 1.10 <= 1.25 1.0")


def a_loss_in_both_arms_is_no_share_of_a_gain():
    equal(_verdicts("new-kinds", _seed(5, 5))[0], (None, False))
    assert any("+5 (+5..+5)" in line for line in tables({"new-kinds": [_seed(5, 5)]}))


def the_benchmark_of_applications_runs():
    harness.need("celery")
    names = ["chain", "first-start", "ordering-on"]
    results = _bench("apps", *names, "--seeds", "1", "--seconds", "6")
    equal(list(results["shapes"]), names, "the rows")
    equal(collections.Counter(target["what"].split(",")[0] for target in results["targets"]), dict(zip(names, (3, 2, 2))))
    for name in names[1:]:
        result, = results["shapes"][name]
        equal({arm: sorted(result[arm]["kinds_s"]) for arm in ("plain", "sidecar", "known")},
              {"plain": ["mail", "report"], "sidecar": ["mail", "report"], "known": ["takes_160_ms", "takes_4000_ms"]}, name)


def the_benchmark_of_a_pass_runs():
    results = _bench("backlog", "--pass", "--quick")
    figures = results["pass"]
    assert figures["moved"] and figures["moved"] <= figures["jobs"], figures
    equal([target["value"] for target in results["targets"]], [figures[name] for name in ("moved", "ratio", "peak_mib")])


def _split_verdicts(load, control, *seeds):
    """Each seed has the short jobs' wait and the long jobs' latency with the short worker. The control has 1 s and 10 s."""
    def arm(wait_s, latency_s):
        return {"short_wait_s": wait_s, "long_latency_s": latency_s}
    results = {split.Scene(load, "pika", 4): [{"arms": {control: arm(1, 10), split.SHORT_WORKER: arm(*seed)}} for seed in seeds]}
    return [(target["value"], target["met"]) for target in bench_split_tables.targets(results)]


def a_short_worker_is_judged_by_the_mean_of_its_seeds():
    equal(_split_verdicts(split.TRICKLE, split.SPLIT, (1, 10), (1.2, 11)), [(0.1, True), (1.05, True)])
    equal(_split_verdicts(split.TRICKLE, split.SPLIT, (1.11, 10.6)), [(0.11, False), (1.06, False)])
    equal([_split_verdicts(split.FLOOD, split.SPLIT, (wait, 20)) for wait in (0.75, 0.76)], [[(0.75, True)], [(0.76, False)]])
    equal([_split_verdicts(split.ONE_NAME, split.SIDECAR, (wait, 20)) for wait in (0.1, 0.11)], [[(0.1, True)], [(0.11, False)]])


def the_best_split_has_the_lowest_latency_of_those_that_keep_up():
    def best(n_short, n_long):
        jobs = n_short * [split.Job(0, True, 0.1, "mail", "a")] + n_long * [split.Job(0, False, 10, "export", "a")]
        return split.best_split(split.Scene(split.FLOOD, "pika", 4), jobs)
    equal([best(3, 4), best(400, 4), best(400, 9), best(400, 12)], [1, 3, 2, 1])


def the_libraries_of_a_split_get_the_same_jobs():
    for load in split.LOADS:
        celery, pika, other_seed = (split.timetable(split.Scene(load, library, 4), seed)
                                    for library, seed in (("celery", 1), ("pika", 1), ("pika", 2)))
        assert celery == pika != other_seed, load
        equal(len({job.kind for job in pika}), 1 if load == split.ONE_NAME else 2, f"the names in {load}")


def the_benchmark_of_a_short_worker_runs():
    """It fails by itself unless the worker takes the short role, and each job runs once."""
    results = _bench("split", "--quick", "--only", "sidecar", "--libraries", "pika", "--loads", "trickle")
    (scene,), n_targets = results["sidecar"], len(results["targets"])
    arms = scene["seeds"][0]["arms"]
    equal((tuple(arms), n_targets), (split.ARMS, 2))
    equal(arms[split.SPLIT]["long_on_first_worker"], 0, "the long jobs in the split's queue for short ones")


harness.main(globals())
