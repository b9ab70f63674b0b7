"""Files that the release wrote are still read, with the same result. Needs no RabbitMQ."""
import json
import pathlib
import re
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import harness  # noqa: E402
import product  # noqa: E402
import release  # noqa: E402
from release import FOLDER, assert_same  # noqa: E402


def _assert_snapshot(policy):
    """The second start reads what the first one saved at its stop."""
    with tempfile.TemporaryDirectory() as folder:
        path = shutil.copyfile(FOLDER / f"{policy}.snapshot", pathlib.Path(folder, "snapshot"))
        for _ in range(2):
            with product.offline_daemon({"snapshot.path": path}, config=FOLDER / f"{policy}.yaml") as daemon:
                keys = product.harbinger_json("keys", "--sort", "key", "--http", product.address(daemon, "http"))
                assert_same(release.document(f"{policy}.keys.json"), keys)
                assert_same(release.document(f"{policy}.why.json"), json.loads(daemon.http("/why?key=shop/unseen")[1]))
                harness.equal(re.findall(r"level=(?:warning|error) event=snapshot.*", daemon.log()), [], "complaints")


def a_snapshot_of_policy_sept_is_loaded():
    _assert_snapshot("sept")


def a_snapshot_of_policy_paper_is_loaded():
    _assert_snapshot("paper")


def a_snapshot_is_loaded_with_the_chain():
    """Its keys become the first two links, also if key.size is turned on together with the chain."""
    released = {key["key"]: key["samples"] for key in release.document("sept.keys.json")}
    for settings in ({"key.chain": "true"}, {"key.chain": "true", "key.size": "body"}):
        with tempfile.TemporaryDirectory() as folder:
            path = shutil.copyfile(FOLDER / "sept.snapshot", pathlib.Path(folder, "snapshot"))
            for _ in range(2):
                with product.offline_daemon({**settings, "snapshot.path": path}, config=FOLDER / "sept.yaml") as daemon:
                    keys = json.loads(daemon.http("/keys")[1])["keys"]
                    harness.equal({key["key"]: key["samples"] for key in keys}, released, "samples by key")
                    why = json.loads(daemon.http("/why?key=billing/export/s12")[1])
                    harness.equal([link["samples"] for link in why["chain"]["links"]], [150, 50, 0], "samples by link")
                    harness.equal(re.findall(r"level=(?:warning|error) event=snapshot.*", daemon.log()), [], "complaints")


def a_snapshot_of_other_sources_is_refused_with_a_warning_despite_the_chain():
    with tempfile.TemporaryDirectory() as folder:
        path = shutil.copyfile(FOLDER / "sept.snapshot", pathlib.Path(folder, "snapshot"))
        settings = {"key.chain": "true", "key.size": "body", "key.label": "[type]", "snapshot.path": path}
        with product.offline_daemon(settings, config=FOLDER / "sept.yaml") as daemon:
            assert re.search(r"event=snapshot.load .*keys=0 .*key.label type; key.size body", daemon.log()), daemon.log()


def _assert_journal(policy):
    assert_same(release.document(f"{policy}.replay.json"),
                product.harbinger_json("replay", FOLDER / f"{policy}.journal", "-c", FOLDER / f"{policy}.yaml"))


def a_journal_of_policy_sept_is_replayed():
    _assert_journal("sept")


def a_journal_of_policy_paper_is_replayed():
    _assert_journal("paper")


def _assert_trace(name):
    assert_same(release.document("trace.info.json"), product.harbinger_json("trace", "info", FOLDER / name))
    assert product.harbinger_json("simulate", FOLDER / name, "--workers", "2", "--threads", "1")["runs"]


def a_trace_is_read():
    _assert_trace("trace.hbt")


def a_compressed_trace_is_read():
    _assert_trace("trace.hbt.gz")


def _assert_report(name, *words):
    with tempfile.TemporaryDirectory() as folder:
        page = pathlib.Path(folder, "report.html")
        product.harbinger("lab", "report", FOLDER / "lab" / name, "--out", page)
        text = page.read_text(encoding="utf-8")
    harness.equal([word for word in words if word not in text], [], "words missing from the report")


def simulated_lab_results_become_a_report():
    _assert_report("simulated", "simulated by 0.1.0", "predictive", "22.0", "<svg")


def measured_lab_results_become_a_report():
    _assert_report("measured", "production flow on RabbitMQ, measured", "<svg")


def measured_lab_runs_are_judged_as_before():
    with tempfile.TemporaryDirectory() as folder:
        verdict = product.harbinger_json("lab", "judge", FOLDER / "lab/measured.yaml", FOLDER / "lab/measured", "--out", folder)
    assert_same(release.document("lab/measured.judge.json"), verdict)


harness.main(globals())
