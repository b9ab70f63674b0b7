"""Moves a short worker between its roles (CONTRACT.md, rule 13). harbinger_worker/_shift.py decides, for each queue by itself.

In the short role, RabbitMQ has no consumer of the intake, but kombu keeps a tag for it. So Celery's commands still find the
queue, and kombu does not subscribe to it again. active_queues lists the short queue in place of the work queue.

A worker that starts or reconnects waits up to 2 s for its role, and as long again for the probe. If it is short then, it never
consumes the intake, and so takes no long task from a backlog there either. `c` is the worker's Consumer.
"""
from __future__ import annotations

import time
from typing import Any, Callable

import amqp.exceptions
from harbinger_worker import _rules
from harbinger_worker._log import warn_once
from harbinger_worker._shift import Contact, Shift, can_be_short

from ._internals import logger
from ._link import KombuOrigin
from ._prefetch import Prefetch

START_POLL_S = 0.02
LEFT_TAG = "harbinger.left"  # RabbitMQ confirms the cancel of a tag that it does not know


class ShortRoles:
    """Lives as long as the connection. `subscribe` takes an intake and the queue for its twin, and may ask to reconnect."""

    def __init__(self, c: Any, pairs: dict[str, str], prefetch: Prefetch, subscribe: Callable[[str, str], None],
                 reconnect: Callable[[], None]) -> None:
        self.c, self.consumer, self.pairs, self.prefetch = c, c.task_consumer, pairs, prefetch
        self.subscribe, self.reconnect = subscribe, reconnect
        self.origin = KombuOrigin(c.connection)
        self.shifts: dict[str, Shift] = {}  # by intake
        self.is_running = True

    def stop(self) -> None:
        self.is_running = False
        self.shifts.clear()

    def forget(self, intake: str) -> None:
        """The command cancel_consumer has ended the intake's consumers."""
        self.shifts.pop(intake, None)

    def lose_twin(self, intake: str) -> None:
        if intake in self.shifts:
            self.shifts[intake].lose_twin(time.monotonic())

    def is_short(self, intake: str) -> bool:
        return intake in self.shifts and self.shifts[intake].is_short

    def choose_at_start(self, intakes: list[str]) -> None:
        """Call it before the first subscription, and follow() after that."""
        shifts = [shift for shift in map(self.shift_of, intakes) if shift]
        while any(shift.delays_twin for shift in shifts):
            time.sleep(START_POLL_S)
            for shift in shifts:
                if shift.delays_twin and shift.follow_role(True, time.monotonic()):
                    self.consumer._active_tags[shift.queue] = LEFT_TAG

    def follow(self, intake: str, cancelled: dict[str, str]) -> bool:
        """Returns whether the worker must do without the work queue. Otherwise follow that, and then call end_return().

        `cancelled` has the twins that RabbitMQ has cancelled, by their queue.
        """
        shift = self.shift_of(intake)
        if not shift:
            return False
        is_in_doubt = shift.short in cancelled and self.judge_cancel(shift, cancelled)
        if shift.follow_role(not is_in_doubt and self.may_leave(intake), time.monotonic()):
            self.leave(intake)
        if shift.is_short and self.is_running and not self.consumer.consuming_from(shift.short):
            self.subscribe(intake, shift.short)
            if self.is_running:
                self.consumer.cancel_by_queue(self.pairs[intake])
        return shift.is_short or shift.delays_twin

    def end_return(self, intake: str) -> None:
        """The worker has tried to get its twin of the work queue."""
        shift = self.shifts.get(intake)
        if not (shift and shift.is_returning):
            return
        shift.rejoin()
        self.consumer.cancel_by_queue(shift.short)
        if self.consumer._active_tags.pop(intake, None):
            try:
                self.consumer._basic_consume(self.queue_of(intake), no_ack=self.consumer.no_ack, nowait=False)
            except (amqp.exceptions.AccessRefused, amqp.exceptions.NotFound):
                self.reconnect()  # as plain Celery does when its queue is deleted, and it then declares the queue again

    def shift_of(self, intake: str) -> Shift | None:
        def is_wanted() -> bool:
            return self.shifts.get(intake) is shift

        if intake in self.shifts or not self.is_running:
            return self.shifts.get(intake)
        if self.queue_of(intake).auto_delete:
            warn_once("auto-delete", intake, f"this worker takes long tasks of '{intake}' too, because RabbitMQ could delete "
                                             "that auto-delete queue if the worker left it.")
            return None
        if not can_be_short(intake, self.pairs[intake]):
            return None
        # The worker looks once a second, so it needs no news. Without a second connection it stays ordinary.
        contact = Contact(self.origin, is_wanted, lambda: None, lambda _queue, on_answer: on_answer(_rules.UNANSWERED))
        shift: Shift = Shift(intake, self.pairs[intake], contact, time.monotonic())
        self.shifts[intake] = shift
        shift.start()
        return shift

    def queue_of(self, intake: str) -> Any:
        return next(queue for queue in self.consumer.queues if queue.name == intake)

    def may_leave(self, intake: str) -> bool:
        """A quorum intake counts a cancelled consumer until its tasks are acked, and so would have one worker too many."""
        is_quorum = (self.queue_of(intake).queue_arguments or {}).get("x-queue-type") == "quorum"
        return not (is_quorum and self.prefetch.ledger.held[self.consumer._active_tags[intake]])

    def leave(self, intake: str) -> None:
        tag, self.consumer._active_tags[intake] = self.consumer._active_tags[intake], LEFT_TAG
        self.prefetch.consumers.subscriptions.pop(tag, None)
        self.prefetch.consumers.cancel(tag)

    def judge_cancel(self, shift: Shift, cancelled: dict[str, str]) -> bool:
        """Returns whether the cause is still unknown. It was a consumer timeout if the short queue has been there all along."""
        watch = shift.watch("cancel", shift.short, _rules.DOUBTED_PROBES)
        if not (watch.has_failed or watch.is_usable):
            return True
        shift.end_watch("cancel")
        if self.prefetch.ledger.held[cancelled.pop(shift.short)] and not watch.has_failed:
            logger.warning("RabbitMQ has cancelled the consumer of '%s', as it does at a consumer timeout. Reconnecting.",
                           shift.short)
            self.reconnect()
            return True
        return False
