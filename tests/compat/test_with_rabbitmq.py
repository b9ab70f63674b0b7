"""The names and formats that only show with RabbitMQ: AMQP headers, parked messages, and a connected daemon's output."""
import pathlib
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import harness  # noqa: E402
import online  # noqa: E402
import product  # noqa: E402
import tour  # noqa: E402
from release import V0_1, assert_kept, assert_same  # noqa: E402


def _assert_metrics_and_status(backend):
    """A connected daemon also has all that it has alone."""
    names = online.names_after_a_job(backend, "sept")
    for name, present in ("metrics.txt", names.metrics), ("status.txt", names.status):
        assert_kept(V0_1.lines(name, f"{backend} alone ") | V0_1.lines(name, f"{backend} connected "), present)


def metrics_and_status_members_exist_with_backend_rabbitmq():
    _assert_metrics_and_status("rabbitmq")


def metrics_and_status_members_exist_with_backend_harbinger():
    _assert_metrics_and_status("harbinger")


def a_daemon_with_backend_rabbitmq_shows_the_released_names():
    tour.assert_connected_daemon_keeps_its_names("rabbitmq")


def a_daemon_with_backend_harbinger_shows_the_released_names():
    tour.assert_connected_daemon_keeps_its_names("harbinger")


def a_daemon_with_a_list_of_queues_shows_the_released_names():
    tour.assert_connected_daemon_keeps_its_names("list")


def a_busy_daemon_with_backend_rabbitmq_shows_the_released_names():
    tour.assert_busy_daemon_keeps_its_names("busy-rabbitmq")


def a_busy_daemon_with_backend_harbinger_shows_the_released_names():
    tour.assert_busy_daemon_keeps_its_names("busy-harbinger")


def a_busy_daemon_with_a_list_of_queues_shows_the_released_names():
    tour.assert_busy_daemon_keeps_its_names("busy-list")


def a_daemon_that_has_chosen_a_field_shows_the_released_names():
    tour.assert_daemon_with_a_field_keeps_its_names()


def a_sidecar_with_a_listed_worker_shows_the_names_of_0_5_and_0_6():
    tour.assert_daemon_keeps_the_names_of_0_5_and_0_6("sidecar")


def a_proxy_shows_the_names_of_0_5_and_0_6():
    tour.assert_daemon_keeps_the_names_of_0_5_and_0_6("proxy")


def metric_labels_keep_their_values():
    assert_kept(V0_1.lines("label-values.txt"), online.names("label_values"))


def log_events_keep_their_fields():
    """Which events an ordinary run logs may change. test_names.py checks that all of them still exist."""
    present = online.names("log_fields")
    logged = {line.rpartition(" ")[0] for line in present}
    assert_kept({f"{backend} {event}" for backend in ("rabbitmq", "harbinger") for event in ("starting", "ready", "stopped")},
                logged)
    assert_kept({line for line in V0_1.lines("log-fields.txt") if line.rpartition(" ")[0] in logged}, present)


def workers_get_the_same_headers():
    assert_kept(V0_1.lines("worker-headers.txt"), online.names("headers"))


def check_prints_the_same_json_members():
    assert_kept(V0_1.lines("json-check.txt"), online.json_of_check())


def parked_messages_are_listed_and_shown():
    for sample in "failed", "refused":
        assert_same(V0_1.document(f"{sample}.listed.json"), online.listed(V0_1.document(f"{sample}.parked.json")))


def parked_messages_are_redriven_as_before():
    for sample in "failed", "refused":
        harness.equal(online.redriven(V0_1.document(f"{sample}.parked.json")), V0_1.document(f"{sample}.redriven.json"),
                      f"the {sample} job")


def _assert_parked_alike(sample, present):
    """The id, the prediction and the wording of the reason may differ."""
    released = V0_1.document(f"{sample}.parked.json")
    headers = released["properties"]["headers"]
    assert_kept(online.typed_headers(headers), online.typed_headers(present["properties"]["headers"]))
    for name in "x-harbinger-id", "x-harbinger-level", "x-harbinger-reason", "x-harbinger-parked-reason":
        headers.pop(name, None)
    assert_same(released, present)


def a_failed_job_is_parked_in_the_same_format():
    _assert_parked_alike("failed", online.park_a_failed_job())


def a_refused_job_is_parked_in_the_same_format():
    _assert_parked_alike("refused", online.park_a_refused_job())


def finished_lab_runs_are_not_repeated():
    with tempfile.TemporaryDirectory() as folder:
        results = shutil.copytree(V0_1.folder / "lab/measured", pathlib.Path(folder, "results"))
        private_node = {"HARBINGER_TEST_AMQP": harness.AMQP, "HARBINGER_TEST_NODE_DIR": harness.NODE_DIR}
        summary = product.harbinger("lab", "prodflow", "--uri", harness.AMQP, "--out", results, "--seeds", "11,22", "--arms",
                                    "harbinger-fifo,harbinger-sept", "--seconds", "2", "--rate-scale", "0.3", "--workers", "2",
                                    env=private_node)
        assert "harbinger-sept" in summary, summary
        runs = [path.relative_to(results) for path in results.glob("seed-*/*/run.json")]
        harness.equal(len(runs), 4, "finished runs")
        for run in runs:
            harness.equal((results / run).read_bytes(), (V0_1.folder / "lab/measured" / run).read_bytes(), str(run))


harness.main(globals())
