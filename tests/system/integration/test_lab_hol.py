"""harbinger lab hol on a real RabbitMQ: whom the one-time passwords overtake, and what is kept of it."""
import csv
import math
import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402

CLI = harness.BUILD / "src/cli/harbinger"
BACKLOG, LEARNED_BACKLOG, OTPS = 2000, 400, 50  # those of --quick


def _hol(*words, code=0, limit=200):
    done = subprocess.run([str(CLI), "lab", "hol", *words], text=True, check=False, timeout=limit, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE)
    equal(done.returncode, code, f"exit code of {words} ({done.stdout} {done.stderr})")
    return done.stderr if code else done.stdout


def _rows(path):
    with open(path, newline="", encoding="utf-8") as file:
        return list(csv.DictReader(file))


def _before(folder, arm):
    """How many bulk messages were served before each OTP."""
    return [int(row["bulk_before"]) for row in _rows(folder / f"otp_latencies_{arm}.csv")]


def otps_overtake_what_they_should():
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        said = _hol("--uri", harness.AMQP, "--quick", "--arms", "A,B,D-learned,D-equal", "--out", name)
        before = {arm: _before(folder, arm) for arm in ("A", "B", "D-learned", "D-equal")}
        for arm in ("A", "B", "D-equal"):
            equal(before[arm], [BACKLOG] * OTPS, f"bulk before each OTP in {arm}")
        assert max(before["D-learned"]) < LEARNED_BACKLOG, before["D-learned"]
        row, = _rows(folder / "run_metadata.csv")
        equal((row["backlog_A"], row["prefetch_B"], row["bulk_ms_D-learned"], row["x_max_priority"]), ("2000", "5000", "25.0", "10"))
        equal((folder / "summary.txt").read_text(encoding="utf-8"), said, "summary")
        assert "D-learned" in said and "backlog / drain" in said and "limit of learning" in said, said
        with harness.connect() as connection:
            queues = [("queue", name) for name in ("lab.hol", "lab.hol.intake")]
            queues += [("queue", f"harbinger.{role}.lab.hol.intake") for role in ("work", "reports", "parked")]
            exchanges = [("exchange", f"harbinger.{role}") for role in ("back.lab.hol.intake", "to.harbinger.work.lab.hol.intake")]
            # Through the last one would come the reports of a Harbinger that is in use.
            for kind, which in [*queues, *exchanges, ("exchange", "lab.hol.reports"), ("exchange", "harbinger.reports")]:
                try:
                    getattr(connection.channel(), f"{kind}_declare")(which, passive=True)
                    raise AssertionError(f"{kind} {which} was left behind")
                except harness.pika.exceptions.ChannelClosedByBroker:
                    pass


def priorities_let_them_overtake():
    """With 2 ms for each message the backlog lasts for seconds: a pause on the OTPs' way does not use it up."""
    with tempfile.TemporaryDirectory() as name:
        _hol("--uri", harness.AMQP, "--quick", "--arms", "C,D-static", "--service-ms", "2", "--out", name)
        for arm in ("C", "D-static"):
            before = _before(pathlib.Path(name), arm)
            equal(len(before), OTPS, f"OTPs of {arm}")
            assert max(before) < BACKLOG, (arm, before)


def sept_learns_it_as_well():
    with tempfile.TemporaryDirectory() as name:
        _hol("--uri", harness.AMQP, "--quick", "--arms", "D-learned", "--policy", "sept", "--out", name)
        before = _before(pathlib.Path(name), "D-learned")
        assert max(before) < LEARNED_BACKLOG, before


def the_proxy_lets_them_overtake_despite_a_large_prefetch():
    with tempfile.TemporaryDirectory() as name:
        folder, arms = pathlib.Path(name), ("D-proxy", "B-mixed", "C-mixed")
        said = _hol("--uri", harness.AMQP, "--quick", "--arms", ",".join(arms), "--out", name)
        equal(_before(folder, "B-mixed"), [LEARNED_BACKLOG] * 40, "bulk before each OTP in B-mixed")
        for arm in ("D-proxy", "C-mixed"):
            assert max(_before(folder, arm)) < LEARNED_BACKLOG, (arm, _before(folder, arm))
        row, = _rows(folder / "run_metadata.csv")
        equal([row[f"prefetch_{arm}"] for arm in arms], ["5000", "5000", "1"], "prefetch")
        for parameter in ("backlog", "otps", "bulk_ms", "otp_ms", "warmup", "gap_ms"):
            equal(len({row[f"{parameter}_{arm}"] for arm in arms}), 1, f"different values of {parameter}")
        equal((row["policy"], row["policy_D-proxy"]), ("paper", "sept"), "policies")
        for figure, control in (("p99", "C-mixed"), ("drain", "B-mixed")):
            ratio = float(row[f"{figure}_D-proxy"]) / float(row[f"{figure}_{control}"])
            assert math.isclose(float(row[f"{figure}_ratio_D-proxy"]), ratio, rel_tol=0.01, abs_tol=0.001), row
            assert f"times {control}'s (target" in said, said


def a_part_of_a_run_is_no_result():
    with tempfile.TemporaryDirectory() as name, harness.connect() as connection:
        words = ("--uri", harness.AMQP, "--quick", "--arms", "C", "--service-ms", "20", "--out", name)
        with subprocess.Popen([CLI, "lab", "hol", *words], text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as lab:
            assert any(" consumed" in line for line in lab.stdout), "no progress was told"
            connection.channel().queue_delete("lab.hol")
            said = lab.stdout.read()
        equal((lab.returncode, list(pathlib.Path(name).iterdir())), (1, []), f"exit code and files ({said})")
        assert "lab.hol was deleted" in said, said


def what_is_wrong_is_one_sentence():
    with tempfile.TemporaryDirectory() as name:
        assert "no connection to 127.0.0.1:1" in _hol("--uri", "amqp://127.0.0.1:1", "--out", name, code=1)
        assert "--uri: Unexpected URL scheme 'localhost'" in _hol("--uri", "localhost:5672", "--out", name, code=1)
    assert "'Z' is not one of A, B" in _hol("--arms", "A,Z", code=2)
    assert "unexpected argument 'x'" in _hol("x", code=2)
    assert "above 0 and at most 1000" in _hol("--service-ms", "0", code=2)


harness.main(globals())
