"""bench_backlog_worker.py URI QUEUE SLOTS DURATIONS: the pika workers beside the pass of `scripts/bench backlog`.

They use Harbinger's package. DURATIONS is a JSON object of each kind's milliseconds. Each job adds one byte to standard output.
"""
import json
import os
import sys
import threading
import time
from typing import Any

import harbinger_worker
import pika


def consume(uri: str, queue: str, durations_ms: dict[str, int]) -> None:
    def work(channel: Any, method: Any, properties: Any, _: bytes) -> None:
        time.sleep(durations_ms[properties.headers["job_type"]] / 1000)
        channel.basic_ack(method.delivery_tag)
        os.write(sys.stdout.fileno(), b".")

    channel = pika.BlockingConnection(pika.URLParameters(uri)).channel()
    channel.basic_qos(prefetch_count=1)
    channel.basic_consume(queue, work)
    channel.start_consuming()


def main(uri: str, queue: str, slots: str, durations: str) -> None:
    harbinger_worker.instrument()
    threads = [threading.Thread(target=consume, args=(uri, queue, json.loads(durations))) for _ in range(int(slots))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


if __name__ == "__main__":
    main(*sys.argv[1:])
