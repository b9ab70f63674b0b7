"""The queues, workers and wiretap of one run of a scenario. The scene plays the producer, and usually the daemon too."""
import contextlib
import json
import ssl
import subprocess
import sys
import tempfile
import uuid

import harness
import pika
import way_back
from harness import equal
from puppet import LIMIT, Puppet
from wiretap import Wiretap

PASSWORD = "never-in-a-warning"
QUORUM = {"x-queue-type": "quorum"}


def wait_until(condition, what):
    return harness.wait_until(condition, LIMIT, what)


class Scene(contextlib.ExitStack):
    """In the control, `is_packaged` is false: workers run without the package, and every job goes to the intake."""

    def __init__(self, driver, is_packaged):
        super().__init__()
        self.driver, self.is_packaged = driver, is_packaged
        self.name = f"scene-{uuid.uuid4().hex[:8]}"
        self.intake, self.work, self.other, self.reports = (f"{self.name}.{end}" for end in ("in", "work", "other", "reports"))
        self.channel = self.enter_context(harness.connect()).channel()
        self.channel.confirm_delivery()
        self.wire = self.enter_context(contextlib.closing(Wiretap(harness.amqp_port())))
        self.address = [f"amqp://guest:guest@127.0.0.1:{self.wire.port}/%2f"]
        self.back = None  # the work queue's dead-letter exchange
        self.workers, self.batches, self.statuses = [], [], []
        self.warns_of = []  # a name for each warning that the package must give; None allows any

    # --- setting up ---

    def declare(self, queue, arguments=None):
        self.channel.queue_declare(queue, durable=True, arguments=arguments)
        self.callback(self.channel.queue_delete, queue)

    def declare_reports(self):
        self.declare(self.reports)
        self.channel.exchange_declare(self.reports, "fanout", durable=True)
        self.callback(self.channel.exchange_delete, self.reports)
        self.channel.queue_bind(self.reports, self.reports)

    def declare_all(self, arguments=None):
        self.declare(self.intake, arguments)
        self.declare(self.work, arguments)
        self.declare_reports()

    def declare_way_back(self, is_quorum=False, retries=False, delivery_limit=None):
        """The intake's dead jobs go to `other`, and with `retries` from there to the intake again."""
        loop = {"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": self.intake}
        limit = {"x-delivery-limit": delivery_limit} if delivery_limit else {}
        self.declare(self.intake, QUORUM if is_quorum else None)
        self.declare(self.other, loop if retries else None)
        self.declare_reports()
        self.back = self.enter_context(way_back.declared(self.channel, self.intake, self.work, self.other,
                                                         {**way_back.QUORUM, **limit} if is_quorum else None))

    def use_own_user(self, **permissions):
        harness.ctl("add_user", self.name, PASSWORD)
        self.callback(harness.ctl, "delete_user", self.name)
        self.permit(**permissions)
        self.address = [self.address[0].replace("guest:guest", f"{self.name}:{PASSWORD}")]

    def limit_connections(self, count):
        """Of the user from use_own_user(). -1 lifts the limit."""
        harness.evaluate(f"""ok = rabbit_auth_backend_internal:set_user_limits(<<"{self.name}">>,
            #{{<<"max-connections">> => {count}}}, <<"test">>).""")

    def permit(self, read=".*", write=".*"):
        harness.ctl("set_permissions", "-p", "/", self.name, f"^({self.intake}|amq.direct)$", write, read)

    def use_tls(self):
        """One self-signed certificate serves both sides, and the server insists on the client's."""
        identity = f"{self.enter_context(tempfile.TemporaryDirectory())}/identity"
        certificate, key = f"{identity}.pem", f"{identity}.key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
                        "/CN=puppet", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate],
                       capture_output=True, check=True)
        subprocess.run(["openssl", "pkcs12", "-export", "-in", certificate, "-inkey", key, "-passout", "pass:puppet",
                        "-out", f"{identity}.p12"], check=True)
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=certificate)
        context.load_cert_chain(certificate, key)
        context.verify_mode = ssl.CERT_REQUIRED
        self.wire = self.enter_context(contextlib.closing(Wiretap(harness.amqp_port(), context)))
        self.address = [f"amqps://guest:guest@127.0.0.1:{self.wire.port}/%2f", identity]

    def start_daemon(self):
        """The control has none."""
        if not self.is_packaged:
            return None
        parked = f"{self.name}.parked"
        self.callback(harness.delete_queues, self.work, self.reports, parked, exchanges=[self.reports])
        entry = {"name": self.intake, "work": {"queue": self.work, "routing_key": "original"}, "parked": {"queue": parked},
                 "reports": {"queue": self.reports}}
        return self.enter_context(harness.Daemon({"reports.exchange": self.reports}, queue=entry))

    # --- workers ---

    def connect(self, **settings):
        """Starts a worker with an open channel."""
        settings = {"queues": f"{self.intake}={self.work}", "reports": self.reports, **settings}
        worker = self.enter_context(Puppet(self.driver.packaged if self.is_packaged else self.driver.plain, **settings))
        self.workers.append(worker)
        worker.connect(*self.address)
        return worker

    def start(self, *flags, qos=3, twins=1, **settings):
        """Starts a worker of the intake, whose consumer tag is in `tag`, and waits until the work queue has `twins`."""
        worker = self.connect(**settings)
        worker.do("qos", qos)
        worker.tag = worker.do("consume", self.intake, *flags)
        if twins:
            self.wait_twins(twins)
        return worker

    def reconnect(self, worker, number=1):
        """Waits until the worker is back from the loss of its connection. If its library does not recover, the worker does."""
        worker.wait_event("recovered" if self.driver.recovers else "disconnected", number)
        if not self.driver.recovers:
            worker.connect(*self.address)
            worker.do("qos", 1)
            worker.tag = worker.do("consume", self.intake)

    def close_connections(self):
        harness.evaluate(f"""[catch rabbit_networking:close_connection(P, "maintenance")
            || P <- rabbit_networking:local_connections(), Port <- {self.wire.ports_at_broker()},
               (catch rabbit_networking:connection_info(P, [peer_port])) =:= [{{peer_port, Port}}]], ok.""")

    # --- jobs and reports ---

    def send(self, *bodies, queue=None, **properties):
        for body in bodies:
            self.channel.basic_publish("", queue or self.intake, body, pika.BasicProperties(**properties))

    def forward_by_exchange(self, body, headers, **properties):
        """Publishes a job through the daemon's exchange, to which no producer may write."""
        self.channel.basic_publish(way_back.route_to(self.channel, self.work), self.intake, body,
                                   pika.BasicProperties(headers={"x-harbinger-id": body, **headers}, **properties))

    def forward(self, *bodies, headers=None, **properties):
        """Publishes jobs as the daemon does through the default exchange. A job's id is its body."""
        for body in bodies:
            self.send(body, queue=self.work if self.is_packaged else self.intake,
                      headers={"x-harbinger-id": body, **(headers or {})}, **properties)

    def send_dead(self, *bodies):
        """These jobs have died without the worker, for example by expiring. Returns when RabbitMQ has sent them on."""
        if not self.is_packaged:
            self.send(*bodies, queue=self.other)
            return
        wanted = self.count_sent_back() + len(bodies)
        for body in bodies:
            headers = {"x-harbinger-id": body, "x-death": [{"queue": self.work, "reason": "expired", "count": 1}]}
            self.channel.basic_publish(self.back, self.intake, body, pika.BasicProperties(headers=headers))
        wait_until(lambda: self.count_sent_back() >= wanted, "the delivery of the dead jobs")

    def count_sent_back(self):
        return sum(frame.method.NAME == "Basic.Deliver" and frame.method.exchange == self.back for frame in self.wire.received)

    def expect_dead(self, *bodies):
        """Takes exactly these jobs from the application's dead-letter queue."""
        wait_until(lambda: harness.ready_count(self.channel, self.other) >= len(bodies), f"the dead letters {bodies}")
        equal(sorted(body.decode() for _, _, body in harness.get_all(self.channel, self.other)), sorted(bodies), "dead letters")

    def read_reports(self):
        for _, properties, body in harness.get_all(self.channel, self.reports):
            status = (properties.headers or {}).get("x-harbinger-worker")
            if status:
                equal((body, properties.expiration), (b"[]", "5000"), "the body and the expiration of a status")
                self.statuses.append(json.loads(status))
            else:
                self.batches.append(json.loads(body))

    def wait_status(self, *queues):
        """Waits until the latest status has these queues, each as (name, slots, busy, ids), and returns it."""
        def is_latest():
            self.read_reports()
            return self.statuses and sorted(queues) == sorted(
                (each["queue"], each["slots"], each["busy"], [job["id"] for job in each["running"]])
                for each in self.statuses[-1]["queues"])
        wait_until(is_latest, lambda: f"a status with {queues}, not {self.statuses[-1:]}")
        return self.statuses[-1]

    def wait_rest(self):
        """Waits until the only worker has said that it rests, and has no connection but the application's."""
        def rests():
            self.read_reports()
            return self.statuses and self.statuses[-1].get("rests") is True
        if self.is_packaged:
            wait_until(rests, lambda: f"a status that rests, not {self.statuses[-1:]}")
            equal([each["busy"] for each in self.statuses[-1]["queues"]], [0], "the jobs of a resting worker")
        self.wait_one_connection()

    def wait_one_connection(self):
        wait_until(lambda: self.wire.count_open() == 1, lambda: f"one connection, not {self.wire.count_open()}")

    def wait_reports(self, last):
        """Waits for the report with this id, and returns all so far."""
        def all_reports():
            self.read_reports()
            return [report for batch in self.batches for report in (batch if isinstance(batch, list) else [batch])]
        wait_until(lambda: any(report["id"] == last for report in all_reports()), lambda: f"{last} among {self.batches}")
        return all_reports()

    def run_one(self, worker, body):
        """A job takes the whole way: through the work queue to the handler, and back as a report."""
        self.forward(body)
        worker.finish(body)
        return self.wait_reports(body) if self.is_packaged else None

    # --- what RabbitMQ has ---

    def consumers(self, queue):
        return self.channel.queue_declare(queue, passive=True).method.consumer_count

    def wait_twins(self, count):
        if self.is_packaged:
            wait_until(lambda: self.consumers(self.work) == count, f"{count} consumers of the work queue")

    def wait_probes(self, count):
        if self.is_packaged:
            wait_until(lambda: len(self.wire.probes()) >= count, f"{count} probes")

    def wait_ready(self, count):
        """Waits until the intake and the work queue together have this many ready jobs."""
        def ready():
            return sum(harness.ready_count(self.channel, queue) for queue in (self.intake, self.work))
        wait_until(lambda: ready() == count, lambda: f"{count} ready jobs, not {ready()}")

    def wait_settled(self):
        """Waits until both queues are empty. A handler that acks by itself may do so in another thread, after its event."""
        wait_until(lambda: harness.message_count(self.intake) == harness.message_count(self.work) == 0, "empty queues")

    def expect_jobs(self, worker, bodies):
        """The handler has got exactly these jobs, even after what RabbitMQ has sent so far has arrived."""
        worker.wait_event("job", len(bodies))
        worker.do("sync")
        worker.do("sync")
        equal(worker.bodies(), list(bodies), "the jobs that the handler has got")

    def expect_left(self, worker, bodies):
        """Ends the worker. Exactly these jobs remain unsettled."""
        worker.do("sync")
        equal(worker.end(), 0, "the exit code")
        self.wait_twins(0)
        wait_until(lambda: self.consumers(self.intake) == 0, "the end of the intake's consumer")
        self.wait_ready(len(bodies))
        left = [body.decode() for queue in (self.intake, self.work) for _, _, body in harness.get_all(self.channel, queue)]
        equal(sorted(left), sorted(bodies), "the unsettled jobs")

    # --- what holds in every scenario ---

    def warnings(self, worker):
        """Includes what the package causes its library to log."""
        return [line for line in worker.stderr
                if self.work in line or self.reports in line or (self.name in line and "harbinger" in line.lower())]

    def wait_warning(self, worker, name):
        if self.is_packaged:
            self.warns_of.append(name)
            worker.wait(lambda: any(name in line and "harbinger" in line.lower() for line in worker.stderr),
                        f"a warning that names {name}")

    def check_end(self):
        for worker in self.workers:
            if worker.process.returncode is None:
                worker.do("sync")
                equal(worker.end(), 0, "the exit code")
            assert not any(PASSWORD in line for line in worker.stderr), "the password is on stderr"
            warnings = self.warnings(worker)
            assert len(set(warnings)) == len(warnings), f"a warning is repeated: {warnings}"
            if self.warns_of is not None:
                equal(len(warnings), len(self.warns_of), f"the number of the warnings {warnings}")
        changes = [frame for frame in self.wire.sent
                   if frame.method.NAME.startswith(("Queue.", "Exchange.")) and not getattr(frame.method, "passive", False)]
        equal(changes, [], "declarations")
        equal([frame for frame in self.wire.received
               if frame.method.NAME == "Connection.Close" and frame.method.reply_code == pika.spec.CHANNEL_ERROR], [],
              "misuses of a channel")
        consuming = {frame.connection for frame in self.wire.subscriptions(self.intake)}
        equal([frame for frame in self.wire.frames("Basic.Publish")
               if frame.method.exchange == self.reports and frame.connection in consuming], [], "reports beside the consumer")

    def play(self, scenario):
        with self:
            try:
                scenario(self)
                self.check_end()
            except AssertionError as error:
                for worker in self.workers:
                    print("# the worker's stderr:", *worker.stderr[-40:], sep="\n", file=sys.stderr)
                error.args = (f"{'with the package' if self.is_packaged else 'in the control'}: {error}",)
                raise
