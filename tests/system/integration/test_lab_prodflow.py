"""harbinger lab prodflow and lab replay with arrivals of a second: each protocol loses nothing, and finished runs are kept."""
import csv
import fcntl
import itertools
import json
import os
import pathlib
import re
import runpy
import subprocess
import sys
import tempfile
import types

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402

CLI = harness.BUILD / "src/cli/harbinger"
SEED = 10  # with a webhook that fails at first, and without a report, which takes seconds
ARMS = ("sidecar-predictive", "proxy-predictive", "harbinger-predictive", "redis-fifo")


def _lab(*words, code=0):
    done = subprocess.run([str(CLI), "lab", *words], text=True, check=False, timeout=600, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT)
    equal(done.returncode, code, f"exit code of {words} ({done.stdout})")
    return done.stdout


def _rows(folder, arm, seed=SEED):
    with open(folder / f"seed-{seed}" / arm / "messages.tsv", newline="", encoding="utf-8") as file:
        return list(csv.DictReader(file, delimiter="\t"))


def each_way_serves_the_same_flow_and_goes_on_where_it_stopped():
    harness.need("redis-server", "gnuplot")
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        words = ("--uri", harness.AMQP, "--out", name, "--seeds", str(SEED), "--seconds", "1")
        _lab("prodflow", *words, "--arms", ARMS[-1], "--workers", "0", code=1)
        _lab("prodflow", *words, "--arms", ",".join(ARMS))
        flows = {arm: [(row["seq"], row["job_type"], row["phase"]) for row in _rows(folder, arm)] for arm in ARMS}
        for arm in ARMS:
            rows = _rows(folder, arm)
            equal(flows[arm], flows[ARMS[0]], f"messages of {arm}")
            equal({row["done"] for row in rows}, {"1"}, f"done in {arm}")
            again = [row for row in rows if row["attempts"] != "1"]
            equal([(row["job_type"], row["attempts"]) for row in again], [("deliver_webhook", "2")], f"tried again in {arm}")
            run = json.loads((folder / f"seed-{SEED}" / arm / "run.json").read_text(encoding="utf-8"))
            equal((run["completed"], run["repeated"]), (len(rows), 0), f"run.json of {arm}")
            if run["harbinger"]:
                assert run["harbinger"]["predictor"]["learned"] > 0, f"{arm} has taught nothing"
        (folder / f"seed-{SEED}/redis-fifo/run.json").unlink()
        held_up = folder / f"seed-{SEED}" / ARMS[0] / "run.json"
        run = json.loads(held_up.read_text(encoding="utf-8"))
        held_up.write_text(json.dumps({**run, "latest_by_ms": 5000}), encoding="utf-8")
        said = _lab("prodflow", *words, "--arms", ",".join(ARMS))
        assert "redis-fifo (1 of 1)" in said and "sent up to 5.0 s late" in said, said
        summary = (folder / "summary.txt").read_text(encoding="utf-8")
        assert said.endswith(summary) and all(arm in summary for arm in ARMS), summary
        assert "\nevery message of these runs was done, 0 more than once\n" in summary, summary
        assert "\n1 s of arrivals, rate scale 1.8, 4 workers\n" in summary, summary
        assert summary.endswith(f"runs that did not count:\nseed {SEED}, {ARMS[-1]}: prodflow: workers=0\n"), summary
        assert "runs with rate-scale 1.8, not 2;" in _lab("prodflow", *words, "--rate-scale", "2", "--arms", ARMS[0], code=1)
        assert "runs with seconds 1" in _lab("prodflow", *words[:-1], "2", "--arms", ARMS[0], code=1)
        said = _lab("prodflow", "--uri", "amqp://me:secret@rabbit.example/", *words[2:], "--arms", ARMS[0], code=1)
        assert "runs with node private, not rabbit.example;" in said, said
        table = held_up.with_name("messages.tsv")
        table.write_bytes(b"".join(table.read_bytes().splitlines(keepends=True)[:51]))
        assert f"{table} has 50 of " in _lab("prodflow", *words, "--arms", ARMS[0], code=1)


def the_forecast_stands_beside_the_measured_change():
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        said = _lab("prodflow", "--uri", harness.AMQP, "--out", name, "--seeds", str(SEED), "--seconds", "1", "--arms",
                    "sidecar-sept-shadow,sidecar-sept")
        means = [sum(int(row["end_ns"]) - int(row["submit_ns"]) for row in _rows(folder, arm))
                 for arm in ("sidecar-sept-shadow", "sidecar-sept")]
        [queue] = json.loads((folder / f"seed-{SEED}/sidecar-sept-shadow/gain.json").read_text(encoding="utf-8"))["queues"]
        changes = (queue["harbinger"]["mean_ms"] / queue["fifo"]["mean_ms"], means[1] / means[0])
        row = re.search(rf"^sidecar-sept-shadow +{SEED} +(\S+) % +(\S+) %", said, re.M)
        equal(row and row.groups(), tuple(f"{100 * (change - 1):+.1f}" for change in changes), said)


def a_run_ends_with_its_sidecar():
    with tempfile.TemporaryDirectory() as name:
        words = ("--uri", harness.AMQP, "--out", name, "--arms", "sidecar-sept", "--seeds", str(SEED), "--seconds", "30")
        with subprocess.Popen([CLI, "lab", "prodflow", *words], text=True, stderr=subprocess.PIPE) as lab:
            log = pathlib.Path(name, f"seed-{SEED}/sidecar-sept/harbingerd.log")
            harness.wait_until(lambda: log.exists() and "queue=lab.prodflow.intake prefetch" in log.read_text(encoding="utf-8"),
                               what="a sidecar that forwards")
            subprocess.run(["pkill", "-KILL", "--parent", str(lab.pid), "harbingerd"], check=True)
            said = lab.stderr.read()
        assert lab.returncode == 1 and "does not count: Harbinger has ended with code -9" in said, said


def _log(folder, n):
    """A trace of short and long jobs in turn."""
    table = "key,arrival,duration\n" + "".join(f"{('mail', 'film')[i % 2]},{i / 100},{(0.002, 0.02)[i % 2]}\n" for i in range(n))
    (folder / "jobs.csv").write_text(table, encoding="ascii")
    subprocess.run([str(CLI), "trace", "convert", "--format", "csv", folder / "jobs.csv", "--out", folder / "jobs.hbt"],
                   check=True, stderr=subprocess.DEVNULL)
    return str(folder / "jobs.hbt")


def the_jobs_of_a_log_find_a_harbinger_that_knows_them():
    arms = ("sidecar-sept", "proxy-weighted")
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        words = ("replay", _log(folder, 800), "--uri", harness.AMQP, "--out", name, "--workers", "4", "--seconds", "1", "--speed", "2")
        said = _lab(*words, "--arms", arms[0], "--late-ms", "0", code=1)
        assert "does not count: 1 % of the jobs were sent over 0 ms late" in said, said
        said = _lab(*words, "--arms", ",".join(("rabbitmq-fifo", *arms)), "--late-ms", "60000")
        assert "28 windows" in said and re.search(r"^mean, sidecar-sept / rabbitmq-fifo +\S+ % +\S+ % to \S+ %$", said, re.M), said
        assert not re.search(r"\b(gate|pass|fail)\b", said), f"a user's own trace gets a verdict: {said}"
        for arm in arms:
            rows = _rows(folder, arm, 1)
            equal({(row["job_type"], row["planned_ms"]) for row in rows}, {("mail", "1.0000"), ("film", "10.0000")}, arm)
            equal({(row["done"], row["attempts"]) for row in rows}, {("1", "1")}, f"done in {arm}")
            equal([row["phase"] for row in rows], [row["phase"] for row in _rows(folder, arms[0], 1)], f"windows of {arm}")
            assert arm in said, said
            log = (folder / "seed-1" / arm / "harbingerd.log").read_text(encoding="utf-8")
            assert re.search(r"event=snapshot\.load .* keys=[23] dropped=0", log), log


def as_many_jobs_are_in_hand_as_there_are_workers():
    """More workers than one process has channels, and ten times the jobs that they can do."""
    arms, workers = ("rabbitmq-fifo", "proxy-sept"), 70
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        _lab("replay", _log(folder, 800), "--uri", harness.AMQP, "--out", name, "--arms", ",".join(arms), "--late-ms", "60000",
             "--workers", str(workers), "--speed", "0.02", "--load", "10")
        for arm in arms:
            rows = _rows(folder, arm, 1)
            steps = sorted((int(row[column]), step) for row in rows for column, step in (("start_ns", 1), ("end_ns", -1)))
            equal(max(itertools.accumulate(step for _, step in steps)), workers, f"jobs at once in {arm}")
            equal([row for row in rows if float(row["handler_ms"]) < float(row["planned_ms"])], [], f"cut short in {arm}")


def empty_messages_are_counted_at_each_rate():
    arms = ("rabbitmq-levels", "harbinger-streams")
    with tempfile.TemporaryDirectory() as name:
        uri = harness.AMQP.removesuffix("%2f")  # the default virtual host, as most people write it
        said = _lab("cost", "--uri", uri, "--out", name, "--arms", ",".join(arms), "--rates", "300", "--seconds", "1",
                    "--seeds", "1")
        assert "300 messages a second offered" in said, said
        for arm in arms:
            folder = pathlib.Path(name) / "rate-300"
            run = json.loads((folder / "seed-1" / arm / "run.json").read_text(encoding="utf-8"))
            rows = _rows(folder, arm, 1)
            equal((run["completed"], run["repeated"], len(rows)), (300, 0, 300), arm)
            # Counted from when each was due, which is every 1/300 s, however long the broker kept its producer.
            equal(int(rows[-1]["submit_ns"]) - int(rows[0]["submit_ns"]), 996666000, f"{arm}: from the first to the last")


def _of_script(script, name):
    sys.path.insert(0, str(harness.ROOT / "scripts/lab"))
    return runpy.run_path(str(harness.ROOT / "scripts/lab" / script))[name]


def the_advised_rates_suit_both_phases():
    correction = _of_script("lab_prodflow.py", "correction")
    for steady, flash in ((0.65, 1.6), (0.65, 1.1), (0.8, 1.4), (0.3, 0.6)):
        factor = correction({"steady": steady, "flash": flash})
        assert 0.55 < factor * steady < 0.75 and 1.2 < factor * flash < 1.5, f"{factor} for {steady} and {flash}"
    equal(correction({"steady": 0.8, "flash": 1.1}), None, "one too high, one too low")


def a_longer_flow_has_longer_for_its_backlog():
    prodflow = _of_script("lab_prodflow.py", "Prodflow")
    for seconds, drain in ((1, 180), (300, 180), (1800, 1080)):
        equal(prodflow(types.SimpleNamespace(uri=harness.AMQP, seconds=seconds)).words(SEED), {"drain": drain}, f"{seconds} s")


def a_sample_of_many_messages_has_all_producers_and_levels():
    stride = _of_script("lab-cost", "stride")
    for count in (300, 60000, 150000, 600000):
        equal(len({(i % 4, i % 3) for i in range(0, count, stride(count))}), 12, f"producers with their levels, of {count}")


def what_is_wrong_is_one_sentence():
    assert "'x' is not one of rabbitmq-fifo" in _lab("prodflow", "--arms", "x", code=2)
    assert "speak no TLS" in _lab("prodflow", "--uri", "amqps://rabbit.example", code=2)
    assert "there is no file 'none.hbt'" in _lab("replay", "none.hbt", code=2)
    with tempfile.TemporaryDirectory() as name:
        assert "no connection to 127.0.0.1:1" in _lab("prodflow", "--uri", "amqp://127.0.0.1:1", "--out", name, code=1)


def _refusal(folder):
    """The one line with which a short flow ends."""
    said = _lab("prodflow", "--uri", harness.AMQP, "--out", folder, "--arms", "rabbitmq-fifo", "--seeds", str(SEED), "--seconds", "1",
                code=1)
    equal(len(said.splitlines()), 1, f"lines of '{said}'")
    return said


def a_damaged_run_is_named():
    with tempfile.TemporaryDirectory() as name:
        path = pathlib.Path(name, "seed-1/redis-fifo/run.json")
        path.parent.mkdir(parents=True)
        for content in (b"", b'{"seed": 1', b"\xff", b"[]", b"{}"):
            path.write_bytes(content)
            assert f"{path} is damaged" in _refusal(name), content


def two_experiments_do_not_share_a_folder():
    with tempfile.TemporaryDirectory() as name:
        other = os.open(name, os.O_RDONLY)
        fcntl.flock(other, fcntl.LOCK_EX)
        assert f"another experiment is writing to {name}" in _refusal(name)
        os.close(other)


def what_rabbitmq_refuses_is_told_in_its_words():
    with tempfile.TemporaryDirectory() as name, harness.connect() as connection:
        connection.channel().queue_declare("lab.prodflow", exclusive=True)
        assert "RabbitMQ says: RESOURCE_LOCKED" in _refusal(name)


harness.main(globals())
