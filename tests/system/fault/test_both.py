"""Both backends: the daemon is suspended, its connections are cut in the middle of a frame, fall silent or are refused,
queues crash, the clock jumps, descriptors run out. (Faults 5, 9, 10, 19, 23, 28 and 29)"""
import hashlib
import pathlib
import resource
import signal
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import oracle  # noqa: E402
import pika  # noqa: E402
import workers as fleet  # noqa: E402
from harness import Daemon, ctl, equal, wait_until  # noqa: E402
from oracle import INTAKE, PARKED, WORK, queue_ready  # noqa: E402
from proxy import Proxy  # noqa: E402

WINDOW, LOAD = 500, 1500
QUICK = {"amqp.heartbeat": "4s", "amqp.reconnect_min": "10ms", "amqp.reconnect_max": "50ms"}


class _Sidecar:
    """A daemon that forwards; what came out is in the work queue."""
    name = "sidecar"
    without = (".*", "^$", ".*")  # configure, write, read: without the right that it works with

    def __init__(self, settings=None, **options):
        harness.delete_topology()
        self.daemon = Daemon({**QUICK, "intake.window": WINDOW, **(settings or {})}, **options)
        self.tally = oracle.Tally()

    def take_out(self):
        """Empties the work queue. Its jobs count in the verdict."""
        self.tally.drain()

    def handled(self):
        """How many messages it is done with."""
        return self.daemon.status()["intake"].get("acked", 0)

    def judge(self, producers, **bounds):
        """When nothing is left at the intake, unacked deliveries included."""
        wait_until(lambda: oracle.unsettled() == 0, 60, lambda: f"an empty intake: {self.daemon.status()}")
        oracle.wait_forwarded(self.daemon)
        oracle.Verdict(producers, self.tally.drain()).expect(**bounds)

    def came_out(self):
        with harness.connect(self.daemon.settings["amqp.uri"]) as connection:
            return harness.ready_count(connection.channel(), WORK)

    def __enter__(self):
        return self

    def __exit__(self, *details):
        self.daemon.__exit__(*details)


class _Proxy(_Sidecar):
    """A daemon that holds; what came out was begun with by one of its workers."""
    name = "proxy"
    without = (".*", ".*", "^$")

    def __init__(self, settings=None, **options):
        address = fleet.free_address()
        super().__init__({"backend": "proxy", "rpc.listen": address, "intake.channels": 1, "broker.lease": "60s",
                          **(settings or {})}, **options)
        self.workers = fleet.Workers(address, handle_ms=1, credit=4)

    def take_out(self):
        """The workers have taken them."""

    def came_out(self):
        return len(self.workers.lines())

    def judge(self, producers, **bounds):
        fleet.wait_handled(self.daemon)
        self.workers.stop()
        fleet.judge(producers, self.workers, **bounds)

    def __exit__(self, *details):
        self.workers.__exit__(*details)
        super().__exit__(*details)


BACKENDS = (_Sidecar, _Proxy)


def _usually(backend):
    """What both have in common is tried with one of them, but in full numbers with both."""
    return BACKENDS if harness.LONG else (backend,)


def _losses(daemon):
    return {role: link["losses"] for role, link in daemon.status()["links"].items()}


def _wait_lost(daemon, before, role):
    wait_until(lambda: _losses(daemon)[role] > before[role], 60, lambda: f"a lost {role} link: {daemon.status()['links']}")


# --- suspended ----------------------------------------------------------------------------------

def sigstop_beyond_the_heartbeat_acks_nothing_with_an_old_tag():
    """On waking it reads confirms, and that their deliveries' connection has ended. (test_hold.py has the other backend)"""
    with Proxy(harness.amqp_port()) as proxy, _Sidecar({"amqp.heartbeat": "6s"}, uri=proxy.uri()) as side:
        daemon = side.daemon
        daemon.wait_room(1)
        publish = proxy.links(daemon)["publish"]
        published = WINDOW - WINDOW // 4
        with harness.suspended_queue(WORK):
            producer = oracle.Producer(1000)
            wait_until(lambda: (s := daemon.status())["intake"]["held"] == WINDOW and s["work"]["unconfirmed"] >= published,
                       what=lambda: f"a full window: {daemon.status()}")
            proxy(f"hold {publish} down")  # its heartbeats as well: before two are missed the daemon is stopped
        status = daemon.status()
        equal((status["work"]["unconfirmed"], sum(status["predictor"]["outcomes"].values())), (published, published),
              "published without a confirm, and decided about")
        before = _losses(daemon)
        daemon.signal(signal.SIGSTOP)
        producer.done()
        with harness.connect() as connection:
            channel = connection.channel()
            wait_until(lambda: channel.queue_declare(INTAKE, passive=True).method.consumer_count == 0, 60,
                       "a RabbitMQ that has given up the daemon")
        proxy(f"resume {publish} down")
        daemon.signal(signal.SIGCONT)
        _wait_lost(daemon, before, "consume")
        side.judge([producer], at_least_duplicated=1, at_most_duplicated=WINDOW)
        assert "(406)" not in daemon.log() and "unknown delivery tag" not in daemon.log(), daemon.log()[-3000:]


# --- silent -------------------------------------------------------------------------------------

def a_silent_black_hole_is_noticed_by_heartbeats_on_each_link():
    for backend in BACKENDS:
        with Proxy(harness.amqp_port()) as proxy, backend(uri=proxy.uri()) as side:
            producers, links = [], proxy.links(side.daemon)
            for role in ("publish", "consume"):
                handled, before = side.handled(), _losses(side.daemon)
                producers.append(oracle.Producer(LOAD, LOAD * len(producers)))
                wait_until(lambda h=handled: side.handled() > h, what="a flow")
                proxy(f"hole {links[role]}")
                _wait_lost(side.daemon, before, role)
                other = "publish" if role == "consume" else "consume"
                equal(_losses(side.daemon)[other], before[other], f"losses of the {other} link")
            ends = [line for line in side.daemon.log().splitlines() if "event=link.down" in line]
            assert len(ends) == 2 and all("heartbeat missed" in line for line in ends), ends
            side.judge([producer.done() for producer in producers], at_most_duplicated=2 * WINDOW)


def a_stop_in_a_black_hole_ends_and_loses_nothing():
    for backend in BACKENDS:
        with Proxy(harness.amqp_port()) as proxy, backend(uri=proxy.uri()) as side:
            producer = oracle.Producer(LOAD)
            wait_until(lambda: side.handled() > 0, what="a flow")
            proxy("hole all")
            equal(side.daemon.stop(), 0, "exit code")
            assert "stopping.late" not in side.daemon.log(), side.daemon.log()[-2000:]
            proxy("close all rst")
            side.daemon.settings["amqp.uri"] = harness.AMQP
            side.daemon.start()
            side.judge([producer.done()], at_most_duplicated=WINDOW)


# --- cut in the middle of a frame ---------------------------------------------------------------

class _Equals:
    """Messages of one size, one by one; a producer for the verdict."""

    def __init__(self):
        self.connection = harness.connect()
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()
        self.confirmed, self.digests, self.body_digests = set(), {}, {}

    def publish(self):
        number = len(self.confirmed)
        body, properties = b"%06d " % number + b"x" * 100, pika.BasicProperties(delivery_mode=2, headers={"job_type": "t"})
        self.digests[number] = oracle.digest(body, properties)
        self.body_digests[number] = hashlib.sha256(body).hexdigest()
        self.channel.basic_publish("", INTAKE, body, properties)
        self.confirmed.add(number)


def _quiet(proxy, daemon, n_links):
    """The bytes of each connection, once all are up, all is forwarded, and there is nothing left to say."""
    last = [None]

    def same():
        status = daemon.status()
        if not (status["ready"] and status["reports"]["consuming"] and oracle.is_forwarded(daemon)):
            return False
        before, last[0] = last[0], proxy.connections()
        return len(last[0]) == n_links and before == last[0]
    wait_until(same, what=lambda: f"{n_links} quiet links: {last[0]} {daemon.status()['links']}")
    time.sleep(0.1)  # a job within this time of the last confirm has no canary before it, and so makes fewer bytes
    return last[0]


def _sweep(proxy, side, sent, number, direction):
    """Cuts the link after n bytes of what one message makes go over it, for all n or some: the new link, how many times."""
    n_links = len(proxy.connections())

    def let_one_through():
        handled = side.handled()
        sent.publish()
        wait_until(lambda: side.handled() > handled, what="a message without a fault")
        return _quiet(proxy, side.daemon, n_links)[number][1 if direction == "up" else 2]
    before = let_one_through()  # the intake may have had to be consumed first, which is more than a message makes
    size = let_one_through() - before
    points = range(1, size + 1, 1 if harness.LONG else max(1, size // 6))
    for n in points:
        proxy(f"cut {number} {direction} {n} {'rst' if n % 2 else 'fin'}")
        sent.publish()
        wait_until(lambda: number not in proxy.connections(), what=f"a cut after {n} of {size} bytes")
        number = max(_quiet(proxy, side.daemon, n_links))  # the new one
    print(f"# {side.name}, {direction}: cut at {len(points)} of {size} bytes", flush=True)
    return number, len(points)


def a_link_cut_anywhere_in_a_frame_truncates_no_message():
    plan = {_Sidecar: (("publish", "up"), ("consume", "up"), ("consume", "down")),
            _Proxy: (("consume", "up"), ("consume", "down"))}
    for backend, links in plan.items():
        with Proxy(harness.amqp_port()) as proxy, backend({"amqp.heartbeat": "30s"}, uri=proxy.uri()) as side:
            sent, cuts, now = _Equals(), 0, proxy.links(side.daemon)
            for role, direction in links:
                now[role], n = _sweep(proxy, side, sent, now[role], direction)
                cuts += n
            side.judge([sent], at_most_duplicated=cuts)
            sent.connection.close()
        equal(queue_ready(PARKED), 0, "parked")


# --- refused ------------------------------------------------------------------------------------

SIDE_URI = harness.AMQP.replace("guest:guest", "side:first")
IMPERSONATES = {"work.impersonate": "true"}  # some of the oracle's jobs have guest's user_id


def _permit(*rights, user="side", vhost="/"):
    ctl("set_permissions", "-p", vhost, user, *rights)


def _add_user(password):
    ctl("delete_user", "side", check=False)
    ctl("add_user", "side", password)
    ctl("set_user_tags", "side", "impersonator")
    _permit(".*", ".*", ".*")


def _wait_refused(daemon, refuse):
    """RabbitMQ refuses both links from now on; they must not try again and again."""
    before = len(daemon.log())
    refuse()
    wait_until(lambda: daemon.log()[before:].count("access refused") >= 2, 20, lambda: f"refusals: {daemon.log()[-2000:]}")
    time.sleep(1)
    attempts = daemon.log()[before:].count("event=link.down")
    assert attempts <= 6, f"{attempts} attempts in about a second"
    equal(daemon.status()["ready"], False, "ready")


def _wait_back(daemon):
    """What was wrong has been put right, and the operator says so."""
    daemon.signal(signal.SIGHUP)
    wait_until(lambda: daemon.status()["ready"], 15, lambda: f"ready again: {daemon.status()['links']}")


def a_rotated_password_and_a_deleted_user_are_waited_for():
    for backend in _usually(_Proxy):
        with tempfile.NamedTemporaryFile("w+") as secret:
            def write(text, secret=secret):
                secret.seek(0)
                secret.write(text)
                secret.flush()

            def rotate():
                ctl("change_password", "side", "second")
                ctl("close_all_connections", "rotated")
            _add_user("first")
            write("first\nonly the first line counts\n")
            with backend({**IMPERSONATES, "amqp.password_file": secret.name}, uri=SIDE_URI) as side:
                producers = [oracle.publish(300)]
                _wait_refused(side.daemon, rotate)
                producers.append(oracle.publish(300, 300))
                write("second\n")
                _wait_back(side.daemon)
                _wait_refused(side.daemon, lambda: ctl("delete_user", "side"))
                producers.append(oracle.publish(300, 600))
                _add_user("second")
                _wait_back(side.daemon)
                side.judge(producers, at_most_duplicated=2 * WINDOW)


def _add_vhost():
    ctl("add_vhost", "side")
    _permit(".*", ".*", ".*", user="guest", vhost="side")


def a_deleted_vhost_is_waited_for_and_made_use_of_again():
    uri = harness.AMQP.replace("%2f", "side")
    for backend in _usually(_Sidecar):
        _add_vhost()
        with backend(uri=uri) as side:
            oracle.publish(100, uri=uri)
            wait_until(lambda: side.came_out() == 100, what="100 messages handled")
            _wait_refused(side.daemon, lambda: ctl("delete_vhost", "side"))
            before = len(side.daemon.log())
            _add_vhost()
            harness.declare_if_missing(INTAKE, uri)
            _wait_back(side.daemon)
            wait_until(lambda: "was created" in side.daemon.log()[before:], what="the queues, made again")
            handled = side.handled()
            oracle.publish(100, 100, uri=uri)
            wait_until(lambda: side.handled() == handled + 100, what=lambda: f"100 more: {side.daemon.status()}")
        ctl("delete_vhost", "side")


def a_revoked_permission_is_waited_for():
    _add_user("first")
    for backend in _usually(_Sidecar):
        with backend(IMPERSONATES, uri=SIDE_URI) as side:
            producers = [oracle.publish(300)]
            wait_until(lambda: side.handled() == 300, what="300 messages handled")
            side.take_out()  # a sidecar that cannot hear its replicas would take the idle worker of a backlog for their restore
            _permit(*backend.without)
            ctl("close_all_connections", "revoked")
            before = len(side.daemon.log())
            producers.append(oracle.publish(300, 300))

            def refused(side=side, before=before):
                return sum((".down " in line or "work.paused" in line) and "(403)" in line
                           for line in side.daemon.log()[before:].splitlines())
            wait_until(refused, what=lambda: f"a refusal: {side.daemon.status()}")
            time.sleep(1.5)
            refusals = refused()
            assert refusals <= 8, f"{refusals} refusals in about two seconds"
            _permit(".*", ".*", ".*")
            side.judge(producers, at_most_duplicated=WINDOW)
        equal(queue_ready(PARKED), 0, "parked")


# --- queues and virtual hosts that crash --------------------------------------------------------

def _crash_with_unconfirmed(queue, publish):
    """Kills the queue's process with messages in its mailbox, which it can never confirm. publish() makes sure that some come."""
    process = f'amqqueue:get_pid(element(2, rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{queue}">>))))'
    harness.suspend_queue(queue)
    try:
        publish()
        wait_until(lambda: harness.evaluate(f"""{{messages, Mailbox}} = process_info({process}, messages),
            length([M || {{'$gen_cast', M}} <- Mailbox, element(1, M) =:= deliver]).""") != "0", what=f"messages for {queue}")
    finally:  # a queue that stayed suspended would hang the next test
        harness.evaluate(f"exit({process}, kill).")


def crashed_queues_lose_nothing_and_what_was_nacked_is_published_again():
    """How much comes twice is not ours to bound: RabbitMQ forgets acks that the queue had not written down, and keeps some
    of those that come after the crash from the queue, whose messages are delivered again to the next connection."""
    for backend in BACKENDS:
        with Proxy(harness.amqp_port()) as proxy, backend(uri=proxy.uri()) as side:
            proxy("delay all both 20")  # a flow of some length
            producers = []

            def publish(producers=producers):
                producers.append(oracle.Producer(LOAD, LOAD * len(producers)))
            for queue in (WORK, INTAKE) if backend is _Sidecar else (INTAKE,):
                handled = side.handled()
                publish()
                # In the middle of the flow, the work queue may have read a whole window already. No more would reach its mailbox.
                wanted = handled + (LOAD if queue == WORK else 300)
                wait_until(lambda wanted=wanted: side.handled() >= wanted, what="a flow")
                _crash_with_unconfirmed(queue, publish)
                for producer in producers:
                    producer.done()
                if queue == WORK:
                    wait_until(lambda: side.daemon.status()["work"]["nacked"] > 0, what="nacked messages")
            ctl("close_all_connections", "so that they come")
            side.judge(producers, at_most_duplicated=sum(len(p.digests) for p in producers))
        equal(queue_ready(PARKED), 0, "parked")


def a_virtual_host_that_crashes_is_waited_for():
    for backend in _usually(_Sidecar):
        with backend() as side:
            producer = oracle.Producer(2 * LOAD)
            wait_until(lambda: side.handled() > 0, what="a flow")
            ctl("eval", '{ok, S} = rabbit_vhost_sup_sup:get_vhost_sup(<<"/">>), '
                "{_, P, _, _} = lists:keyfind(msg_store_persistent, 1, supervisor:which_children(S)), exit(P, kill).")
            wait_until(lambda: not side.daemon.status()["ready"], what="a daemon that is not ready")
            ctl("restart_vhost")
            producer.done()
            side.judge([producer], at_most_duplicated=2 * WINDOW)
        equal(queue_ready(PARKED), 0, "parked")


# --- clocks and descriptors ---------------------------------------------------------------------

def a_wall_clock_that_jumps_expires_nothing():
    """Held for a moment, in which the wall clock says that hours went by. (test_hold.py has the other backend)"""
    with tempfile.TemporaryDirectory() as folder, Proxy(harness.amqp_port()) as proxy, harness.connect() as connection:
        env, offset = harness.fake_wall_clock(folder)
        with _Sidecar({"amqp.heartbeat": "30s"}, uri=proxy.uri(), env=env) as side:
            side.daemon.wait_room(1)
            publish = proxy.links(side.daemon)["publish"]
            with harness.suspended_queue(WORK):
                channel = connection.channel()
                for _ in range(100):
                    channel.basic_publish("", INTAKE, b"x", pika.BasicProperties(expiration="600000"))
                wait_until(lambda: side.daemon.status()["work"]["unconfirmed"] == 100, what="100 without a confirm")
                proxy(f"hold {publish} down")
            offset.write_text("+5h", encoding="ascii")
            proxy(f"close {publish} rst")  # what is sent again is looked at first
            wait_until(lambda: side.handled() == 100, what=lambda: f"100 handled: {side.daemon.status()}")
            equal(side.daemon.status()["work"]["expired"], 0, "expired")


def it_takes_as_many_descriptors_as_it_may():
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (256, before[1]))
    try:
        with Daemon(wait=False) as daemon:
            daemon.wait_log("event=starting")
            equal(resource.prlimit(daemon.process.pid, resource.RLIMIT_NOFILE), (before[1], before[1]), "descriptors")
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)


def without_descriptors_a_lost_link_comes_back_when_there_are_some():
    for backend in _usually(_Sidecar):
        with Proxy(harness.amqp_port()) as proxy, backend(uri=proxy.uri()) as side:
            producer, pid = oracle.Producer(LOAD), side.daemon.process.pid
            wait_until(lambda: side.handled() > 0, what="a flow")
            _, most = resource.prlimit(pid, resource.RLIMIT_NOFILE)
            resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, most))
            proxy("close all rst")
            side.daemon.wait_log("Too many open files")
            resource.prlimit(pid, resource.RLIMIT_NOFILE, (most, most))
            side.judge([producer.done()], at_most_duplicated=WINDOW)


with harness.idle_workers():
    harness.main(globals())
