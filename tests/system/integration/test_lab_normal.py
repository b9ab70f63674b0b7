"""A change of the machine's speed does not pass for a gain or a loss, and harbinger lab paper shows only what was measured."""
import json
import pathlib
import random
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402

sys.path.insert(0, str(harness.ROOT / "scripts/lab"))
import lab_normal  # noqa: E402
from lab_normal import Job, Run  # noqa: E402


def _job(submit, compute, failed=0, kind="export_report"):
    return Job(kind, submit, failed, compute, 0, 0, 0, 0)


def _overload(slowdown=1.0, gap=0.25):
    """A FIFO run of four workers at a load of 1.2."""
    draw = random.Random(1)
    kinds = ["export_report", "reindex_product"]
    jobs = [_job(5 * i, slowdown * draw.expovariate(1 / 24), 50 * (i % 97 == 0), draw.choice(kinds)) for i in range(2000)]
    served = lab_normal.fifo(Run(jobs, 4, 0, gap))
    return Run(served, 4, 48 * slowdown, lab_normal.gap_of(served, 4))


def the_model_serves_in_order_and_puts_a_retry_last():
    served = lab_normal.fifo(Run([_job(0, 10, failed=5), _job(1, 20), _job(100, 2)], 1, 0, 1))
    equal(sorted((job.submit, job.first_start, job.start, job.end) for job in served),
          [(0, 1, 28, 38), (1, 7, 7, 27), (100, 101, 101, 103)])


def the_gap_between_jobs_is_found():
    for gap in 0, 0.25, 2:
        assert abs(_overload(gap=gap).gap - gap) < 0.01, (gap, _overload(gap=gap).gap)


def a_slower_machine_is_no_loss():
    ratios = lab_normal.compare(_overload(slowdown=1.1), _overload())
    assert ratios["measured"]["mean"] > 1.3, ratios
    for way in "normalised", "order":
        equal({name: round(ratio, 2) for name, ratio in ratios[way].items()}, {"mean": 1, "p99": 1, "p50": 1, "max_wait": 1}, way)


def a_longer_gap_stays_a_loss_but_is_not_blamed_on_the_order():
    ratios = lab_normal.compare(_overload(gap=2), _overload())
    assert ratios["measured"]["mean"] > 1.2, ratios
    equal((round(ratios["normalised"]["mean"] / ratios["measured"]["mean"], 2), round(ratios["order"]["mean"], 2)), (1, 1))


def a_table_of_an_earlier_release_is_left_out():
    equal(lab_normal.read(harness.ROOT / "tests/stored/lab/0.1.0-measured/seed-11/harbinger-fifo", {}), None)


def _paper(*folders):
    return subprocess.run([str(harness.BUILD / "src/cli/harbinger"), "lab", "paper", *map(str, folders)], text=True, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def _summary(folder, *criteria):
    folder.mkdir()
    rows = [{"metric": metric, "arm": arm, "base": "rabbitmq-fifo", "status": status, "rule": rule, "point": point,
             "arm_units": [1, 1, 1], "base_units": [1, None, 1]} for metric, arm, status, rule, point in criteria]
    (folder / "summary.json").write_text(json.dumps({"cells": [{"criteria": rows}]}), encoding="utf-8")


def each_row_comes_from_the_first_folder_that_has_measured_it():
    with tempfile.TemporaryDirectory() as name:
        first, second = pathlib.Path(name, "first"), pathlib.Path(name, "second")
        _summary(first, ("mean", "sidecar-predictive", "pass", "change", -0.5),
                 ("mean", "harbinger-weighted", "insufficient", "change", 0),
                 ("max_wait", "rabbitmq-static-tuned", "insufficient", "max_ratio", 0))
        _summary(second, ("mean", "sidecar-predictive", "pass", "change", -0.1),
                 ("max_wait", "rabbitmq-static-tuned", "fail", "max_ratio", 4))
        pairs = [{"arm": "sidecar-predictive", "base": "rabbitmq-fifo", "normalised": {"mean": ratio}} for ratio in (0.4, 0.5)]
        (first / "normalised.json").write_text(json.dumps(pairs), encoding="utf-8")
        table = _paper(first, second).stdout.partition("Table 15")[2]
        rows = {line[:2]: " ".join(line[66:].split()) for line in table.splitlines()}
        equal([rows[row] for row in ("S3", "S6", "S8")], ["-57.6 % -50.0 % -55.0 % 2", "-52.4 % not run - -", "5.23x 4.00x - 2"])
        (first / "summary.json").write_text("{", encoding="utf-8")
        for folder, words in (first, "cannot be read"), (name, "has no summary.json"):
            done = _paper(folder)
            assert done.returncode == 1 and words in done.stdout, done.stdout


harness.main(globals())
