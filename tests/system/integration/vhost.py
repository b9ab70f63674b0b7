"""A virtual host of its own for one test, with users, queues and the command line in it."""
import json
import pathlib
import subprocess
import sys
import tempfile
import uuid

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402

INTAKE, WORK, PARKED, REPORTS = harness.INTAKE, harness.WORK, harness.PARKED, harness.REPORTS
QUORUM = {"x-queue-type": "quorum"}

# configure, write and read: enough to forward through the default exchange and to learn, but not to read the work queue
RELEASED_PERMISSIONS = (rf"^(harbinger\.|{INTAKE}$)", rf"^({REPORTS}|harbinger\.reports|amq\.default)$",
                        rf"^({INTAKE}|{PARKED}|{REPORTS}|harbinger\.reports)$")


def erlang(text):
    return f"<<{json.dumps(text)}>>"


class Daemon(harness.Daemon):
    """Stops cleanly, so that the next daemon gets no job a second time."""

    def __exit__(self, kind, *rest):
        try:
            if kind is None:
                harness.equal(self.stop(), 0, "the daemon's exit code")
        finally:
            super().__exit__(kind, *rest)


class Vhost:
    """`channel` belongs to guest and has confirms on. Use `with`."""

    def __init__(self, default_type=None):
        self.name = f"t-{uuid.uuid4().hex[:8]}"
        metadata = f"#{{default_queue_type => {erlang(default_type)}}}" if default_type else "#{}"
        self._eval(f"rabbit_vhost:add({erlang(self.name)}, {metadata}, <<\"test\">>)", self._permit("guest", ".*", ".*", ".*"))
        self.connection = harness.connect(self.uri())
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()
        self._eval(f"ok = rabbit_vhost:delete({erlang(self.name)}, {erlang('test')})")

    @staticmethod
    def _eval(*calls):
        return harness.evaluate(", ".join(calls) + ".")

    def _permit(self, user, *permissions):
        return f"rabbit_auth_backend_internal:set_permissions({', '.join(map(erlang, (user, self.name, *permissions, 'test')))})"

    def uri(self, user="guest", password="guest", port=None):
        return f"amqp://{user}:{password}@127.0.0.1:{port or harness.amqp_port()}/{self.name}"

    def user(self, *permissions, password="guest", tags=""):
        """Creates a user with configure, write and read permissions, and returns its name."""
        name = f"t-{uuid.uuid4().hex[:8]}"
        self._eval(f"rabbit_auth_backend_internal:add_user({erlang(name)}, {erlang(password)}, <<\"test\">>)",
                   f"rabbit_auth_backend_internal:set_tags({erlang(name)}, [{tags}], <<\"test\">>)",
                   self._permit(name, *permissions))
        return name

    def permit(self, user, *permissions):
        self._eval(self._permit(user, *permissions))

    def policy(self, queue, definition, of_operator=False):
        """Sets or replaces a policy. `queue` may be a pattern."""
        words = (self.name, queue, f"^{queue}$", json.dumps(definition), "0", "queues", "test")
        self._eval(f"ok = rabbit_policy:parse_set{'_op' if of_operator else ''}({', '.join(map(erlang, words))})")

    def declare(self, queue, arguments=None, **flags):
        self.channel.queue_declare(queue, durable=True, arguments=arguments, **flags)
        return queue

    def depth(self, queue):
        return harness.ready_count(self.channel, queue)

    def wait_depth(self, queue, count):
        harness.wait_until(lambda: self.depth(queue) == count, what=lambda: f"{count} in {queue}, not {self.depth(queue)}")

    def unsettled(self, queue):
        return harness.message_count(queue, self.name, must_be_up=True)

    def get(self, queue):
        """Waits for a message, and leaves it unacknowledged: (method, properties, body)."""
        harness.wait_until(lambda: not harness.is_unneeded(self.channel, queue), what=f"the queue {queue}")
        return harness.wait_until(lambda: (got := self.channel.basic_get(queue))[0] and got, what=f"a message in {queue}")

    def consume_one(self, queue):
        """Subscribes until a message comes, and returns its body. Unlike get(), this is a worker for which a sidecar forwards."""
        with self.connection.channel() as channel:
            channel.basic_qos(prefetch_count=1)
            method, _, body = next(channel.consume(queue, inactivity_timeout=60))
            assert method is not None, f"no message in {queue}"
            channel.basic_ack(method.delivery_tag)
        return body

    def queues(self):
        """{name: (type, arguments)}"""
        with tempfile.NamedTemporaryFile("r", encoding="utf-8") as file:
            self._eval(f"""ok = file:write_file({erlang(file.name)}, rabbit_json:encode([
                [element(4, amqqueue:get_name(Q)), amqqueue:get_type(Q), [[K, V] || {{K, _, V}} <- amqqueue:get_arguments(Q)]]
                || Q <- rabbit_amqqueue:list({erlang(self.name)})]))""")
            return {name: (module.split("_")[1], dict(arguments)) for name, module, arguments in json.load(file)}

    def worker_prefetches(self, queue):
        """The prefetch of each pika consumer that RabbitMQ has on a queue, under its own tag or the proxy's alias."""
        return harness.prefetches(queue, "^(ctag|amq.harbinger)", self.name)

    def command(self, *words, settings=None, uri=None, queue=INTAKE):
        """`settings` and `queue` are as for harness.Daemon."""
        listed = harness.listing(queue)
        if "management.uri" in (settings or {}):
            del listed["intake.ignore_rules"]
        options = {"amqp.uri": uri or self.uri(), **listed, **(settings or {})}
        return [str(harness.BUILD / "src/cli/harbinger"), *words, "--config=/dev/null",
                *(f"--set={name}={value}" for name, value in options.items() if value is not None)]

    def cli(self, *words, code=0, **options):
        """Runs `harbinger`; returns standard output followed by standard error. `code` None accepts any exit code."""
        done = subprocess.run(self.command(*words, **options), text=True, capture_output=True, timeout=120, check=False)
        assert code in (None, done.returncode), f"{words}: exit code {done.returncode}: {done.stdout} {done.stderr}"
        return done.stdout + done.stderr

    def findings(self, name, **options):
        """What `harbinger check` finds about the queue `name`, each finding with its fix, as one text."""
        found = json.loads(self.cli("check", "--json", code=None, **options))["findings"]
        return "\n".join(f"{one['what']}; fix: {one['fix']}" for one in found if one["where"] == f"queue '{name}'")
