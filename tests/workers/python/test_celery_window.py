"""The pure rule for a Celery worker's prefetch, by itself and in a simulated worker."""
import heapq
import importlib.util
import itertools
import math
import pathlib
import random
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tests/lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402

# The module is loaded without its package, which needs Celery.
SPEC = importlib.util.spec_from_file_location("window", ROOT / "deploy/clients/python/harbinger_celery/_window.py")
rule = importlib.util.module_from_spec(SPEC)
SPEC.loader.exec_module(rule)

SLOTS, MOST = 4, 16


class Worker:
    """A pool with a global prefetch. `round_trip` is a function of the time. Without `adapts`, it has Celery's own prefetch."""

    def __init__(self, jobs, round_trip, has_late_acks, adapts=True):
        self.round_trip, self.has_late_acks = round_trip, has_late_acks
        self.least = (SLOTS if has_late_acks else 1) if adapts else MOST
        self.now, self.events, self.numbers = 0.0, [], itertools.count()
        self.window, self.ledger = rule.Window(0), rule.Ledger(0)
        self.ready, self.waiting, self.n_unacked, self.n_running, self.ends, self.sizes = [], [], 0, 0, [], []
        self.limit = self.least  # as RabbitMQ knows it
        self.tick()
        for at, seconds in jobs:
            self.later(at, self.publish, seconds)
        while len(self.ends) < len(jobs):
            self.now, _, action, arguments = heapq.heappop(self.events)
            action(*arguments)

    def later(self, seconds, action, *arguments):
        heapq.heappush(self.events, (self.now + seconds, next(self.numbers), action, arguments))

    def send(self, action, *arguments):
        self.later(self.round_trip(self.now) / 2, action, *arguments)

    def publish(self, seconds):
        self.ready.append(seconds)
        self.deliver()

    def deliver(self, n_acked=0, limit=None):
        self.n_unacked, self.limit = self.n_unacked - n_acked, limit or self.limit
        while self.ready and self.n_unacked < self.limit:
            self.n_unacked += 1
            self.send(self.receive, next(self.numbers), self.ready.pop(0))

    def receive(self, tag, seconds):
        idle = max(SLOTS - self.n_running - len(self.waiting), 0)
        self.window.note_wait(self.ledger.note_delivery(tag, "", self.window.size, True, idle, self.now) / SLOTS, self.now)
        self.waiting.append((tag, seconds))
        self.start()
        if self.window.is_too_narrow():
            self.resize()

    def start(self):
        if self.waiting and self.n_running < SLOTS:
            tag, seconds = self.waiting.pop(0)
            self.n_running += 1
            self.later(seconds, self.end, tag)
            if not self.has_late_acks:
                self.ack(tag)

    def end(self, tag):
        self.n_running -= 1
        self.ends.append(self.now)
        if self.has_late_acks:
            self.ack(tag)
        self.start()

    def ack(self, tag):
        self.ledger.note_ack(tag, self.now)
        self.ledger.note_slots(0, self.now)
        self.send(self.deliver, 1)

    def resize(self):
        self.window.resize(self.least, SLOTS, MOST, self.now)
        self.sizes.append((self.now, self.window.size))
        self.send(self.deliver, 0, self.window.size)

    def tick(self):
        self.window.note_wait(0, self.now)
        self.resize()
        trip = self.round_trip(self.now)
        self.later(trip, setattr, self.ledger, "round_trip", trip)
        self.later(1, self.tick)


def _backlog(seed, mean, seconds=120):
    rng = random.Random(seed)
    return [(0, rng.expovariate(1 / mean)) for _ in range(round(SLOTS * seconds / mean))]


def a_backlog_takes_hardly_longer_than_with_celerys_own_prefetch():
    for seed, (mean, trip, late) in enumerate(itertools.product((0.05, 0.3, 1), (0.001, 0.02, 0.4), (False, True))):
        ends = [Worker(_backlog(seed, mean), lambda now: 0.001 if now < 20 else trip, late, adapts).ends
                for adapts in (False, True)]
        ratio = ends[1][-SLOTS] / ends[0][-SLOTS]
        assert ratio < 1.03, f"tasks of {mean} s, a round trip of {trip} s, late acks {late}: {ratio:.3f} times as long"


def long_tasks_on_a_quick_link_keep_the_narrowest_window():
    for late in False, True:
        worker = Worker(_backlog(1, 2), lambda _: 0.002, late)
        equal({size for _, size in worker.sizes}, {SLOTS if late else 1}, "the sizes")


def slots_that_idle_beside_an_empty_queue_do_not_widen_it():
    rng = random.Random(2)
    jobs = [(at, 0.1) for at in itertools.accumulate(rng.expovariate(10) for _ in range(3000))]
    for late in False, True:
        equal({size for _, size in Worker(jobs, lambda _: 0.002, late).sizes}, {SLOTS if late else 1}, "the sizes")


def it_narrows_again_when_the_link_has_recovered():
    worker = Worker(_backlog(3, 0.3, 240), lambda now: 0.4 if now < 30 else 0.001, True)
    equal((max(size for _, size in worker.sizes), worker.sizes[-1][1]), (MOST, SLOTS), "the widest and the last size")


def failed_tries_become_rare():
    sizes = [size for now, size in Worker(_backlog(4, 0.1, 900), lambda _: 0.03, True).sizes if now > 300]
    n_changes = sum(one != other for one, other in zip(sizes, sizes[1:]))
    assert 0 < n_changes <= 2 * math.ceil(620 / rule.MAX_PATIENCE_S), f"{n_changes} changes in ten minutes"


def the_size_stays_within_its_bounds():
    rng, window, now = random.Random(5), rule.Window(0), 0
    for _ in range(5000):
        now += rng.expovariate(0.5)
        least, most = rng.choice((1, 4, 9)), rng.choice((4, 16, 40))
        window.note_wait(rng.choice((0, 0, 0, 0.15, 1, math.inf)), now)
        window.resize(least, SLOTS, most, now)
        assert min(least, most) <= window.size <= most, f"{window.size} is not between {least} and {most}"


def doubt_leads_straight_to_celerys_own_prefetch():
    window = rule.Window(0)
    window.note_wait(math.inf, 0)
    window.resize(1, SLOTS, MOST, 0)
    equal(window.size, MOST, "the size")


def slots_beside_a_full_prefetch_wait_without_any_delivery():
    ledger = rule.Ledger(0)
    equal([ledger.note_slots(3, 1), ledger.note_slots(0, 3), ledger.note_slots(0, 9)], [0, 6, 0], "the waits")


def only_a_consumer_that_was_full_has_made_slots_wait():
    ledger = rule.Ledger(0)
    ledger.round_trip = 1
    ledger.note_delivery(1, "mails", 1, False, 0, 0)
    ledger.note_ack(1, 10)
    ledger.note_slots(0, 10)
    waits = [ledger.note_delivery(2, "exports", 1, False, 2, 10.5), ledger.note_delivery(3, "mails", 1, False, 1, 11)]
    equal((waits, dict(ledger.held)), ([0, 0.5], {"exports": 1, "mails": 1}), "the waits and the held tasks")


def the_narrowest_window_holds_what_acks_the_autoscaler_and_the_chooser_need():
    reasons = (False, False, False), (True, False, True), (False, True, False), (False, False, True)
    equal([[rule.narrowest(slots, *reason) for reason in reasons] for slots in (1, 5)], [[1, 1, 1, 1], [1, 5, 5, 3]], "the sizes")


harness.main(globals())
