"""Files that the releases wrote are still read, with the same result. Needs no RabbitMQ."""
import contextlib
import pathlib
import re
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import harness  # noqa: E402
import product  # noqa: E402
from harness import equal  # noqa: E402
from release import FOLDER, assert_read_as_before, names  # noqa: E402


def _configuration(name):
    """0.2.0-sept was written with sept.yaml."""
    return FOLDER / "configurations" / f"{name.split('-')[1]}.yaml"


def _complaints(daemon):
    return re.findall(r"level=(?:warning|error) event=snapshot.*", daemon.log())


@contextlib.contextmanager
def _with_snapshot(name, options=None):
    """A configuration's text that names a copy of the snapshot."""
    with tempfile.TemporaryDirectory() as folder:
        copy = shutil.copyfile(FOLDER / f"snapshots/{name}.snapshot", pathlib.Path(folder, "snapshot"))
        yield (_configuration(name).read_text(encoding="utf-8") if options is None else options) + product.listing(snapshot=copy)


def _read_snapshot(name, options=None):
    """What two daemons know in turn. The second one reads what the first one saved at its stop."""
    found = []
    with _with_snapshot(name, options) as text:
        for _ in range(2):
            with product.offline_daemon(text=text) as daemon:
                keys = product.keys(daemon)
                found.append({"keys": keys, "why": product.http_json(daemon, "/why?key=shop/unseen"),
                              "samples": product.samples_by_key(keys), "fields": product.fields_by_key(keys),
                              "complaints": _complaints(daemon)})
    return found


def each_snapshot_is_loaded_and_saved_again():
    for file in names("snapshots", "0.*.snapshot"):
        name = file.removesuffix(".snapshot")
        for found in _read_snapshot(name):
            assert_read_as_before(f"snapshots/{name}", found)


def a_snapshot_of_version_2_is_loaded_with_its_field():
    for found in _read_snapshot("version-2", options=""):
        equal((found["samples"]["-/export"], found["fields"]["-/export"], found["complaints"]), (200, "json:1.customer", []))


def a_listed_queue_finds_its_snapshot_in_the_state_directory():
    """Under systemd, the daemon derives the name of each queue's snapshot."""
    with tempfile.TemporaryDirectory() as folder:
        shutil.copytree(FOLDER / "snapshots/0.2.0-list", folder, dirs_exist_ok=True)
        with product.offline_daemon({**product.PROXY, "snapshot.path": "auto"}, "queues: [{name: orders}]",
                                    env={"STATE_DIRECTORY": folder}) as daemon:
            assert_read_as_before("snapshots/0.2.0-list", product.samples_by_key(product.keys(daemon)))


def a_snapshot_is_loaded_with_the_chain():
    """Its keys become the first two links, also if key.size is turned on together with the chain."""
    with _with_snapshot("0.1.0-sept") as text, product.offline_daemon(text=text) as daemon:
        without_chain = product.samples_by_key(product.keys(daemon))
    for settings in ({"key.chain": "true"}, {"key.chain": "true", "key.size": "body"}):
        with _with_snapshot("0.1.0-sept") as text:
            for _ in range(2):
                with product.offline_daemon(settings, text) as daemon:
                    equal(product.samples_by_key(product.keys(daemon)), without_chain, "samples by key")
                    why = product.http_json(daemon, "/why?key=billing/export/s12")
                    equal([link["samples"] for link in why["chain"]["links"]], [150, 50, 0], "samples by link")
                    equal(_complaints(daemon), [], "complaints")


def a_snapshot_of_other_sources_is_refused_with_a_warning_despite_the_chain():
    settings = {"key.chain": "true", "key.size": "body", "key.label": "[type]"}
    with _with_snapshot("0.1.0-sept") as text, product.offline_daemon(settings, text) as daemon:
        assert re.search(r"event=snapshot.load .*keys=0 .*key.label type; key.size body", daemon.log()), daemon.log()


def each_journal_is_replayed():
    """These configurations list no queue, which only the daemon needs."""
    for file in names("journals", "*"):
        name = file.removesuffix(".journal")
        assert_read_as_before(f"journals/{name}",
                              product.harbinger_json("replay", FOLDER / "journals" / file, "-c", _configuration(name)))


def each_trace_is_read_exported_and_simulated():
    for name in names("traces", "0.*.hbt*"):
        trace = FOLDER / "traces" / name
        simulated = product.harbinger_json("simulate", trace, "--workers", "4", "--threads", "1")
        assert simulated["runs"], name
        assert_read_as_before(f"traces/{name}", {"info": product.harbinger_json("trace", "info", trace),
                                                 "first rows": product.harbinger("trace", "export", trace).splitlines()[:6],
                                                 "tenants are simulated": "acme" in str(simulated)})


def an_exported_trace_is_read_without_its_marks():
    """The export marks a name as text if a spreadsheet would take it for a formula."""
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder, "trace.hbt")
        product.harbinger("trace", "convert", FOLDER / "traces/0.4.0-marked.csv", "--out", path)
        trace = path.read_bytes()
    equal((b"=total" in trace, b"'\t=total" in trace), (True, False), "the name and its mark")


def each_recording_is_read():
    for name in names("recordings", "0.*"):
        folder = FOLDER / "recordings" / name
        assert_read_as_before(f"recordings/{name}", {
            "info": product.harbinger_json("trace", "info", folder),
            "by fields": product.harbinger_json("trace", "info", folder, "--key", "kind,header:tenant",
                                                "--size", "json:job.pages")})


def _assert_report(results, *words):
    harness.need("gnuplot")
    with tempfile.TemporaryDirectory() as folder:
        page = pathlib.Path(folder, "report.html")
        product.harbinger("lab", "report", FOLDER / "lab" / results, "--out", page)
        text = page.read_text(encoding="utf-8")
    equal([word for word in words if word not in text], [], "words missing from the report")


def simulated_lab_results_become_a_report():
    _assert_report("0.1.0-simulated", "simulated by 0.1.0", "predictive", "22.0", "<svg")
    _assert_report("0.2.0", "simulated by 0.2.0", "predictive", "<svg")


def measured_lab_results_become_a_report():
    _assert_report("0.1.0-measured", "production flow on RabbitMQ, measured", "<svg")


def measured_lab_runs_are_judged_as_before():
    with tempfile.TemporaryDirectory() as folder:
        assert_read_as_before("lab/0.1.0-measured", product.harbinger_json(
            "lab", "judge", FOLDER / "configurations/measured.yaml", FOLDER / "lab/0.1.0-measured", "--out", folder))


def the_jobs_of_a_measured_run_become_a_trace():
    jobs = FOLDER / "lab/0.1.0-measured/seed-11/harbinger-fifo/messages.tsv"
    with tempfile.TemporaryDirectory() as folder:
        product.harbinger("trace", "convert", "--format", "results", jobs, "--out", f"{folder}/trace.hbt")
        equal(product.harbinger_json("trace", "info", f"{folder}/trace.hbt")["jobs"], len(jobs.read_bytes().splitlines()) - 1)


harness.main(globals())
