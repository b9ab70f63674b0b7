"""main_job.py ROOT ENTER...: sends jobs through the daemon that is installed in ROOT. ENTER runs a command there.

It runs under with-rabbit. Each round publishes long jobs and then short ones, so plain RabbitMQ would deliver the long ones
first. Rounds repeat until the daemon has learned enough to reverse that. Every round must deliver each job exactly once.
"""
import os
import pathlib
import re
import shlex
import shutil
import socket
import subprocess
import sys
import time
import urllib.request
from typing import Any, Callable

import pika

URI = os.environ["HARBINGER_TEST_AMQP"]
QUEUE = "jobs"
N_LONG, N_SHORT = 4, 12
KINDS = ["report"] * N_LONG + ["mail"] * N_SHORT
SECONDS = {"report": 0.4, "mail": 0.002}
MAX_ROUNDS = 40
PATIENCE_S = 180


def wait_until(condition: Callable[[], Any], what: str) -> None:
    end = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < end, f"gave up waiting for {what}"
        time.sleep(0.1)


def free_ports() -> tuple[int, int]:
    with socket.create_server(("127.0.0.1", 0)) as first, socket.create_server(("127.0.0.1", 0)) as second:
        return first.getsockname()[1], second.getsockname()[1]


def get(port: int, path: str) -> str:
    """Returns "" if the daemon does not answer with 200."""
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", headers={"Accept": "text/html"})
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE_S) as response:
            return response.read().decode()
    except OSError:
        return ""


def connect(port: int = 0) -> pika.BlockingConnection:
    parameters = pika.URLParameters(f"{URI}?heartbeat=0&socket_timeout={PATIENCE_S}&stack_timeout={PATIENCE_S}")
    parameters.port = port or parameters.port
    return pika.BlockingConnection(parameters)


def ready_jobs(channel: Any) -> int:
    return channel.queue_declare(QUEUE, passive=True).method.message_count


def publish(channel: Any, kind: str, body: str) -> None:
    channel.basic_publish("", QUEUE, body, pika.BasicProperties(delivery_mode=2, headers={"job_type": kind}))


def run_round(channel: Any, worker: Any, number: int) -> list[str]:
    """Returns the kinds of the jobs in the order in which the worker got them."""
    deliveries = worker.consume(QUEUE, inactivity_timeout=PATIENCE_S)
    # The worker holds this job until the daemon has the whole round.
    publish(channel, "gate", "gate")
    gate, _, body = next(deliveries)
    assert body == b"gate", f"expected the round's first job, got {body!r}"
    sent = [f"{kind} {number}.{i}" for i, kind in enumerate(KINDS)]
    for kind, text in zip(KINDS, sent):
        publish(channel, kind, text)
    wait_until(lambda: ready_jobs(channel) == 0, "the daemon to take the jobs")
    worker.basic_ack(gate.delivery_tag)
    received: list[str] = []
    for _ in sent:
        method, properties, body = next(deliveries)
        assert method, f"these jobs did not arrive: {sorted(set(sent) - set(received))}"
        time.sleep(SECONDS[properties.headers["job_type"]])
        worker.basic_ack(method.delivery_tag)
        received.append(body.decode())
    assert sorted(received) == sorted(sent), f"sent {sent}, received {received}"
    return [text.split()[0] for text in received]


def overtaken(order: list[str]) -> int:
    """Counts the pairs of a long and a short job in which the short one went first."""
    return sum(order[:i].count("mail") for i, kind in enumerate(order) if kind == "report")


def serve_until_short_jobs_go_first(channel: Any, proxy_port: int) -> str:
    """Returns a summary. A long job whose budget is used up may go early, so three quarters of the pairs are enough."""
    with connect(proxy_port) as connection:
        worker = connection.channel()
        worker.basic_qos(prefetch_count=1)
        for number in range(1, MAX_ROUNDS + 1):
            order = run_round(channel, worker, number)
            if overtaken(order) >= 0.75 * N_LONG * N_SHORT:
                return (f"{number * (len(KINDS) + 1)} jobs, none lost or duplicated; in round {number} the short job went first "
                        f"in {overtaken(order)} of {N_LONG * N_SHORT} pairs")
    raise AssertionError(f"after {MAX_ROUNDS} rounds the order is still {order}")


def main(root: pathlib.Path, enter: list[str]) -> None:
    unit = (root / "usr/lib/systemd/system/harbingerd.service").read_text(encoding="utf-8")
    state = root / "var/lib/harbinger"
    state.mkdir()
    shutil.chown(state, "nobody")
    command = [*enter, "env", "STATE_DIRECTORY=/var/lib/harbinger", *shlex.split(re.findall(r"^ExecStart=(.*)", unit, re.M)[0])]

    refused = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S, check=False)
    assert refused.returncode == 2 and "/etc/harbinger/harbinger.yaml" in refused.stderr, f"without a configuration: {refused}"

    proxy_port, http_port = free_ports()
    config = root / "etc/harbinger/harbinger.yaml"
    config.write_text(f"backend: proxy\namqp:\n  uri: {URI}\nqueues:\n  - name: {QUEUE}\nintake:\n  ignore_rules: [policies]\n"
                      f"proxy:\n  listen: 127.0.0.1:{proxy_port}\nhttp:\n  listen: 127.0.0.1:{http_port}\n"
                      "log:\n  level: warning\n", encoding="utf-8")
    config.chmod(0o644)
    with connect() as connection:
        channel = connection.channel()
        channel.queue_declare(QUEUE, durable=True)
        channel.confirm_delivery()
        with subprocess.Popen(command) as daemon:
            try:
                wait_until(lambda: daemon.poll() is not None or get(http_port, "/readyz"), "/readyz")
                assert daemon.poll() is None, f"the daemon has ended with exit status {daemon.returncode}"
                summary = serve_until_short_jobs_go_first(channel, proxy_port)
                assert "<html" in get(http_port, "/"), "the web page is missing"
                keys = subprocess.check_output([*enter, "harbinger", "keys", "--http", f"127.0.0.1:{http_port}"], text=True)
                assert all(kind in keys for kind in SECONDS), f"harbinger keys prints: {keys}"
                daemon.terminate()
                assert daemon.wait(PATIENCE_S) == 0, f"the daemon has stopped with exit status {daemon.returncode}"
            finally:
                daemon.kill()
        assert ready_jobs(channel) == 0, "finished jobs have returned to the queue"
    assert (state / f"predictor.%2F.{QUEUE}.snapshot").exists(), "the daemon has not saved what it learned"
    print(summary)


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]), sys.argv[2:])
