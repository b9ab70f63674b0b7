"""Plays tests/workers/aside_events.txt against the Python package."""
import math
import pathlib
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "tests/lib"), str(ROOT / "deploy/clients/python")]
import harness  # noqa: E402
from harbinger_worker._aside import Aside, Delivery  # noqa: E402


class Player:
    def __init__(self):
        self.aside, self.candidates = Aside(), {}

    def deliver(self, now, tag, job_id, priority, *facts):
        pairs = [fact.split("=") for fact in facts if "=" in fact]
        headers = {"x-harbinger-id": job_id, **{name: int(value) if value.isdigit() else value for name, value in pairs}}
        job = self.aside.note_arrival(Delivery(int(tag), "twin", "again" in facts, int(priority), headers, "short" in facts), now)
        self.candidates[tag] = job
        return "aside" if job and self.aside.add_unseen(job, now) else "shown"

    def requeue(self, now, tag, is_rejection=False):
        job = self.candidates[tag]
        if not (job and self.aside.admits(job)):
            return "passed"
        self.aside.add_failed(job, now, is_rejection)
        return "aside"

    def reject(self, now, tag):
        return self.requeue(now, tag, is_rejection=True)

    def rejections(self, _now):
        return " ".join(map(str, self.aside.take_rejections())) or "none"

    def due(self, now):
        return " ".join(map(str, self.aside.take_due(now))) or "none"

    def cancel(self, _now):
        return " ".join(map(str, self.aside.take_all())) or "none"

    def ask(self, now):
        return "yes" if self.aside.begin_count(now) else "no"

    def count(self, now, answer):
        self.aside.end_count(math.inf if answer == "refused" else int(answer), now)
        return ""


def _expand(words):
    if not words or ".." not in words[0]:
        return [words]
    first, last = map(int, words[0].split(".."))
    return [[str(tag), *words[1:]] for tag in range(first, last + 1)]


def each_event_has_its_result():
    player = Player()
    for number, line in enumerate((ROOT / "tests/workers/aside_events.txt").read_text().splitlines(), 1):
        if line.startswith("case "):
            player = Player()
        elif line and not line.startswith("#"):
            event, _, result = line.partition(" -> ")
            milliseconds, name, *words = event.split()
            for each in _expand(words):
                harness.equal(getattr(player, name)(int(milliseconds) / 1000, *each), result, f"line {number}, {line}")


harness.main(globals())
