"""A scene with a short queue and its marker. It plays the daemon, which creates both, and opens the marker by consuming it."""
import threading

import pika
import way_back
from harness import equal
from scene import Scene, wait_until

# The scenes play side by side. A start takes much CPU time, and a new worker waits only 2 s for its first answer.
_one_start = threading.Lock()


class ShortScene(Scene):
    def __init__(self, driver):
        super().__init__(driver, is_packaged=True)
        self.short, self.marker = f"{self.work}.only-short", f"{self.work}.only-short.open"
        self._marker_tag = None

    def declare_short(self, arguments=None):
        self.declare(self.short, arguments)
        self.declare(self.marker)

    def open_marker(self):
        self._marker_tag = self.channel.basic_consume(self.marker, print)

    def close_marker(self):
        self.channel.basic_cancel(self._marker_tag)

    def forward_short(self, body, headers=None, **properties):
        self.channel.basic_publish(way_back.route_to(self.channel, self.short), self.intake, body,
                                   pika.BasicProperties(headers={"x-harbinger-id": body, **(headers or {})}, **properties))

    def start_worker(self, *flags, only="short", **options):
        """Returns when the worker has asked for its first twin, of whichever queue."""
        with _one_start:
            n_twins = len(self.twins())
            worker = self.start(*flags, twins=0, only=only, **options)
            wait_until(lambda: len(self.twins()) > n_twins, "the first twin")
        return worker

    def twins(self):
        return self.wire.subscriptions(self.work) + self.wire.subscriptions(self.short)

    def questions(self, queue):
        return sum(frame.method.queue == queue for frame in self.wire.frames("Queue.Declare"))

    def wait_questions(self, count):
        """Waits until the worker has asked for the marker so many more times."""
        wanted = self.questions(self.marker) + count
        wait_until(lambda: self.questions(self.marker) >= wanted, f"{count} more questions")

    def wait_consumers(self, **wanted):
        """Takes the number of consumers of `intake`, `work` or `short`."""
        def found():
            return {name: self.consumers(getattr(self, name)) for name in wanted}
        wait_until(lambda: found() == wanted, lambda: f"the consumers {wanted}, not {found()}")

    def wait_short(self):
        self.wait_consumers(intake=0, work=0, short=1)

    def wait_ordinary(self):
        self.wait_consumers(intake=1, work=1, short=0)

    def wait_entry(self, **wanted):
        """Waits until the queue's entry in the latest status has these members. None stands for one that is left out."""
        def found():
            self.read_reports()
            return [{name: entry.get(name) for name in wanted} for status in self.statuses[-1:] for entry in status["queues"]]
        wait_until(lambda: found() == [wanted], lambda: f"a status with {wanted}, not {found()}")

    def expect_balance(self):
        """Since its first twin, the only consumer has never been on the intake without a twin on the work queue."""
        twins, queues, has_had_twin = {}, [], False
        for _, _, method in list(self.wire.sent):
            if method.NAME == "Basic.Cancel":
                queues.remove(twins.get(method.consumer_tag, self.intake))
            elif method.NAME == "Basic.Consume" and "x-priority" not in (method.arguments or {}):
                queues.append(method.queue)
                if method.queue != self.intake:
                    twins[method.consumer_tag], has_had_twin = method.queue, True
            assert not has_had_twin or queues.count(self.intake) <= queues.count(self.work), f"{queues} after {method}"

    def expect_unnoticed(self, worker):
        equal([event for name in ("cancelled", "recovered", "disconnected") for event in worker.events(name)], [],
              "what the application has heard")
        equal({job["consumer"] for job in worker.events("job")} - {worker.tag}, set(), "other consumer tags")
