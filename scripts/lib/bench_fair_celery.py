"""The arm of `scripts/bench fair` with real Celery: its application, and the measurement.

One worker has eight processes, `-E`, and otherwise Celery's defaults, so it acks each task at its start. One tenant floods it
with long tasks. Another then sends a backlog of short ones. The measurement begins 1.5 s after the first of those has run.
"""
import os
import pathlib
import subprocess
import sys
import tempfile
import time

import celery

PROCESSES = 8
SECONDS = {"export": 1.5, "mail": 0.1}
LEDGER = "ledger"  # in the worker's folder; a line for each finished task

app = celery.Celery("bench_fair_celery")


def work(kind: str, tenant: str) -> None:
    began = time.monotonic()
    time.sleep(SECONDS[kind])
    with open(LEDGER, "a", encoding="ascii") as file:
        print(tenant, began, time.monotonic(), file=file)


for task_name in SECONDS:
    app.task(name=task_name)(work)


def runs_of(ledger: pathlib.Path, tenant: str) -> list[tuple[float, float]]:
    rows = [line.split() for line in ledger.read_text(encoding="ascii").split("\n")[:-1]]
    return [(float(began), float(ended)) for name, began, ended in rows if name == tenant]


def wait_for_runs(ledger: pathlib.Path, tenant: str, count: int, seconds: float) -> bool:
    deadline = time.monotonic() + seconds
    while len(runs_of(ledger, tenant)) < count and time.monotonic() < deadline:
        time.sleep(0.1)
    return len(runs_of(ledger, tenant)) >= count


def play(ledger: pathlib.Path, producer: celery.Celery, queue: str, seconds: float) -> dict[str, float]:
    def send(count: int, kind: str, tenant: str) -> None:
        for _ in range(count):
            producer.send_task(kind, [kind, tenant], queue=queue, headers={"tenant": tenant})

    send(PROCESSES, "export", "warm-up")
    send(5 * PROCESSES, "mail", "warm-up")
    if not wait_for_runs(ledger, "warm-up", 6 * PROCESSES, 60):
        raise RuntimeError("the Celery worker has not run the first tasks")
    send(round((seconds + 20) * PROCESSES / SECONDS["export"]), "export", "noisy")
    time.sleep(2 * SECONDS["export"])
    send(round((seconds + 3) * PROCESSES / SECONDS["mail"]), "mail", "quiet")
    wait_for_runs(ledger, "quiet", 1, 10)  # the exports that the worker has already must end first
    time.sleep(SECONDS["export"])
    start = time.monotonic()
    time.sleep(seconds + SECONDS["export"])  # a task is in the ledger once it has ended
    return {f"{tenant}_processes": round(sum(max(min(ended, start + seconds) - max(began, start), 0)
                                             for began, ended in runs_of(ledger, tenant)) / seconds, 2)
            for tenant in ("noisy", "quiet")}


def measure(rabbitmq: str, proxy: str, queue: str, seconds: float) -> dict[str, float]:
    """Returns how many processes each tenant had on average. The first two arguments are URIs."""
    with tempfile.TemporaryDirectory() as folder, celery.Celery(broker=rabbitmq, set_as_current=False) as producer:
        ledger = pathlib.Path(folder, LEDGER)
        ledger.touch()
        with subprocess.Popen([sys.executable, "-m", "celery", "-A", "bench_fair_celery", "-b", proxy, "--quiet", "worker", "-E",
                               "-c", str(PROCESSES), "-Q", queue], cwd=folder, stdin=subprocess.DEVNULL, stdout=sys.stderr,
                              env={**os.environ, "PYTHONPATH": str(pathlib.Path(__file__).resolve().parent)}) as worker:
            try:
                return play(ledger, producer, queue, seconds)
            finally:
                worker.terminate()
