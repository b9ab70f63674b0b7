"""The example producers and workers over gRPC, each producer with each worker, on the real server."""
import json
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal, wait_until  # noqa: E402
import rpc  # noqa: E402
import workers  # noqa: E402

EXAMPLES = harness.ROOT / "deploy/examples"
BUILT = harness.BUILD / "deploy/examples/c"
STUBS = str(pathlib.Path(rpc.pb.__file__).parent) if rpc.pb else ""
KINDS = {"C": lambda name: [str(BUILT / name)],
         "Python": lambda name: ["/usr/bin/python3", str(EXAMPLES / f"python/{name}.py")]}


def _start(kind, name, *arguments, **options):
    return subprocess.Popen([*KINDS[kind](name), *arguments], stdout=subprocess.PIPE, text=True,
                            env={**os.environ, "PYTHONPATH": STUBS}, **options)


def _status(address):
    done = subprocess.run([str(harness.BUILD / "src/cli/harbinger"), "--connect", address, "status", "--json"],
                          stdout=subprocess.PIPE, check=True)
    return json.loads(done.stdout)


def _work_is_done_and_failures_are_told(producer, worker):
    with rpc.Server(max_attempts=2) as server:
        sent = _start(producer, "grpc_producer", server.address, "sleep", '{"ms": 1.5}', '{"ms": 20}', "nonsense")
        ids, _ = sent.communicate(timeout=60)
        equal((sent.returncode, len(set(ids.split()))), (0, 3))
        process = _start(worker, "grpc_worker", server.address)
        wait_until(lambda: _status(server.address)["dead"] == 1 and _status(server.address)["totals"]["acked"] == 2, 60)
        status = _status(server.address)
        equal((status["waiting"], status["in_flight"], status["totals"]["nacked"], status["totals"]["learned"]), (0, 0, 2, 2))
        process.terminate()
        process.communicate(timeout=60)
        equal(process.returncode, 0)


def a_worker_in_c_with_each_producer():
    for producer in KINDS:
        _work_is_done_and_failures_are_told(producer, "C")


def a_worker_in_python_with_each_producer():
    for producer in KINDS:
        _work_is_done_and_failures_are_told(producer, "Python")


def _does_one_more(process, address):
    equal(_start("C", "grpc_producer", address, "sleep", '{"ms": 1}').wait(60), 0)
    wait_until(lambda: _status(address)["totals"]["acked"] == 1, 60)
    process.terminate()
    process.communicate(timeout=60)
    equal(process.returncode, 0)


def a_worker_waits_for_its_server():
    for worker in KINDS:
        address = workers.free_address()
        process = _start(worker, "grpc_worker", address, stderr=subprocess.PIPE)
        next(line for line in process.stderr if address in line)  # it says whom it waits for
        with rpc.Server(listen=address):
            _does_one_more(process, address)


def a_worker_outlives_a_restart_during_its_job():
    for worker in KINDS:
        address = workers.free_address()
        with rpc.Server(listen=address):
            process = _start(worker, "grpc_worker", address)
            equal(_start("C", "grpc_producer", address, "sleep", '{"ms": 700}').wait(60), 0)
            wait_until(lambda at=address: _status(at)["waiting"] == 0, 60)
        with rpc.Server(listen=address):
            _does_one_more(process, address)


if __name__ == "__main__":
    harness.main(globals())
