"""A seeded sequence of operations by three workers and a producer.

After each operation the sequence waits until the queue has come to rest, and no delay decides that. The clients know
how many jobs must be waiting: those that were published, less those that they hold, have finished, have purged or have
seen as dead letters. The queue is at rest when it reports that number, and no consumer has room while a job waits.

An operation is chosen only if RabbitMQ's answer to it does not depend on timing. Above all, jobs become available only
while at most one consumer has room for them.
"""
import collections
import dataclasses
import datetime
import decimal
import math
import random

from pika import spec
from scene import EXCHANGE, QUEUE, documented, harness


def _number(event):
    return int(event.body.split(b":")[0])


@dataclasses.dataclass
class Held:
    job: int
    owner: str  # the consumer's tag, or a name for the basic.get


class Worker:
    """A channel with at most one consumer."""

    def __init__(self, channel, transacted):
        self.channel, self.transacted = channel, transacted
        self.consumer, self.prefetch, self.no_ack = None, 0, False
        self.held = {}  # by delivery tag
        self.uncommitted = {}  # delivery tag: "ack", "drop", "requeue" or "release"
        self.unpublished = []  # jobs that were published in the open transaction

    def has_room(self, without=()):
        used = sum(held.owner == self.consumer for tag, held in self.held.items() if tag not in without)
        return self.consumer is not None and (self.no_ack or self.prefetch == 0 or used < self.prefetch)

    def unsettled(self):
        return [tag for tag in self.held if tag not in self.uncommitted]


class Sequence:
    def __init__(self, scene, seed):
        self.scene, self.random = scene, random.Random(seed)
        self.limit = scene.arguments.get("x-delivery-limit", math.inf)
        self.waiting = set()
        self.returns = collections.Counter()  # how often each job has come back from a worker
        self.counted = collections.Counter()  # those returns that count against the delivery limit
        self.is_from_4_3 = harness.rabbitmq_version() >= (4, 3)
        self.dying = set()  # the jobs whose dead letter must arrive
        self.n_consumers = 0
        self.has_asked = False  # Harbinger takes no jobs until a worker asks for one
        self.steps_aside = self.limit < 3
        scene.dead.on_event = self._on_dead_letter
        self.workers = [self._open(index) for index in range(3)]

    # --- what the clients know ---

    def _open(self, index):
        """The first two workers share a connection."""
        name = f"worker {index}"
        channel = self.scene.channel(name) if index == 2 else self.scene.connection.channel(name)
        worker = Worker(channel, transacted=self.random.random() < 0.25)
        channel.on_event = lambda event: self._on_event(worker, event)
        if worker.transacted:
            self.scene.call(channel, spec.Tx.Select())
        return worker

    def _on_event(self, worker, event):
        if event.name not in ("Basic.Deliver", "Basic.GetOk"):
            return
        tag = event.fields["delivery_tag"]
        assert _number(event) in self.waiting, f"{worker.channel.name} got a job that does not wait: {event}"
        self.waiting.remove(_number(event))
        if event.name == "Basic.GetOk" or not worker.no_ack:
            worker.held[tag] = Held(_number(event), event.fields.get("consumer_tag", f"get {tag}"))

    def _on_dead_letter(self, event):
        self.dying.discard(_number(event))

    def _settled(self, worker, tag, outcome):
        """A release is a requeue by basic.nack or basic.recover, which RabbitMQ 4.3 does not count."""
        job, comes_back = worker.held.pop(tag).job, outcome in ("requeue", "release")
        self.returns[job] += comes_back
        self.counted[job] += comes_back and not (outcome == "release" and self.is_from_4_3)
        if outcome == "drop" or self.counted[job] > self.limit:
            self.dying.add(job)
        elif comes_back:
            self.waiting.add(job)

    def _consumer_count(self):
        owners = {(worker, worker.consumer) for worker in self.workers if worker.consumer is not None}
        if self.scene.is_quorum and (self.steps_aside or not self.scene.differs("consumer count")):
            owners |= {(worker, held.owner) for worker in self.workers for held in worker.held.values()}
        return len(owners)

    def _is_at_rest(self):
        counts = self.scene.counts()
        return (counts == (len(self.waiting), self._consumer_count()) and not self.dying
                and not (self.waiting and self._with_room()))

    def _rest(self):
        scene = self.scene
        scene.network.wait(self._is_at_rest, lambda: (
            f"the queue at rest with {self._consumer_count()} consumers; it reports {scene.counts()}; waiting "
            f"{sorted(self.waiting)}, dying {self.dying}, with room {[w.channel.name for w in self._with_room()]}"))
        if self.waiting and self.has_asked and not self.steps_aside and scene.differs("jobs in transit"):
            scene.wait_held(len(self.waiting))
        if "x-max-priority" in scene.arguments and documented("order of dead letters"):
            scene.dead.events.sort(key=_number)
            for letter in scene.dead.events:
                del letter.fields["delivery_tag"]
        for channel in [worker.channel for worker in self.workers] + [scene.dead]:
            scene.receive(channel, len(channel.events))

    # --- which operations have one possible outcome ---

    def _with_room(self):
        return [worker for worker in self.workers if worker.has_room()]

    def _may_return(self, worker, tags, leaves=False):
        takers = [w for w in self.workers if (w.has_room(tags) and not leaves if w is worker else w.has_room())]
        if tags and len(takers) > 1:
            return False
        # RabbitMQ 3.10 raises a consumer's prefetch for each job that it returns beyond the delivery limit.
        if harness.rabbitmq_major() < 4 and not leaves and any(
                worker.held[tag].owner == worker.consumer and self.returns[worker.held[tag].job] == self.limit for tag in tags):
            return False
        if self.scene.is_quorum and documented("order of returned jobs"):
            jobs = sorted(job for job in self.waiting if self.returns[job]) + [worker.held[tag].job for tag in tags]
            return jobs == sorted(jobs) and len({worker.held[tag].owner for tag in tags}) <= 1
        return True

    # --- operations; each returns False if it is not possible now ---

    def _priority(self):
        """A quorum queue gets only those that it serves like a job without one."""
        if not self.scene.is_quorum:
            return self.random.randrange(8)
        priority = self.random.randrange(5 if documented("priorities") else 8)
        return 4 if self.is_from_4_3 and documented("order of returned jobs") else priority

    def _properties(self):
        choices = {
            "content_type": "application/json", "content_encoding": "utf-8", "delivery_mode": self.random.choice([1, 2]),
            "priority": self._priority(),
            "correlation_id": f"c{self.random.randrange(99)}", "reply_to": "answers", "expiration": "3600000",
            "message_id": f"m{self.random.randrange(5)}", "type": self.random.choice(["mail", "report"]),
            "user_id": "guest", "app_id": "shop",
            "headers": self.random.choice([
                {}, {"job_type": "résumé"}, {"n": -7, "big": 1 << 40, "flag": True, "none": None, "raw": b"\xff\x00"},
                {"list": [1, "two", {"three": 3}], "price": decimal.Decimal("1.25"), "at": datetime.datetime(2020, 1, 2)}]),
        }
        return {name: value for name, value in choices.items() if self.random.random() < (0.8 if name == "priority" else 0.4)}

    def publish(self, _):
        if len(self._with_room()) > 1 or len(self.waiting) > 20:
            return False
        # Of several jobs that are on their way to a free consumer, an urgent one may or may not overtake the others.
        is_race = "x-max-priority" in self.scene.arguments and self._with_room()
        for _ in range(1 if is_race else self.random.choice([1, 1, 3, 6])):
            route = self.random.choice([{}, {"exchange": EXCHANGE, "key": "job.mail"}])
            self.waiting.add(self.scene.n_published + 1)
            self.scene.publish(size=self.random.choice([0, 0, 0, 3000, 200000]), **route, **self._properties())
        return True

    def publish_expiring(self, _):
        """RabbitMQ expires only the head of a queue."""
        if self.waiting or self._with_room() or not documented("order of dead letters"):
            return False
        self.dying.add(self.scene.n_published + 1)
        self.scene.publish(**{**self._properties(), "expiration": self.random.choice(["1", "30"])})
        return True

    def publish_in_transaction(self, worker):
        if not worker.transacted or worker.uncommitted:
            return False
        worker.channel.send(spec.Basic.Publish(routing_key=QUEUE), {}, self.scene.next_body())
        worker.unpublished.append(self.scene.note(worker.channel.name, self.scene.n_published))
        return self.commit(worker) if len(self._with_room()) <= 1 and self.random.random() < 0.6 else self.rollback(worker)

    def consume(self, worker):
        if worker.consumer is not None:
            return False
        self.n_consumers += 1
        self.has_asked = True
        worker.consumer, worker.prefetch = f"consumer {self.n_consumers}", self.random.choice([1, 1, 1, 2, 3, 5, 0])
        worker.no_ack = self.random.random() < 0.08
        self.scene.consume(worker.channel, worker.prefetch, worker.consumer, no_ack=worker.no_ack)
        return True

    def cancel(self, worker):
        if worker.consumer is None:
            return False
        self.scene.call(worker.channel, spec.Basic.Cancel(worker.consumer))
        worker.consumer = None
        return True

    def get(self, worker):
        no_ack = self.random.random() < 0.3
        answer = self.scene.get(worker.channel, no_ack, len(self.waiting))
        self.has_asked = True
        if no_ack and answer.name == "Basic.GetOk":
            del worker.held[answer.fields["delivery_tag"]]
        return True

    def _settle(self, worker, outcome):
        if not worker.unsettled():
            return False
        tag, multiple = self.random.choice(worker.unsettled()), self.random.random() < 0.3
        tags = [other for other in worker.unsettled() if other == tag or (multiple and other < tag)]
        if outcome == "requeue" and (worker.uncommitted or not self._may_return(worker, tags)):
            return False
        is_nack = outcome != "ack" and (multiple or self.random.random() < 0.5)
        effect = "release" if is_nack and outcome == "requeue" else outcome
        if not worker.transacted:
            for other in tags:
                self._settled(worker, other, effect)
        else:
            worker.uncommitted.update(dict.fromkeys(tags, effect))
        if outcome == "ack":
            self.scene.send(worker.channel, spec.Basic.Ack(tag, multiple))
        elif is_nack:
            self.scene.send(worker.channel, spec.Basic.Nack(tag, multiple, outcome == "requeue"))
        else:
            self.scene.send(worker.channel, spec.Basic.Reject(tag, outcome == "requeue"))
        if worker.transacted and outcome == "requeue":
            self.random.choice([self.commit, self.rollback])(worker)
        return True

    def ack(self, worker):
        return self._settle(worker, "ack")

    def drop(self, worker):
        return self._settle(worker, "drop")

    def requeue(self, worker):
        return self._settle(worker, "requeue")

    def commit(self, worker):
        if not worker.transacted:
            return False
        for tag, outcome in worker.uncommitted.items():
            self._settled(worker, tag, outcome)
        self.waiting.update(worker.unpublished)
        worker.uncommitted, worker.unpublished = {}, []
        return bool(self.scene.call(worker.channel, spec.Tx.Commit()))

    def rollback(self, worker):
        if not worker.transacted:
            return False
        worker.uncommitted, worker.unpublished = {}, []
        return bool(self.scene.call(worker.channel, spec.Tx.Rollback()))

    def _return_all(self, worker, leaves):
        if not self._may_return(worker, list(worker.held), leaves):
            return False
        for tag in list(worker.held):
            self._settled(worker, tag, "requeue" if leaves else "release")
        return True

    def recover(self, worker):
        if worker.uncommitted or not self._return_all(worker, leaves=False):
            return False
        return bool(self.scene.call(worker.channel, spec.Basic.Recover(requeue=True)))

    def leave(self, worker):
        """The channel ends by a close, by an error, or with its connection."""
        if not self._return_all(worker, leaves=True):
            return False
        index, channel = self.workers.index(worker), worker.channel
        way = self.random.choice(["close", "bad tag", "missing queue"] + ["crash", "disconnect"] * (index == 2))
        if way == "close":
            self.scene.call(channel, spec.Channel.Close(200, "", 0, 0))
        elif way == "bad tag":
            self.scene.call(channel, spec.Basic.Ack(9999))
        elif way == "missing queue":
            self.scene.call(channel, spec.Queue.Declare(queue="missing", passive=True))
        elif way == "disconnect":
            self.scene.call(channel.connection.channels[0], spec.Connection.Close(200, "", 0, 0))
        if index == 2:
            self.scene.note(channel.name, "> the socket is closed")
            channel.connection.drop()
        self.workers[index] = self._open(index)
        return True

    def purge(self, worker):
        self.scene.call(worker.channel, spec.Queue.Purge(queue=QUEUE))
        self.waiting.clear()
        return True

    def declare(self, worker):
        """The application's own declaration. Its counts are those that the sequence waits for."""
        self.scene.note(worker.channel.name, "> declare")
        answer = worker.channel.call(spec.Queue.Declare(queue=QUEUE, durable=True, arguments=self.scene.arguments))
        harness.equal(answer.fields, {"queue": QUEUE, "message_count": len(self.waiting),
                                      "consumer_count": self._consumer_count()}, answer.name)
        return True

    def _delete(self):
        self.scene.call(self.scene.observer, spec.Queue.Delete(queue=QUEUE))
        for worker in self.workers:
            if worker.consumer is not None:
                self.scene.receive(worker.channel)
            if worker.unsettled():
                self.scene.send(worker.channel, spec.Basic.Ack(worker.unsettled()[-1], True))
            self.scene.call(worker.channel, spec.Basic.Get(queue=QUEUE))

    def run(self, steps):
        weights = {self.publish: 14, self.publish_expiring: 6, self.publish_in_transaction: 4, self.consume: 9,
                   self.cancel: 4, self.get: 5, self.ack: 22, self.drop: 7, self.requeue: 10, self.commit: 12,
                   self.rollback: 3, self.recover: 2, self.leave: 4, self.purge: 1, self.declare: 2}
        while steps > 0:
            operation = self.random.choices(list(weights), list(weights.values()))[0]
            if operation(self.random.choice(self.workers)):
                self._rest()
                steps -= 1
        self._delete()
