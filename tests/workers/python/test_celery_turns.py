"""The pure rule by which a Celery worker shares its time between its queues."""
import pathlib
import random
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
# The module is loaded without its package, which needs Celery.
sys.path[:0] = [str(ROOT / "tests/lib"), str(ROOT / "deploy/clients/python/harbinger_celery")]
import harness  # noqa: E402
from _turns import Turns, estimate, is_overdue  # noqa: E402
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
    for backlog, processes, budget in (0, 1, 6), (0, 3, 18), (30, 1, 20):
        played = _play(Turns(), {"L": 4, "s": 1}, 10 * budget + 40, {"L": backlog}, processes)
        assert played.endswith(("Ls" * 10, "sL" * 10)), played
        assert 4 * budget - 4 <= played.count("s") - played.count("L") <= 4 * budget, played


def the_shorter_queues_share_the_time_of_their_turns():
    played = _play(Turns(), {"L": 24, "m": 4, "s": 1}, 3000, {"m": 10 ** 6})[-900:]
    assert abs(played.count("s") - 4 * played.count("m")) <= 40, played
    assert abs(played.count("s") + 4 * played.count("m") - 5 * played.count("L")) <= 10, played


def only_an_empty_queue_gets_a_new_budget():
    for backlogs, wanted in ({}, 2), ({"L": 1}, 5):
        turns = Turns()
        _play(turns, {"L": 4, "s": 1}, 60)
        turns.forget_empty((), backlogs)
        equal(_play(turns, {"L": 4, "s": 1}, 10).count("L"), wanted, f"the long tasks after {backlogs}")


def longer_tasks_use_up_no_budget_of_a_middle_queue():
    played = _play(Turns(), {"L": 64, "m": 8, "s": 1}, 73, processes=3)
    equal([played.count(queue) for queue in "Lms"], [1, 8, 64], "the numbers of tasks")


def a_new_flood_does_not_stop_a_queue_that_has_long_been_busy():
    turns = Turns()
    _play(turns, {"s": 1}, 10000)
    equal(_play(turns, {"s": 1, "L": 4}, 11), "LssssLssssL", "the turns")


def _beside_bursts(cost, n_tasks):
    """The queue b has a backlog of tasks that take 1 s. The queue e empties after each burst. Returns the last burst's turns."""
    turns = Turns()
    for _ in range(5):
        _play(turns, {"b": 1}, 30, {"b": 1000}, processes=3)
        played = ""
        while played.count("e") < n_tasks:
            played += turns.choose({"b": 1, "e": cost}, {"b": 1000}, 3)
    return played


def a_backlog_takes_turns_with_a_similar_queue_that_keeps_emptying():
    for cost in 0.5, 0.9, 1, 1.1, 2:
        played = _beside_bursts(cost, 12)
        assert "eee" not in played and played.count("b") >= 10, (cost, played)


def a_backlog_gets_the_same_time_as_longer_tasks_that_keep_emptying():
    equal(_beside_bursts(4, 4), "ebbbbebbbbebbbbe", "the turns")


def much_shorter_tasks_that_keep_emptying_pass_a_backlog():
    equal(_beside_bursts(0.25, 12), "e" * 12, "the turns")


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
    assert longest_wait <= 7 * 20, longest_wait


def _backlogs_after(rounds, costs, rates, choose):
    """A queue whose rate is None is flooded. Returns the greatest backlog of each of the others."""
    now, started, most = 0.0, dict.fromkeys(costs, 0), dict.fromkeys(costs, 0)
    while now < rounds * sum(costs.values()):
        waiting = {queue: 10 ** 6 if rate is None else int(now * rate) + 1 - started[queue] for queue, rate in rates.items()}
        chosen = choose({queue: costs[queue] for queue in costs if waiting[queue] > 0}, waiting)
        most = {queue: max(most[queue], waiting[queue]) for queue in costs}
        started[chosen] += 1
        now += costs[chosen]
    return {queue: most[queue] for queue, rate in rates.items() if rate is not None}


def whatever_keeps_up_with_turns_keeps_up_here():
    """Turns give each queue at least one task in a round. Some queues are flooded, and the others need most of that."""
    for seed in range(60):
        rng, turns = random.Random(seed), Turns()
        costs = {queue: rng.choice([1, 1.5, 2.5, 4, 6, 10, 15, 24]) for queue in "abcd"[:rng.randint(2, 4)]}
        rates = {queue: None if queue == "a" or rng.random() < 0.2 else rng.uniform(0.7, 0.95) / sum(costs.values())
                 for queue in costs}
        most = _backlogs_after(400, costs, rates, lambda heads, waiting, turns=turns: turns.choose(heads, waiting, 1))
        assert all(backlog <= 25 for backlog in most.values()), (seed, costs, rates, most)


def a_rotation_serves_each_waiting_queue_in_turn():
    turns = Turns()
    equal("".join(turns.rotate(waiting) for waiting in ("abc", "abc", "abc", "abc", "ab", "ab", "abc")), "abcabac", "the turns")


def a_task_is_overdue_one_long_task_before_the_applications_prefetch_would_have_started_it():
    equal([is_overdue(waited, 330, 4) for waited in (989, 991)], [False, True], "with early acks")
    equal([is_overdue(waited, 330, 3) for waited in (659, 661)], [False, True], "with late acks")
    equal([is_overdue(waited, 0.1, 4) for waited in (4.9, 5.1)], [False, True], "among short tasks")


harness.main(globals())
