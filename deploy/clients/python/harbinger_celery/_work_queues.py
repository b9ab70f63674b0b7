"""Consumes a work queue whenever it exists and the worker consumes its intake. `c` is the worker's Consumer.

The work queues stay out of `task_queues`. Celery would bind each queue in there to an exchange, for delayed delivery even
with `no_declare`, and a task would then reach both queues. It would also fail to start while the work queue is missing.

So the worker never declares or binds a work queue, and needs only read permission on it. It goes on consuming the intake, so that
tasks keep running while the daemon is down. There it rejects the tasks that have died in the work queue, without running them
(CONTRACT.md, rule 11).

The commands add_consumer and cancel_consumer for an intake cover its work queue too. Scripts also give them the work queue's
name, which active_queues lists. That changes nothing, because the script would not have got this name from plain Celery.
The same holds for the short queue, to which _short.py moves a short worker's twin.

A worker with the solo pool finds a new work queue only between tasks. If it has several queues, its first task can delay their
subscriptions. When a task outlasts the consumer timeout on RabbitMQ 4.3, the worker reconnects, as plain Celery does.
"""
from __future__ import annotations

import functools
import time
from typing import Any, Callable

import amqp.exceptions
import kombu
from harbinger_worker._deaths import is_work_queue
from harbinger_worker._role import short_queue_of

from ._chooser import Chooser
from ._deliveries import has_come_back, is_dead_task, restore_task, restore_unordered_task
from ._internals import is_4_3_or_later, is_short_worker, logger
from ._pairs import WORK_PREFIX, work_queues_of
from ._prefetch import Prefetch
from ._scout import Search
from ._short import ShortRoles


class WorkQueues:
    def __init__(self, c: Any, prefetch: Prefetch, chooser: Chooser | None, reconnect: Callable[[], None]) -> None:
        self.prefetch, self.chooser, self.reconnect = prefetch, chooser, reconnect
        self.pairs = work_queues_of(c.app)
        self.roles: ShortRoles | None = None  # in a short worker
        self.timer: Any = None
        self.forbidden: set[str] = set()
        self.cancelled: dict[str, str] = {}  # by work queue, the consumer that RabbitMQ may have ended for a timeout
        self.searches = {work: Search(work) for work in self.pairs.values()}
        self.warned: set[str] = set()  # the intakes whose missing work queue has been logged
        c.add_task_queue = functools.partial(self.obey_unless_work_queue, c, c.add_task_queue)
        c.cancel_task_queue = functools.partial(self.obey_unless_work_queue, c, c.cancel_task_queue)

    def obey_unless_work_queue(self, c: Any, obey: Callable[..., None], queue: str, *arguments: Any, **options: Any) -> None:
        """Celery would declare a work queue without its arguments, and exit at the refusal. A broadcast can also name the work
        queue of another worker's intake."""
        is_own = any(is_work_queue(queue, work) for work in self.pairs.values())
        if is_own or (str(queue).startswith(f"{WORK_PREFIX}.") and queue not in c.app.amqp.queues):
            logger.info("Ignoring the command for '%s'. A work queue follows the commands for the application's queue.", queue)
        else:
            obey(queue, *arguments, **options)

    def start(self, c: Any) -> None:
        consumer = c.task_consumer
        self.cancelled.clear()
        if is_short_worker(c):
            self.roles = ShortRoles(c, self.pairs, self.prefetch, functools.partial(self.subscribe, c), self.reconnect)
        for queue in consumer.queues:
            self.screen_intake(queue)
        consumer.add_queue = functools.partial(self.add_queue, c, consumer.add_queue)
        consumer.cancel_by_queue = functools.partial(self.cancel_by_queue, consumer.cancel_by_queue)
        # With gevent or eventlet, timers run in other greenlets. call_soon() leads back to the one that owns the connection.
        self.timer = c.timer.call_repeatedly(1.0, c.call_soon, (self.follow_intakes, c))
        consumer.consume = functools.partial(self.first_consume, c, consumer.consume)

    def stop(self) -> None:
        if self.timer is not None:
            self.timer.cancel()
        self.timer = None
        if self.roles:
            self.roles.stop()

    def first_consume(self, c: Any, consume: Callable[[], None]) -> None:
        """Celery's event loop begins with this call. The solo pool is blocked by its first task, so the work queues are found
        before one can arrive, and get their consumers together with the intakes."""
        c.task_consumer.consume = consume
        for search in self.searches.values():
            search.exists, search.missed_at, search.scout.is_missing = False, 0.0, False
        intakes = [queue.name for queue in c.task_consumer.queues if queue.name in self.pairs]
        if self.roles:
            self.roles.choose_at_start(intakes)
        found = [intake for intake in intakes if self.is_short(intake) or self.searches[self.pairs[intake]].finds(c)]
        consume()
        for intake in found:
            self.follow(c, intake)

    def is_short(self, intake: str) -> bool:
        return self.roles is not None and self.roles.is_short(intake)

    def screen_intake(self, queue: Any) -> None:
        """The worker gets the tasks that Harbinger does not take, among them those that come back from the work queue."""
        if queue.name in self.pairs:
            queue.consume = functools.partial(self.consume_intake, queue)

    def consume_intake(self, queue: Any, tag: str, callback: Callable[[Any], None], **options: Any) -> Any:
        def deliver(message: Any) -> None:
            work = self.pairs[queue.name]
            if not has_come_back(message):
                restore_unordered_task(message, queue.name, work)
            elif no_ack or not is_dead_task(message, queue.name):  # without acks it cannot be rejected
                restore_task(message, queue.name, work)
            else:  # the intake's rules decide where it goes
                queue.channel.basic_reject(message.delivery_tag, requeue=False)
                return
            callback(message)

        no_ack = queue.no_ack if options.get("no_ack") is None else options["no_ack"]
        return type(queue).consume(queue, tag, deliver, **options)

    def add_queue(self, c: Any, add: Callable[[Any], Any], queue: Any) -> Any:
        """The command add_consumer leads here."""
        added = add(queue)
        if added.name in self.pairs:
            self.screen_intake(added)
            c.call_soon(self.follow_intakes, c)
        return added

    def cancel_by_queue(self, cancel: Callable[[str], None], queue: Any) -> None:
        """The command cancel_consumer leads here."""
        name = getattr(queue, "name", queue)
        cancel(name)
        if name in self.pairs:
            cancel(self.pairs[name])
            if self.roles:
                self.roles.forget(name)
                cancel(short_queue_of(self.pairs[name]))

    def follow_intakes(self, c: Any) -> None:
        consumer = c.task_consumer
        if self.timer is None:
            return
        intakes = [intake for intake in self.pairs if consumer.consuming_from(intake)]
        served = {intake for intake in intakes if self.follow(c, intake)}
        if self.timer is None:  # the worker is about to reconnect
            return
        unserved = {intake for intake in set(intakes) - served if intake in self.warned or not self.awaits_answer(intake)}
        for intake in unserved - self.warned:
            logger.warning("The work queue '%s' is missing, forbidden or down. Tasks are not ordered until it is there. If the "
                           "daemon's work queue has another name, pass that to use_work_queue as work=, or write %s=WORK in "
                           "HARBINGER_WORKER_QUEUES.", self.pairs[intake], intake)
        self.warned = unserved
        if self.chooser:
            self.chooser.count_backlogs({intake: short_queue_of(work) if self.is_short(intake) else work
                                         for intake, work in self.pairs.items() if intake in served})

    def awaits_answer(self, intake: str) -> bool:
        """A slow answer about a work queue does not show that anything is wrong with it."""
        return self.searches[self.pairs[intake]].scout.is_asking()

    def follow(self, c: Any, intake: str) -> bool:
        """Returns whether the worker now has the twin that its role calls for."""
        if not self.roles:
            return self.follow_work_queue(c, intake)
        if not c.task_consumer.consuming_from(intake):  # a command has come while the worker waited for RabbitMQ
            return False
        if self.roles.follow(intake, self.cancelled):
            return True
        is_served = self.follow_work_queue(c, intake)
        self.roles.end_return(intake)
        return is_served

    def follow_work_queue(self, c: Any, intake: str) -> bool:
        """Returns whether the worker now consumes the intake's work queue."""
        consumer, work = c.task_consumer, self.pairs[intake]
        if self.timer is None or work in self.forbidden:
            return False
        if consumer.consuming_from(work):
            return True
        if not self.searches[work].finds(c):
            self.cancelled.pop(work, None)
        elif work in self.cancelled and self.prefetch.ledger.held[self.cancelled.pop(work)]:
            # The queue is still there, so it has taken an overdue task back. Plain Celery reconnects then, and forgets the tasks
            # that wait for their ETA. Otherwise those would be received again, and run twice.
            logger.warning("RabbitMQ has cancelled the consumer of '%s', as it does at a consumer timeout. Reconnecting.", work)
            self.reconnect()
        else:
            self.searches[work].exists = False
            self.subscribe(c, intake, work)
        return bool(consumer.consuming_from(work))

    def subscribe(self, c: Any, intake: str, work: str) -> None:
        """`work` is the work queue or the short queue."""
        queue = c.task_consumer.add_queue(kombu.Queue(work, no_declare=True))
        queue.consume = functools.partial(self.consume_work, c, intake, work)
        queue.is_harbinger_work = True
        try:
            c.task_consumer.consume()
        except amqp.exceptions.AMQPNotImplementedError:
            self.prefetch.has_quorum_work = True
            raise  # RabbitMQ has closed the connection, and Celery reconnects
        except (amqp.exceptions.AccessRefused, amqp.exceptions.NotFound) as error:
            if isinstance(error, amqp.exceptions.AccessRefused):
                logger.error("Give the worker's user read permission on '%s', and restart the worker: %s", work, error)
                self.forbidden.add(work)
            self.reconnect()  # RabbitMQ has closed the channel, and with it the other consumers

    def consume_work(self, c: Any, intake: str, source: str, tag: str, callback: Callable[[Any], None], **options: Any) -> None:
        """Replaces kombu's Queue.consume() for a work queue or a short queue."""
        consumer, work, requeued = c.task_consumer, self.pairs[intake], self.prefetch.requeued

        def deliver(message: Any) -> None:
            requeued.note_arrival(work, message, time.monotonic(), is_short=source != work)
            restore_task(message, intake, work)
            callback(message)

        def forget() -> None:
            if c.task_consumer is consumer and consumer.channel.is_open:
                consumer.cancel_by_queue(source)
                if is_4_3_or_later(c):  # earlier versions close the channel at a timeout
                    self.cancelled[source] = tag
                if self.roles and source != work:
                    self.roles.lose_twin(intake)
                    self.follow_intakes(c)

        # Without on_cancel, Celery reconnects when the work queue is deleted or its node fails, and repeats unacknowledged tasks.
        consumer.channel.basic_consume(source, tag, callback=deliver, on_cancel=lambda _: c.call_soon(forget), **options)
