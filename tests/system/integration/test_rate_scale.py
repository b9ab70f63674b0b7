"""Any seed of the production flow gets a rate scale that meets the paper's load. Planned costs decide, so nothing is timed."""
import functools
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402

sys.path.insert(0, str(harness.ROOT / "scripts/lab"))
import rate_scale  # noqa: E402
from lab_normal import Job  # noqa: E402

PAPERS_SEEDS = (11, 22, 33, 44, 55)


@functools.cache
def _plan(seed, seconds, scale):
    return rate_scale.read_plan(harness.BUILD / "src/lab/loadgen/prodflow", seed, seconds, scale)


def _machine(slowdown):
    """A machine on which the two kinds of job that mostly compute take `slowdown` times as long as planned."""
    return {kind: slowdown if kind in ("export_report", "resize_image") else 1 for kind in _plan(1, 1, 1)["flash"]["work_ms"]}


def _assert_papers_load(seeds, slowdown, seconds=300):
    machine, scales, loads = _machine(slowdown), [], []
    for seed in seeds:
        scale, _ = rate_scale.choose(functools.partial(_plan, seed, seconds), machine)
        load = rate_scale.predicted_load(_plan(seed, seconds, scale), machine)
        assert 0.55 < load["steady"] < 0.75 and 1.2 < load["flash"] < 1.5, f"seed {seed} at {scale}: {load}"
        scales.append(scale)
        loads.append(load)
    columns = {"rate scale": scales, **{phase: [load[phase] for load in loads] for phase in ("steady", "flash")}}
    print(f"# {len(seeds)} seeds, {seconds} s, slowdown {slowdown}:",
          ", ".join(f"{name} {min(values):.2f} to {max(values):.2f}" for name, values in columns.items()))
    return scales


def the_plan_has_the_references_load():
    loads = [rate_scale.predicted_load(_plan(seed, 300, 1.8), _machine(1)) for seed in PAPERS_SEEDS]
    for phase, bounds in {"steady": (0.59, 0.66), "flash": (1.28, 1.39), "shifted": (0.81, 0.92)}.items():
        values = [round(load[phase], 2) for load in loads]
        equal((min(values), max(values)), bounds, phase)


def a_hundred_seeds_meet_the_papers_load():
    _assert_papers_load([*range(1, 100), 9317], 1)


def a_slower_machine_gets_fewer_jobs():
    fast, slow = (_assert_papers_load([11, 9317], slowdown) for slowdown in (0.5, 2.5))
    assert max(slow) < min(fast), (fast, slow)


def shorter_and_longer_flows_meet_the_papers_load():
    _assert_papers_load(PAPERS_SEEDS, 1.5, seconds=100)
    _assert_papers_load([11], 1.5, seconds=1800)


def _even_plan(scale, steady=0.65):
    loads = {"steady": steady, "flash": 1.35}
    return {phase: {"workers_ms": 1.8, "work_ms": {"mail": load * scale}} for phase, load in loads.items()}


def the_papers_scale_stays_while_it_is_close_enough():
    equal([rate_scale.choose(_even_plan, {"mail": slowdown})[0] for slowdown in (0.5, 0.98, 1.02, 2)], [3.6, 1.8, 1.8, 0.9])


def the_closest_scale_is_taken_if_none_is_close_enough():
    scale, load = rate_scale.choose(functools.partial(_even_plan, steady=0.76), {"mail": 1})
    equal((scale, rate_scale.is_papers_load(load)), (1.68, True))


def the_calibration_does_not_depend_on_how_many_exports_arrive():
    for exports in 1, 5:
        plan = {"flash": {"work_ms": {"export": 1000 * exports, "webhook": 1540}}}
        jobs = [Job("webhook", 0, 1500, 0, 40, 0, 0, 0), *[Job("export", 0, 0, 2000, 0, 0, 0, 0)] * exports]
        equal(rate_scale.slowdowns_of(jobs, plan), {"export": 2, "webhook": 1})


def a_kind_that_did_not_arrive_gets_the_ratio_of_all_the_work():
    plan = {"flash": {"work_ms": {"export": 0, "mail": 40}}}
    equal(rate_scale.slowdowns_of([Job("mail", 0, 0, 20, 30, 0, 0, 0)], plan), {"export": 1.25, "mail": 1.25})


harness.main(globals())
