"""What a release has set up goes on working: the files of `harbinger init`, and the folder of an interrupted experiment."""
import pathlib
import re
import shutil
import sys
import tempfile

import pika

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import harness  # noqa: E402
import product  # noqa: E402
import topology  # noqa: E402
from harness import equal  # noqa: E402
from release import FOLDER, names  # noqa: E402


def _assert_file_of_init(name, backend):
    """The test replaces only the addresses and the snapshot's path. Each listed queue delivers a job, without a complaint."""
    text = (FOLDER / "init" / name).read_text(encoding="utf-8")
    queues = re.findall(r'- name: "(\w+)"', text)
    settings = {"management.uri": f"http://127.0.0.1:{harness.management_port()}",
                "proxy.listen": "127.0.0.1:0" if backend == "proxy" else None}
    own = [f"harbinger.{role}.{queue}" for role in ("work", "reports") for queue in queues]
    with topology.declared(topology.plain_queues(*queues)) as channel, product.daemon(settings, text) as daemon:
        port = product.proxy_port(daemon) if backend == "proxy" else harness.amqp_port()
        for queue in queues:
            with topology.worker(queue if backend == "proxy" else f"harbinger.work.{queue}", port=port) as take:
                channel.basic_publish("", queue, b"job", pika.BasicProperties(type="mail"))
                equal(take()["body"], "job", f"the job of {queue}")
            status = product.http_json(daemon, f"/status?queue={queue}")
            equal((status["backend"], status["mode"]), (backend, "shadow"), f"{name}, {queue}")
        equal(re.findall(r"level=(?:warning|error).*", daemon.log()), [], "complaints")
    harness.delete_queues(*own)


def the_files_of_init_for_the_sidecar_work_unchanged():
    for name in names("init", "*-sidecar.yaml"):
        _assert_file_of_init(name, "sidecar")


def the_files_of_init_for_the_proxy_work_unchanged():
    for name in names("init", "*-proxy.yaml"):
        _assert_file_of_init(name, "proxy")


def finished_lab_runs_are_not_repeated():
    stored = FOLDER / "lab/0.1.0-measured"
    with tempfile.TemporaryDirectory() as folder:
        results = shutil.copytree(stored, pathlib.Path(folder, "results"))
        private_node = {"HARBINGER_TEST_AMQP": harness.AMQP, "HARBINGER_TEST_NODE_DIR": harness.NODE_DIR}
        summary = product.harbinger("lab", "prodflow", "--uri", harness.AMQP, "--out", results, "--seeds", "11,22", "--arms",
                                    "harbinger-fifo,harbinger-sept", "--seconds", "2", "--rate-scale", "0.3", "--workers", "2",
                                    env=private_node)
        assert "harbinger-sept" in summary, summary
        runs = [path.relative_to(results) for path in results.glob("seed-*/*/run.json")]
        equal(len(runs), 4, "finished runs")
        for run in runs:
            equal((results / run).read_bytes(), (stored / run).read_bytes(), str(run))


harness.main(globals())
