"""harbinger lab simcheck gives both sides the same jobs and the same configuration. No assertion depends on measured times."""
import csv
import json
import pathlib
import runpy
import statistics
import subprocess
import sys
import tempfile

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[3] / folder) for folder in ("tests/lib", "scripts/lab")]
import harness  # noqa: E402
import study_recordings as recordings  # noqa: E402
from harness import equal  # noqa: E402

ARMS = "proxy-sept-window,proxy-sept-spill"


def _simcheck(*words, code=0):
    done = subprocess.run([harness.BUILD / "src/cli/harbinger", "lab", "simcheck", "--uri", harness.AMQP, *map(str, words)],
                          capture_output=True, text=True, check=False)
    equal(done.returncode, code, f"the exit code of {words} ({done.stderr})")
    assert "Traceback" not in done.stderr, done.stderr
    return done.stdout if code == 0 else done.stderr


def _mean_latency_ms(folder):
    with open(folder / "messages.tsv", newline="", encoding="utf-8") as file:
        return statistics.fmean((int(row["end_ns"]) - int(row["submit_ns"])) / 1e6
                                for row in csv.DictReader(file, delimiter="\t"))


def a_recording_deeper_than_the_window_runs_on_both_sides():
    with tempfile.TemporaryDirectory() as name:
        # After 200 jobs of history, 1,800 arrive ten times as fast as the workers finish them. The reports fill the window.
        jobs = [("report", 9, {}, 24) if i % 3 == 0 else ("mail", 9, {}, 1) for i in range(2000)]
        recording, out = recordings.write(pathlib.Path(name, "recording"), recordings.lines_of(jobs)), pathlib.Path(name, "out")
        words = recording, "--out", out, "--arms", ARMS, "--workers", 8, "--load", 10, "--seconds", 1, "--late-ms", 1e6
        _, window, spill = rows = json.loads(_simcheck(*words, "--json"))["arms"]
        for row in rows:
            equal((row["real"]["jobs"], row["simulated"]["jobs"]), (1800, 1800), row["arm"])
            change = _mean_latency_ms(out / "seed-1" / row["arm"]) / _mean_latency_ms(out / "seed-1/rabbitmq-fifo") - 1
            assert abs(row["gap_points"] - 100 * (row["simulated"]["change"] - change)) < 1e-6, row
        assert window["simulated"]["backlog"] > 3 * window["simulated"]["window"] == 750, rows
        assert spill["simulated"]["change"] < window["simulated"]["change"] - 0.1 < -0.2, rows
        assert spill["simulated"]["spilled"] > 0 == window["simulated"]["spilled"] == window["real"]["spilled"], rows
        real_run = json.loads((out / "seed-1/proxy-sept-spill/run.json").read_text(encoding="utf-8"))
        equal(spill["real"]["spilled"], real_run["harbinger"]["spill"]["published"])

        real_run["settings"]["backend"] = "harbinger"  # as releases up to 0.7.0 have stored it
        (out / "seed-1/proxy-sept-spill/run.json").write_text(json.dumps(real_run), encoding="utf-8")
        said = _simcheck(*words)
        assert "1,800 jobs" in said and "window of proxy-sept-window" not in said, said
        equal(json.loads(_simcheck(*words, "--json"))["arms"], rows, "the figures from the kept runs")
        assert "another --out" in _simcheck(*words, "--speed", 2, code=1)
        table = out / "seed-1/proxy-sept-spill/messages.tsv"
        table.write_bytes(b"".join(table.read_bytes().splitlines(keepends=True)[:-1]))
        assert "1,799 of 1,800 jobs" in _simcheck(*words, code=1)


def idle_time_counts_only_while_jobs_wait():
    idle_share = runpy.run_path(str(harness.ROOT / "scripts/lab/lab-simcheck"))["idle_share"]
    # The second job waits for 10 ns, and the worker is idle for the last 2 of them. The third job does not wait.
    rows = [dict(zip(("submit_ns", "first_start_ns", "end_ns"), times)) for times in ((0, 0, 8), (0, 10, 20), (90, 90, 99))]
    equal((idle_share(rows, 1), idle_share(rows, 2)), (0.2, 0))


def jobs_that_cannot_be_replayed_get_a_message_with_the_fix():
    with tempfile.TemporaryDirectory() as name:
        for jobs, expected in ([("a", 1, {}, 5)], "too few"), ([("a", 1, {}, 5)] * 9 + [("a", 1, {}, 4e6)], "raise --speed"):
            recording = recordings.write(pathlib.Path(name, "recording"), recordings.lines_of(jobs))
            said = _simcheck(recording, "--out", pathlib.Path(name, "out"), code=1)
            assert expected in said, said


harness.main(globals())
