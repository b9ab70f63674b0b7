"""Files that the releases wrote are still read, with the same result. Needs no RabbitMQ."""
import pathlib
import re
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import harness  # noqa: E402
import product  # noqa: E402
from release import V0_1, V0_2, V0_3, V0_4, assert_same  # noqa: E402


def _complaints(daemon):
    return re.findall(r"level=(?:warning|error) event=snapshot.*", daemon.log())


def _read_snapshot(snapshot, config):
    """What two daemons know in turn. The second one reads what the first one saved at its stop."""
    found = {}
    with tempfile.TemporaryDirectory() as folder:
        path = shutil.copyfile(snapshot, pathlib.Path(folder, "snapshot"))
        for turn in "opened", "saved again":
            with product.offline_daemon({"snapshot.path": path}, config=config) as daemon:
                found[turn] = {"keys": product.harbinger_json("keys", "--sort", "key", "--http", product.address(daemon, "http")),
                               "why": product.http_json(daemon, "/why?key=shop/unseen"), "complaints": _complaints(daemon)}
    return found


def _assert_snapshot_0_1(name):
    known = {"keys": V0_1.document(f"{name}.keys.json"), "why": V0_1.document(f"{name}.why.json"), "complaints": []}
    assert_same({"opened": known, "saved again": known},
                _read_snapshot(V0_1.folder / f"{name}.snapshot", V0_1.folder / f"{name}.yaml"))


def _assert_snapshot_0_2(name):
    assert_same(V0_2.expected(f"snapshot {name}"),
                _read_snapshot(V0_2.folder / f"state/{name}.snapshot", V0_2.folder / f"{name}.yaml"))


def a_snapshot_of_policy_sept_is_loaded():
    _assert_snapshot_0_1("sept")
    _assert_snapshot_0_2("sept")


def a_snapshot_of_policy_paper_is_loaded():
    _assert_snapshot_0_1("paper")
    _assert_snapshot_0_2("paper")


def a_snapshot_of_chained_keys_is_loaded():
    _assert_snapshot_0_2("chain")


def a_snapshot_of_a_daemon_with_tenants_is_loaded():
    assert_same(V0_3.expected("snapshot"), _read_snapshot(V0_3.folder / "state/fair.snapshot", V0_3.folder / "fair.yaml"))


def a_snapshot_of_version_2_is_loaded_with_its_field():
    frozen = harness.ROOT / "tests/compat/snapshot-2"
    for found in _read_snapshot(frozen / "fields.snapshot", None).values():
        kind = next(key for key in found["keys"] if key["key"] == "-/export")
        harness.equal((kind["samples"], kind["field"]["name"], found["complaints"]), (200, "json:1.customer", []))


def the_snapshot_of_0_4_is_loaded_with_its_field():
    for found in _read_snapshot(V0_4.folder / "state/fields.snapshot", V0_4.folder / "fields.yaml").values():
        assert_same(V0_4.expected("snapshot"), {"samples": {key["key"]: key["samples"] for key in found["keys"]},
                                                "fields": product.fields_by_key(found["keys"]),
                                                "complaints": found["complaints"]})


def a_list_of_queues_finds_its_snapshot_in_the_state_directory():
    """Under systemd, the daemon derives the name of each queue's snapshot."""
    with tempfile.TemporaryDirectory() as folder:
        shutil.copy(V0_2.folder / "state/predictor.%2F.orders.snapshot", folder)
        with product.offline_daemon({**product.listeners("harbinger"), "snapshot.path": "auto"},
                                    config=V0_2.folder / "queues.yaml", env={"STATE_DIRECTORY": folder}) as daemon:
            statuses = {name: product.http_json(daemon, f"/status?queue={name}") for name in ("orders", "invoices", "thumbnails")}
            keys = product.harbinger_json("keys", "--queue", "orders", "--http", product.address(daemon, "http"))
    assert_same(V0_2.expected("list of queues with its snapshot"),
                {"samples": {key["key"]: key["samples"] for key in keys},
                 "modes": {name: status["mode"] for name, status in statuses.items()},
                 "backends": {name: status["backend"] for name, status in statuses.items()}})


def a_snapshot_is_loaded_with_the_chain():
    """Its keys become the first two links, also if key.size is turned on together with the chain."""
    released = {key["key"]: key["samples"] for key in V0_1.document("sept.keys.json")}
    for settings in ({"key.chain": "true"}, {"key.chain": "true", "key.size": "body"}):
        with tempfile.TemporaryDirectory() as folder:
            path = shutil.copyfile(V0_1.folder / "sept.snapshot", pathlib.Path(folder, "snapshot"))
            for _ in range(2):
                with product.offline_daemon({**settings, "snapshot.path": path}, config=V0_1.folder / "sept.yaml") as daemon:
                    harness.equal(product.samples_by_key(daemon), released, "samples by key")
                    why = product.http_json(daemon, "/why?key=billing/export/s12")
                    harness.equal([link["samples"] for link in why["chain"]["links"]], [150, 50, 0], "samples by link")
                    harness.equal(_complaints(daemon), [], "complaints")


def a_snapshot_of_other_sources_is_refused_with_a_warning_despite_the_chain():
    with tempfile.TemporaryDirectory() as folder:
        path = shutil.copyfile(V0_1.folder / "sept.snapshot", pathlib.Path(folder, "snapshot"))
        settings = {"key.chain": "true", "key.size": "body", "key.label": "[type]", "snapshot.path": path}
        with product.offline_daemon(settings, config=V0_1.folder / "sept.yaml") as daemon:
            assert re.search(r"event=snapshot.load .*keys=0 .*key.label type; key.size body", daemon.log()), daemon.log()


def _replay(release, journal):
    path = release.folder / journal
    return product.harbinger_json("replay", path, "-c", release.folder / f"{path.stem}.yaml")


def a_journal_of_policy_sept_is_replayed():
    assert_same(V0_1.document("sept.replay.json"), _replay(V0_1, "sept.journal"))
    assert_same(V0_2.expected("journal sept"), _replay(V0_2, "state/sept.journal"))


def a_journal_of_policy_paper_is_replayed():
    assert_same(V0_1.document("paper.replay.json"), _replay(V0_1, "paper.journal"))
    assert_same(V0_2.expected("journal paper"), _replay(V0_2, "state/paper.journal"))


def a_journal_of_chained_keys_is_replayed():
    assert_same(V0_2.expected("journal chain"), _replay(V0_2, "state/chain.journal"))


def a_journal_of_a_daemon_with_tenants_is_replayed():
    assert_same(V0_3.expected("journal"), _replay(V0_3, "state/fair.journal"))


def a_journal_of_a_daemon_with_fields_is_replayed():
    assert_same(V0_4.expected("journal"), _replay(V0_4, "state/fields.journal"))


def _read_trace(path):
    return {"info": product.harbinger_json("trace", "info", path),
            "first rows": product.harbinger("trace", "export", path).splitlines()[:6]}


def _assert_trace(name):
    assert_same(V0_1.document("trace.info.json"), product.harbinger_json("trace", "info", V0_1.folder / name))
    assert product.harbinger_json("simulate", V0_1.folder / name, "--workers", "2", "--threads", "1")["runs"]
    assert_same(V0_2.expected(name), _read_trace(V0_2.folder / name))


def a_trace_is_read():
    _assert_trace("trace.hbt")


def a_compressed_trace_is_read():
    _assert_trace("trace.hbt.gz")


def a_trace_with_tenants_is_read():
    trace = V0_3.folder / "tenants.hbt"
    simulated = product.harbinger("simulate", trace, "--workers", "4", "--threads", "1", "--json")
    assert_same(V0_3.expected("trace with tenants"), {**_read_trace(trace), "tenants are simulated": "acme" in simulated})


def a_trace_with_fields_is_read():
    assert_same(V0_4.expected("trace with fields"), _read_trace(V0_4.folder / "fields.hbt"))


def a_trace_with_fields_and_tenants_is_read():
    assert_same(V0_4.expected("trace with fields and tenants"), _read_trace(V0_4.folder / "fields-tenants.hbt"))


def an_exported_trace_is_read_without_its_marks():
    """The export marks a name as text if a spreadsheet would take it for a formula."""
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder, "trace.hbt")
        product.harbinger("trace", "convert", V0_4.folder / "marked.csv", "--out", path)
        trace = path.read_bytes()
    assert_same(V0_4.expected("trace, exported"), {"has the name": b"=total" in trace, "has its mark": b"'\t=total" in trace})


def a_recording_is_read():
    recording, = V0_2.folder.glob("recording-*")
    with tempfile.TemporaryDirectory() as folder:
        shutil.copy(recording, folder)
        assert_same(V0_2.expected("recording"), {
            "info": product.harbinger_json("trace", "info", folder),
            "by fields": product.harbinger_json("trace", "info", folder, "--key", "kind,header:tenant",
                                                "--size", "json:job.pages")})


def _assert_report(results, *words):
    harness.need("gnuplot")
    with tempfile.TemporaryDirectory() as folder:
        page = pathlib.Path(folder, "report.html")
        product.harbinger("lab", "report", results, "--out", page)
        text = page.read_text(encoding="utf-8")
    harness.equal([word for word in words if word not in text], [], "words missing from the report")


def simulated_lab_results_become_a_report():
    _assert_report(V0_1.folder / "lab/simulated", "simulated by 0.1.0", "predictive", "22.0", "<svg")
    _assert_report(V0_2.folder / "lab", "simulated by 0.2.0", "predictive", "<svg")


def measured_lab_results_become_a_report():
    _assert_report(V0_1.folder / "lab/measured", "production flow on RabbitMQ, measured", "<svg")


def measured_lab_runs_are_judged_as_before():
    with tempfile.TemporaryDirectory() as folder:
        verdict = product.harbinger_json("lab", "judge", V0_1.folder / "lab/measured.yaml", V0_1.folder / "lab/measured",
                                         "--out", folder)
    assert_same(V0_1.document("lab/measured.judge.json"), verdict)


harness.main(globals())
