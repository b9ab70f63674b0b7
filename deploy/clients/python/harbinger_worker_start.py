"""The entry point of harbinger_worker.start. It lies outside the package, which a process without the variable must not load."""
import os


def start() -> None:
    if os.environ.get("HARBINGER_WORKER_QUEUES"):
        from harbinger_worker import _libraries
        _libraries.start()
