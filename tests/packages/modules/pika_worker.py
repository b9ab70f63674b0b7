"""pika_worker.py URI QUEUE: a worker with the copied module harbinger_pika.py."""
import json
import sys

import harbinger_pika
import job

uri, queue = sys.argv[1:]
harbinger_pika.consume(uri, queue, lambda body: job.run(*json.loads(body)[0]))
