"""The short form of the paper's sidecar experiment, which `scripts/results` runs."""
import pathlib
import re
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402

sys.path.insert(0, str(harness.ROOT / "scripts/lab"))
import sidecar_experiment as experiment  # noqa: E402
from lab_normal import Job, Run  # noqa: E402


def _job(kind, start, end, submit=0):
    return Job(kind, submit, 0, end - start, 0, start, start, end)


def a_slower_machine_gets_fewer_jobs():
    equal([experiment.calibrated_scale(load) for load in (0.9, 1.35, 2.7)], [2.7, 1.8, 0.9])
    equal(["not comparable" in experiment.load_note(load, 1.8) for load in (1.1, 1.35, 1.6)], [True, False, True])


def the_table_sets_the_measured_change_beside_the_papers():
    fifo = Run([_job("export_report", 0, 3000), _job("reindex_product", 3000, 4000)], 1, 4, 0)
    ordered = Run([_job("export_report", 1000, 4000), _job("reindex_product", 0, 1000)], 1, 4, 0)
    *_, last = experiment.table({"rabbitmq-fifo": fifo, "sidecar-predictive": ordered})
    equal(re.split(" {2,}", last),
          ["the paper's sidecar", "2.50 s", "-28.6 %", "-28.6 %", "-57.6 %", "1.00 s", "4.00 s", "1.00 s"])


def the_plot_groups_jobs_by_their_arrival():
    jobs = [_job("a", 5000, 6000, submit=5000), _job("a", 6000, 9000, submit=6000), _job("a", 9000, 14000, submit=9000)]
    equal(experiment.latency_over_time(jobs, 2), [(1, 2), (5, 5)])


def three_arms_run_at_the_calibrated_rate_and_are_kept():
    with tempfile.TemporaryDirectory() as folder:
        out = pathlib.Path(folder)
        command = [sys.executable, "-B", experiment.__file__, harness.BUILD / "src/cli/harbinger", out, "2"]
        printed = subprocess.check_output(command, text=True)
        scale = experiment.calibrated_scale(experiment.facts_of(out / "calibration", "rabbitmq-fifo")["utilisation"]["flash"])
        runs = [experiment.facts_of(out, arm) for arm in experiment.ARMS]
        equal([(run["rate_scale"], run["prefetch"]) for run in runs], [(scale, "1"), (scale, "1"), (scale, "auto")])
        for name in experiment.ARMS.values():
            assert name in printed and name in (out / "latency.svg").read_text(encoding="utf-8"), name
        equal(subprocess.check_output(command, text=True), printed)


harness.main(globals())
