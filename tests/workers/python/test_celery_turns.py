"""The pure rule by which a Celery worker shares its time between its queues."""
import pathlib
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "tests/lib"), str(ROOT / "deploy/examples/celery")]
import harness  # noqa: E402
from harbinger_celery_turns import Turns, estimate  # noqa: E402
from harness import equal  # noqa: E402


def _play(turns, heads, count, backlogs=None, processes=1):
    """Each queue's name is a letter, and its tasks never run out."""
    return "".join(turns.choose(heads, backlogs or {}, processes) for _ in range(count))


def the_estimate_comes_from_the_id():
    got = [estimate({"x-harbinger-id": text}) for text in
           ("a-1-2-f4240/shop/mail", "a-1-2-7a120", "a-1-2-0/k", "a-1-2-x/k", "a-1", "a-1-2-" + "f" * 400, "a-1-2-3z", 7, None)]
    equal(got, [1.0, 0.5, 1e-6, None, None, None, None, None, None], "the estimates")


def only_tasks_that_are_ordered_by_their_estimate_have_one():
    got = [estimate({"x-harbinger-id": "a-1-2-f4240/k", "x-harbinger-reason": reason})
           for reason in ("shadow", "static", "producer_priority", "family", ["shadow"])]
    equal(got, [None, None, None, 1.0, 1.0], "the estimates")


def queues_get_the_same_time():
    equal(_play(Turns(), {"L": 4, "s": 1}, 15), "sssLs" * 3, "the turns")


def queues_of_similar_tasks_take_turns():
    equal(_play(Turns(), {"a": 1, "b": 2}, 200), "ab" * 100, "the turns")


def after_its_budget_a_queue_has_every_other_turn():
    for backlog, processes, budget in (0, 1, 4), (0, 3, 12), (30, 1, 20):
        played = _play(Turns(), {"L": 4, "s": 1}, 5 * budget + 20, {"L": backlog}, processes)
        equal(played, "sssLs" * budget + "Ls" * 10, f"the turns with a backlog of {backlog} and {processes} processes")


def only_an_empty_queue_gets_a_new_budget():
    for backlogs, wanted in ({}, "sssLs"), ({"L": 1}, "LsLsL"):
        turns = Turns()
        _play(turns, {"L": 4, "s": 1}, 20)
        turns.forget_empty((), backlogs)
        equal(_play(turns, {"L": 4, "s": 1}, 5), wanted, f"the turns after {backlogs}")


def longer_tasks_use_up_no_budget_of_a_middle_queue():
    played = _play(Turns(), {"L": 64, "m": 8, "s": 1}, 73, processes=3)
    equal([played.count(queue) for queue in "Lms"], [1, 8, 64], "the numbers of tasks")


def a_new_flood_does_not_stop_a_queue_that_has_long_been_busy():
    turns = Turns()
    _play(turns, {"s": 1}, 10000)
    equal(_play(turns, {"s": 1, "L": 4}, 11), "L" + "ssssL" * 2, "the turns")


def a_queue_that_keeps_up_with_turns_keeps_up_beside_a_flood():
    """With one task of each queue in turn, the long tasks can have 91 % of the time. They need 80 %."""
    turns, now, started, longest_wait = Turns(), 0, 0, 0
    while now < 100_000:
        waiting = now // 25 + 1 - started
        heads = {"s": 2, "L": 20} if waiting else {"s": 2}
        chosen = turns.choose(heads, {"s": 10 ** 6, "L": max(waiting - 1, 0)}, 1)
        if chosen == "L":
            longest_wait, started = max(longest_wait, now - 25 * started), started + 1
        now += heads[chosen]
    assert longest_wait <= 5 * 20, longest_wait


def a_rotation_serves_each_waiting_queue_in_turn():
    turns = Turns()
    equal("".join(turns.rotate(waiting) for waiting in ("abc", "abc", "abc", "abc", "ab", "ab", "abc")), "abcabac", "the turns")


harness.main(globals())
