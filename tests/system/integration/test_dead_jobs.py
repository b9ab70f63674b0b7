"""A job that is rejected, expires or reaches a delivery limit ends as on plain RabbitMQ (docs/reference/work-queue.md).

A test that is marked with `_compared` runs on plain RabbitMQ first, and must return the same result through the sidecar.
"""
import collections
import contextlib
import functools
import operator

import pika
from vhost import INTAKE, QUORUM, WORK, Daemon, Vhost, harness
from scripted import Worker

equal, wait_until = harness.equal, harness.wait_until
KINDS: tuple[dict, ...] = ({}, QUORUM)
TO_DLX = {"dead-letter-exchange": "dlx"}
OWN_QUEUES = r"harbinger\.(intake|work)"
BODIES = [str(number) for number in range(10)]


class Site(contextlib.ExitStack):
    """Jobs come through the exchange `shop` with the key `order`. Only that key leads from `dlx` to the queue `dead`."""

    def __init__(self, kind, is_plain=False):
        super().__init__()
        self.v, self.kind, self.is_plain = self.enter_context(Vhost()), kind, is_plain
        self.daemon, self.worker = None, None
        for exchange in ("shop", "dlx"):
            self.v.channel.exchange_declare(exchange, "direct", durable=True)
        self.v.channel.queue_bind(self.v.declare("dead"), "dlx", "order")

    def declare(self, arguments=None):
        self.v.channel.queue_bind(self.v.declare(INTAKE, {**self.kind, **(arguments or {})}), "shop", "order")

    def start(self, is_managed=False, user="guest", obstacle=""):
        """Starts the daemon, and a worker that takes one job at a time from each queue."""
        if not self.is_plain:
            settings = {"management.uri": f"http://127.0.0.1:{harness.fact('http')}/"} if is_managed else {}
            self.daemon = self.enter_context(Daemon({"work.wait_for_workers": "true", **settings}, uri=self.v.uri(user)))
        channel = self.enter_context(harness.connect(self.v.uri())).channel()
        self.worker = Worker(channel, [] if self.is_plain else [WORK])
        self.worker.consume(INTAKE, arguments={"x-priority": -1})
        if self.daemon:
            self.daemon.wait_log(f"obstacle={obstacle}" if obstacle else "event=work.taking")
        if self.daemon and not obstacle:
            wait_until(lambda: self.v.channel.queue_declare(INTAKE, passive=True).method.consumer_count > 1)

    def publish(self, bodies, **properties):
        """The worker must get no job from the intake, and the daemon's prefetch on a quorum queue begins at 1.

        So RabbitMQ has each job's ack before the next is published, and in the end it has the prefetch for the jobs that return.
        """
        for body in bodies:
            self.v.channel.basic_publish("shop", "order", body, pika.BasicProperties(**properties))
            wait_until(lambda: not self.daemon or self.v.unsettled(INTAKE) == 0, what="the daemon's ack")
        wait_until(lambda: not self.daemon or self._has_the_daemons_prefetch(), what="the daemon's subscriptions")

    def _has_the_daemons_prefetch(self):
        return sum(harness.prefetches(INTAKE, "^harbinger[.]", self.v.name)) >= self.daemon.status()["intake"]["prefetch"]

    def await_policy(self, text):
        if self.daemon:
            wait_until(lambda: any("event=check.policy" in line and INTAKE in line and text in line
                                   for line in self.daemon.log().splitlines()), what=self.daemon.log)

    def reject(self, count, requeue=False):
        """The worker rejects what comes through the way back without counting it, as the packages do."""
        while count > 0:
            job = self.worker.take()
            count -= not job.method.exchange.startswith("harbinger.back.")
            self.worker.channel.basic_reject(job.tag, requeue=requeue)

    def dead_letters(self, count):
        """Each one's body, routing key, and latest death."""
        self.worker.until(lambda: self.v.depth("dead") >= count, lambda: f"{count} dead letters, not {self.v.depth('dead')}")
        equal((self.v.depth(INTAKE), self.worker.poll()), (0, []), "what is left")
        fields = operator.itemgetter("queue", "reason", "count")
        return sorted((body.decode(), method.routing_key, *fields(properties.headers["x-death"][0]))
                      for method, properties, body in harness.get_all(self.v.channel, "dead"))


def _compared(*kinds):
    def decorate(test):
        @functools.wraps(test)
        def run():
            for kind in kinds or KINDS:
                with Site(kind, is_plain=True) as site:
                    expected = test(site)
                with Site(kind) as site:
                    equal(test(site), expected, f"the result with {kind}")
        return run
    return decorate


@_compared()
def a_hidden_policy_gets_rejected_jobs_even_if_it_comes_while_they_wait(site):
    site.declare()
    site.start()
    site.publish(BODIES)
    site.v.policy(INTAKE, TO_DLX)
    site.reject(len(BODIES))
    dead = site.dead_letters(len(BODIES))
    if site.daemon:
        equal([one for one in site.daemon.status()["problems"] if "too few priorities" not in one["what"]], [])
        assert "rule=dead-letter" not in site.daemon.log(), site.daemon.log()
    return dead


@_compared()
def a_visible_policy_for_all_queues_is_followed_when_it_changes(site):
    site.declare()
    site.v.policy(".*", {"dead-letter-exchange": "retired"})
    site.start(is_managed=True)
    site.publish(BODIES)
    site.v.policy(".*", TO_DLX)
    site.reject(len(BODIES))
    return site.dead_letters(len(BODIES))


@_compared()
def the_daemon_needs_no_permission_on_the_dead_letter_exchange(site):
    site.declare({"x-dead-letter-exchange": "dlx"})
    site.start(user=site.v.user(r"^harbinger\.", r"^(harbinger\.|amq\.default$)", r"^(harbinger\.|celeryev$)"))
    site.publish(BODIES)
    site.reject(len(BODIES))
    return site.dead_letters(len(BODIES))


def _loop(site, n_rounds):
    """Returns the counts in x-death at each attempt of one job."""
    site.v.channel.queue_delete("dead")
    site.v.channel.queue_bind(site.v.declare("wait", {"x-message-ttl": 1, "x-dead-letter-exchange": "shop"}), "dlx", "order")
    site.start()
    site.publish(["job"])
    seen = []
    for _ in range(n_rounds):
        job = site.worker.take()
        assert site.is_plain or "x-harbinger-id" in job.properties.headers, "the job has passed Harbinger"
        seen.append([(one["queue"], one["reason"], one["count"]) for one in (job.properties.headers or {}).get("x-death", [])])
        site.worker.channel.basic_reject(job.tag, requeue=False)
    return seen


@_compared()
def a_retry_loop_by_a_policy_counts_each_round_once(site):
    site.declare()
    site.v.policy(INTAKE, TO_DLX)
    return _loop(site, 4)


@_compared()
def a_retry_loop_by_an_argument_counts_for_the_intake(site):
    site.declare({"x-dead-letter-exchange": "dlx"})
    return _loop(site, 4)


@_compared()
def a_dead_letter_can_be_replayed_to_the_exchange_in_its_history(site):
    site.declare()
    site.v.policy(INTAKE, TO_DLX)
    site.start()
    site.publish(["job"])
    site.reject(1)
    site.worker.until(lambda: site.v.depth("dead"), "the dead letter")
    (method, properties, body), = harness.get_all(site.v.channel, "dead")
    site.v.channel.basic_publish(properties.headers["x-death"][0]["exchange"], method.routing_key, body, properties)
    return site.worker.work(1)


def _bodies(dead):
    return [(body, key) for body, key, *_ in dead]


@_compared()
def an_operators_ttl_is_followed_when_it_is_raised(site):
    site.declare()
    site.v.policy(INTAKE, TO_DLX)
    site.v.policy(INTAKE, {"message-ttl": 1000}, of_operator=True)
    site.start(is_managed=True)
    site.await_policy("1000")
    site.publish(["running"])
    running = site.worker.take()
    site.worker.channel.basic_cancel(site.worker.channel.consumer_tags[-1])
    site.publish(BODIES)
    expired = _bodies(site.dead_letters(len(BODIES)))

    site.v.policy(INTAKE, {"message-ttl": 600000}, of_operator=True)
    site.await_policy("600000")
    site.publish(BODIES)
    site.v.declare("clock", {"x-message-ttl": 1500, "x-dead-letter-exchange": "dlx", "x-dead-letter-routing-key": "order"})
    site.v.channel.basic_publish("", "clock", "the old TTL has passed")
    site.v.wait_depth("dead", 1)
    site.worker.finish(running)
    if site.is_plain:
        site.worker.consume(INTAKE)
    return expired, sorted(site.worker.work(len(BODIES)))


def _fail_until_dead(site):
    """Returns how often the only job was delivered, and its dead letter."""
    n_attempts = 0
    while site.worker.until(lambda: site.worker.in_hand or site.v.depth("dead"), "a delivery or a dead letter") != 1:
        site.worker.channel.basic_reject(site.worker.take().tag, requeue=True)
        n_attempts += 1
    return n_attempts, site.dead_letters(1)


@_compared(QUORUM)
def a_job_at_the_delivery_limit_ends_at_the_intakes_exchange(site):
    site.declare({"x-delivery-limit": 4})
    site.v.policy(INTAKE, TO_DLX)
    site.start()
    site.publish(["poison"])
    return _fail_until_dead(site)


def a_hidden_delivery_limit_above_the_default_ends_no_job_early():
    if harness.rabbitmq_major() < 4:
        raise harness.Skip("quorum queues have a default delivery limit from RabbitMQ 4.0 on")
    with Site(QUORUM) as site:
        site.declare({"x-dead-letter-exchange": "dlx"})
        site.v.policy(INTAKE, {"delivery-limit": 50})
        site.start()
        site.publish(["poison"])
        equal(_fail_until_dead(site), (3 * 21, [("poison", "order", INTAKE, "delivery_limit", 1)]))


def no_job_is_lost_while_both_queues_are_full():
    for kind in KINDS:
        for overflow in ("reject-publish", "drop-head"):
            with Site(kind) as site:
                site.declare()
                site.v.policy(OWN_QUEUES, {**TO_DLX, "max-length": 5, "overflow": overflow})
                site.start(is_managed=True)
                accepted = []
                for body in map(str, range(60)):
                    with contextlib.suppress(pika.exceptions.NackError):
                        site.v.channel.basic_publish("shop", "order", body)
                        accepted.append(body)
                rejected = collections.Counter()
                while site.worker.until(lambda s=site, n=len(accepted): s.worker.in_hand or s.v.depth("dead") == n,
                                        "a job or the last dead letter") is not True:
                    job = site.worker.take()
                    rejected[job.body] += 1
                    site.worker.channel.basic_reject(job.tag, requeue=False)
                equal(_bodies(site.dead_letters(len(accepted))), [(body, "order") for body in sorted(accepted)])
                equal(set(rejected.values()), {1}, "the attempts of a job")


@_compared()
def the_way_back_returns_with_a_deleted_intake(site):
    site.declare()
    site.v.policy(INTAKE, TO_DLX)
    site.start()
    site.v.channel.queue_delete(INTAKE)
    site.worker.wait_cancelled()
    site.declare()
    site.worker.consume(INTAKE, arguments={"x-priority": -1})
    wait_until(lambda: not site.daemon or site.v.channel.queue_declare(INTAKE, passive=True).method.consumer_count > 1)
    site.publish(BODIES)
    site.reject(len(BODIES))
    return site.dead_letters(len(BODIES))


def a_restarted_daemon_knows_the_way_back_although_rabbitmq_cuts_its_name():
    with Vhost() as v:
        settings = {"intake.queue": "i" * 90, "work.queue": "w" * 90}
        v.declare(settings["intake.queue"], {"x-max-priority": 3})
        for _ in range(2):
            with Daemon(settings, uri=v.uri()) as daemon:
                daemon.wait_log("event=check.not_checked")
                equal(daemon.status()["work"]["differences"], "")
                assert "w" * 90 not in "".join(line for line in daemon.log().splitlines() if "not_checked" in line), daemon.log()


def jobs_stay_in_the_intake_if_an_older_work_queue_would_drop_them():
    for of_intake, of_work in (({"x-dead-letter-exchange": "dlx"}, {}),
                               ({"x-dead-letter-exchange": "dlx", "x-message-ttl": 600000},
                                {"x-dead-letter-exchange": "dlx", "x-message-ttl": 1})):
        with Site({}) as site:
            site.declare(of_intake)
            site.v.declare(WORK, {"x-max-priority": 2, **of_work})
            site.start(obstacle="work_queue_drops")
            for body in BODIES:
                site.v.channel.basic_publish("shop", "order", body)
            site.reject(len(BODIES))
            equal(site.dead_letters(len(BODIES)), [(body, "order", INTAKE, "rejected", 1) for body in BODIES])
            fixes = [one["fix"] for one in site.daemon.status()["problems"] if one["problem"] == "not_forwarding"]
            assert "replace the work queue" in "".join(fixes), site.daemon.status()["problems"]


harness.main(globals())
