"""The puppet for Celery, with one process and late acks. ../puppet.py describes the commands and events.

Celery owns its channel, so this puppet knows only some commands. `consume QUEUE ARGUMENTS` takes the queue's arguments as JSON
without spaces, and starts the worker. From then on the running task reads the commands: ack, reject and move. Jobs are tasks of
the name `job`, and their id stands for the body.
"""
import json
import os

import celery
import kombu
from celery.worker.consumer import Consumer

# Celery replaces the standard streams of its processes.
COMMANDS, EVENTS = os.fdopen(os.dup(0), "rb", buffering=0), os.fdopen(os.dup(1), "w")
os.dup2(2, 1)
PROPERTIES = ("content_type", "delivery_mode", "priority", "correlation_id", "reply_to", "expiration", "message_id", "type",
              "user_id", "app_id")

app = celery.Celery()
app.conf.update(task_acks_late=True, task_ignore_result=True, worker_enable_remote_control=False,
                broker_transport_options={"confirm_publish": True})
# No task has an ETA, and this step would declare 28 queues at each start.
Consumer.Blueprint.default_steps.remove("celery.worker.consumer.delayed_delivery:DelayedDelivery")


def tell(event, **fields):
    print(json.dumps({"event": event, **fields}, default=str), file=EVENTS, flush=True)


def next_command():
    words = COMMANDS.readline().decode().split()
    if not words:
        os._exit(0)
    tell("answer", result=None)
    return words


@app.task(name="job", bind=True)
def job(self):
    request = self.request
    properties, headers = request.properties, request.properties["application_headers"]
    tell("job", body=request.id, exchange=request.delivery_info["exchange"], routing_key=request.delivery_info["routing_key"],
         redelivered=request.delivery_info["redelivered"], headers=headers,
         **{name: properties.get(name) for name in PROPERTIES})
    command, _, *words = next_command()
    if command == "reject":
        raise celery.exceptions.Reject(requeue="requeue" in words)
    if command == "move":
        with app.connection_for_write() as connection:
            channel = connection.default_channel
            channel.basic_publish(channel.Message("[[], {}, {}]", **properties), exchange="", routing_key=words[0])


def main():
    while True:
        command, *words = next_command()
        if command == "connect":
            app.conf.broker_url = words[0]
        elif command == "qos":
            app.conf.worker_prefetch_multiplier = int(words[0])
        elif command == "consume":
            queue = kombu.Queue(words[0], kombu.Exchange(words[0]), words[0], queue_arguments=json.loads(words[1]))
            app.conf.update(task_queues=[queue], task_default_queue=queue.name)
            name = os.environ.get("HARBINGER_WORKER_ONLY") or "celery"  # a short worker runs beside another one
            return app.worker_main(["--quiet", "worker", f"--hostname={name}@%h", "--concurrency=1", "--without-mingle",
                                    "--without-gossip"])


if __name__ == "__main__":
    main()
