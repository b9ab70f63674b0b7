"""The short form of the paper's sidecar experiment, which `scripts/results` runs."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402

sys.path.insert(0, str(harness.ROOT / "scripts/lab"))
import calibrated_flow  # noqa: E402
import sidecar_experiment as experiment  # noqa: E402
from lab_normal import Job, Run  # noqa: E402

CLI = harness.BUILD / "src/cli/harbinger"


def _job(kind, start, end, submit=0):
    return Job(kind, submit, 0, end - start, 0, start, start, end)


def the_table_sets_the_measured_change_beside_the_papers():
    fifo = Run([_job("export_report", 0, 3000), _job("reindex_product", 3000, 4000)], 1, 4, 0)
    ordered = Run([_job("export_report", 1000, 4000), _job("reindex_product", 0, 1000)], 1, 4, 0)
    runs = {"rabbitmq-fifo": {11: fifo}, "sidecar-predictive": {11: ordered}}
    *_, last = experiment.table(runs, experiment.changes_of(runs))
    equal(re.split(" {2,}", last),
          ["the paper's sidecar", "2.50 s", "-28.6 %", "-28.6 %", "-57.6 %", "1.00 s", "4.00 s", "1.00 s"])


def the_interval_is_the_references():
    """The mean latencies and the interval are those that the reference published for its five seeds."""
    fifo = (8030.910806846464, 9867.075293205415, 6348.209557426566, 11716.391445008834, 7335.02161212849)
    ordered = (6156.936074937121, 7339.958077728264, 4070.8076987454697, 8700.61258169158, 5229.246677269036)
    low, high = experiment.interval([arm / base - 1 for arm, base in zip(ordered, fifo)])
    equal((round(low, 12), round(high, 12)), (-0.319334321510, -0.247264200817))


def an_interval_that_misses_the_papers_figure_says_so():
    for changes, words in ((-0.5, -0.6), "includes the paper's"), ((-0.4, -0.5), "misses the paper's"), ((-0.5,), "needs two"):
        by_seed = {seed: {"measured": change, "normalised": 0} for seed, change in enumerate(changes)}
        *_, last = experiment.intervals({"sidecar-predictive": by_seed})
        assert words in last, last


def the_plot_groups_jobs_by_their_arrival():
    jobs = [_job("a", 5000, 6000, submit=5000), _job("a", 6000, 9000, submit=6000), _job("a", 9000, 14000, submit=9000)]
    equal(experiment.latency_over_time([jobs], 2), [(1, 2), (5, 5)])
    equal(experiment.latency_over_time([jobs, [_job("a", 0, 5000)]], 2), [(1, 3), (5, 5)])


def _run(module, out, *words, scale=""):
    return subprocess.run([sys.executable, "-B", module.__file__, CLI, out, "2", *words], text=True, capture_output=True,
                          check=False, env={**os.environ, "RATE_SCALE": scale})


def _set_load(paths, steady, flash):
    """A run of two seconds meets the paper's load only by chance, so the test sets what the runs have measured."""
    for path in paths:
        facts = json.loads(path.read_text(encoding="utf-8"))
        facts["utilisation"].update(steady=steady, flash=flash)
        path.write_text(json.dumps(facts), encoding="utf-8")


def each_seed_runs_at_its_own_scale_and_is_kept():
    with tempfile.TemporaryDirectory() as folder:
        out = pathlib.Path(folder)
        first = _run(experiment, out, "--seeds", "10,12")
        assert first.returncode in (0, calibrated_flow.NOT_COMPARABLE), first.stderr
        order = re.findall(r"seed (\d+), (\S+) \(\d of \d\): [\d,]+ messages", first.stderr)
        equal(order, [("11", "rabbitmq-fifo"), ("10", "rabbitmq-fifo"), ("10", "sidecar-predictive"), ("12", "rabbitmq-fifo"),
                      ("12", "sidecar-predictive"), ("10", "sidecar-sept"), ("12", "sidecar-sept")])
        scales = {int(seed): float(scale) for seed, scale in re.findall(r"^seed (\d+): rate scale (\S+),", first.stdout, re.M)}
        finished = calibrated_flow.Flow(CLI, out, 2).finished
        equal({run: (facts["rate_scale"], facts["prefetch"]) for run, facts in finished().items()},
              {(seed, arm): (scales[seed], prefetch) for seed in (10, 12)
               for arm, prefetch in zip(experiment.ARMS, ("1", "1", "auto"))})
        for name in experiment.ARMS.values():
            assert f"{name.capitalize()}, over 2 seeds" in first.stdout or "FIFO" in name, first.stdout
            assert name in (out / "latency.svg").read_text(encoding="utf-8"), name

        (out / "seed-12/sidecar-sept/run.json").unlink()
        shutil.rmtree(out / "calibration")
        _set_load(out.glob("seed-*/*/run.json"), 0.65, 1.35)
        summary = _run(experiment, out, "--summary")
        assert summary.returncode == 0 and "The default sidecar has one seed" in summary.stdout, summary
        _set_load([out / "seed-10/sidecar-predictive/run.json"], 0.65, 1.01)
        equal(_run(experiment, out, "--summary", "--seeds", "12").returncode, 0)

        kept = finished()
        resumed = _run(experiment, out, "--seeds", "10,12")
        equal((resumed.returncode, (out / "calibration").exists()), (calibrated_flow.NOT_COMPARABLE, False), resumed.stderr)
        assert "Seed 10, sidecar-predictive: the load was 0.65 in the steady phase and 1.01" in resumed.stdout, resumed.stdout
        now = finished()
        equal(now.pop((12, "sidecar-sept"))["rate_scale"], scales[12])
        equal(now, kept)


def the_variable_overrides_the_calibration():
    with tempfile.TemporaryDirectory() as folder:
        out, arms = pathlib.Path(folder), ("--arms", "rabbitmq-fifo")
        done = _run(calibrated_flow, out, "--seeds", "10", *arms, scale="0.3")
        assert done.stdout.startswith("seed 10: rate scale 0.3, from RATE_SCALE\n"), done
        assert not (out / "calibration").exists()
        _set_load(out.glob("seed-*/*/run.json"), 0.1, 0.2)
        done = _run(calibrated_flow, out, "--seeds", "12", *arms, scale="0.4")
        assert "rate scale 0.3 (seed 10), 0.4 (seed 12), 4 workers" in done.stdout, done
        assert done.returncode == calibrated_flow.NOT_COMPARABLE and "not comparable" in done.stdout, done
        for scale, words in ("0.4", "has runs at a rate scale of 0.3"), ("fast", "must be a number"):
            done = _run(calibrated_flow, out, "--seeds", "10", *arms, scale=scale)
            assert done.returncode == 1 and words in done.stderr, done


def the_script_refuses_wrong_arguments_before_it_builds():
    for words in ["--seeds"], ["--seeds", "11,"], ["--seeds=x"], ["--summary", "hol"], ["--seeds", "11", "nothing"]:
        done = subprocess.run([harness.ROOT / "scripts/results", *words], text=True, capture_output=True, check=False)
        assert done.returncode == 2 and done.stderr.startswith("results: "), done


harness.main(globals())
