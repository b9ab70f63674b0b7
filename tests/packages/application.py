"""The producer and the workers of the upgrade test. They record what was published and what was delivered."""
import collections
import contextlib
import itertools
import json
import threading
import time

import pika

import harness
from installation import PATIENCE_S

QUEUE, EXCHANGE = "jobs", "shop"
# Harbinger copies the jobs of each route in another way. The second route is Celery's.
ROUTES = [("", QUEUE), (EXCHANGE, QUEUE), (EXCHANGE, "orders.new")]
N_VARIANTS = 2 * len(ROUTES)  # each route with and without a user_id
SECONDS = {"report": 0.1, "mail": 0.002}


def described(exchange, routing_key, properties):
    return {"exchange": exchange, "routing_key": routing_key,
            **{name: value for name, value in vars(properties).items() if value is not None}}


class Application(contextlib.ExitStack):
    """A job's body is its name. A job of the kind "gate" runs until `gate` is set, and one of the kind "poison" fails until
    `is_fixed` is set.

    With `reports`, workers report their durations.
    """

    def __init__(self, vhost, user, port, worker_queue, reports):
        super().__init__()
        self.user, self.worker_uri, self.worker_queue, self.reports = user, vhost.uri(user, port=port), worker_queue, reports
        self.channel = self.enter_context(harness.connect(vhost.uri(user))).channel()
        self.channel.confirm_delivery()
        self.published, self.runs, self.order = {}, collections.defaultdict(list), []
        self.gate, self.is_fixed, self.numbers = threading.Event(), False, itertools.count()
        self.workers, self.is_stopping = [], False
        self.callback(self.stop_workers)

    def declare(self, queue_type):
        self.channel.queue_declare(QUEUE, durable=True, arguments={"x-queue-type": queue_type})
        self.channel.exchange_declare(EXCHANGE, "direct", durable=True)
        for _, routing_key in ROUTES[1:]:
            self.channel.queue_bind(QUEUE, EXCHANGE, routing_key)

    def publish(self, kind, count, user_id=None):
        """Returns the jobs' names. Unless `user_id` says otherwise, every other job has one."""
        names = []
        for number in itertools.islice(self.numbers, count):
            name, route = f"{kind} {number}", ROUTES[number % len(ROUTES)]
            has_user = number % 2 == 0 if user_id is None else user_id
            properties = pika.BasicProperties(
                type=kind, app_id=self.user, user_id=self.user if has_user else None, delivery_mode=2, content_type="text/plain",
                message_id=name, correlation_id=f"c-{number}", reply_to="answers", timestamp=1700000000 + number,
                expiration="86400000" if number % 5 == 0 else None, headers={"number": number, "trace": {"hops": ["a", "b"]}})
            self.channel.basic_publish(*route, name, properties, mandatory=True)
            self.published[name] = described(*route, properties)
            names.append(name)
        return names

    def wait_started(self, names):
        def missing():
            return [name for name in names if name not in self.runs]
        harness.wait_until(lambda: not missing(), PATIENCE_S, lambda: f"{len(missing())} jobs, such as {missing()[:5]}")

    def occupy_workers(self):
        """Returns the names of the jobs that now run, one at each worker."""
        self.gate = threading.Event()
        names = self.publish("gate", len(self.workers), user_id=False)
        self.wait_started(names)
        return names

    def fail_once(self, names):
        """Takes these jobs, which must be the only ones that wait, and requeues them."""
        with harness.connect(self.worker_uri) as connection:
            channel = connection.channel()
            taken = [harness.wait_until(lambda: channel.basic_get(self.worker_queue)[0], what="a job") for _ in names]
            channel.basic_nack(taken[-1].delivery_tag, multiple=True)

    def start_worker(self):
        self.workers.append(threading.Thread(target=self._work, daemon=True))
        self.workers[-1].start()

    def stop_workers(self):
        self.is_stopping = True
        self.gate.set()
        while self.workers:
            self.workers.pop().join(60)
        self.is_stopping = False

    def _work(self):
        while not self.is_stopping:
            with contextlib.suppress(pika.exceptions.AMQPConnectionError), harness.connect(self.worker_uri) as connection:
                channel = connection.channel()
                channel.basic_qos(prefetch_count=1)
                channel.basic_consume(self.worker_queue, self._run)
                while not self.is_stopping:
                    connection.process_data_events(0.1)
            time.sleep(0.05)

    def _run(self, channel, method, properties, body):
        if properties.type == "poison" and not self.is_fixed:
            channel.basic_nack(method.delivery_tag)
            return
        gate = self.gate
        self.order.append(properties.type)
        self.runs[body.decode()].append(described(method.exchange, method.routing_key, properties))
        if properties.type == "gate":
            gate.wait()
        seconds = SECONDS.get(properties.type, 0.002)
        time.sleep(seconds)
        if self.reports:
            report = {"id": properties.headers["x-harbinger-id"], "outcome": "ok", "duration_ms": 1000 * seconds}
            channel.basic_publish("harbinger.reports", "", json.dumps(report))
        channel.basic_ack(method.delivery_tag)
