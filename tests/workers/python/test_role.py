"""Plays tests/workers/role_events.txt against the Python package, and checks the pauses between its questions."""
import pathlib
import sys
from unittest import mock

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "tests/lib"), str(ROOT / "deploy/clients/python")]
import harness  # noqa: E402
from harbinger_worker._lookout import Lookout, Post  # noqa: E402
from harbinger_worker._role import Role  # noqa: E402
from harbinger_worker._service import Count  # noqa: E402


def _play(role: Role, now: float, name: str, marker: str = "", jobs: str = "") -> str:
    if name == "answer":
        role.note_answer(marker == "open", None if jobs == "refused" else int(jobs), now)
    elif name == "lose":
        role.forget_answers()
    else:
        harness.equal(name, "look", "the event")
    return "short" if role.is_short(now) else "ordinary"


def each_event_has_its_role() -> None:
    role = Role()
    for number, line in enumerate((ROOT / "tests/workers/role_events.txt").read_text().splitlines(), 1):
        if line.startswith("case "):
            role = Role()
        elif line and not line.startswith("#"):
            event, _, result = line.partition(" -> ")
            times, *words = event.split()
            first, _, last = times.partition("..")
            for milliseconds in range(int(first), int(last or first) + 1, 1000):
                harness.equal(_play(role, milliseconds / 1000, *words), result, f"line {number} at {milliseconds}, {line}")


def questions_become_rarer_only_while_they_are_refused() -> None:
    def pause(now: float, short: Count | None, marker: Count | None) -> float:
        with mock.patch("time.monotonic", return_value=now):
            post.record(short, marker)
        return post.due_at - now

    post, missing = Post("q", "w", lambda: True, lambda: None), Count(refusal=404)
    harness.equal([pause(0, missing, None), pause(12, Count(), missing), pause(60, None, None), pause(600, missing, None),
                   pause(630, Count(), Count()), pause(900, Count(), Count()), pause(901, missing, None)],
                  [1, 2, 10, 30, 1, 1, 1])


def a_connection_that_has_broken_unnoticed_gives_no_first_answer() -> None:
    def ask() -> Post:
        post = Post("q", "w", lambda: True, lambda: None)
        with mock.patch.object(lookout, "_start"):
            lookout.add(origin, post)
        lookout._work()
        return post

    origin = mock.Mock()
    lookout, count = Lookout(origin), origin.new_link.return_value.count
    count.side_effect = lambda _queue, on_answer: on_answer(Count())
    ask()
    count.side_effect = OSError
    post = ask()
    assert not post.has_answer, "the old connection's failure has counted"
    lookout._work()
    assert post.has_answer, "the new connection's failure has not counted"


harness.main(globals())
