"""The judge of the generated set `figures`, with made-up ledgers and answers."""
import itertools
import json
import typing

from generated.figures import jobs, judge, pace, said, scenarios
from generated.figures.ledger import Attempt, Entry
from generated.figures.record import Answer, Event, Record
from generated.figures.said import Figure
from generated.figures.truth import Range, Truths
from rig import equal, harness

CALM = scenarios.parse("bursty,usual,pika,1,stay,runs,up,predictive")
RESTART = Event("restart", 1, 2)


def _entries(kinds: list[str], customer: str = "") -> list[Entry]:
    """All jobs are sent at 0, and run in this order on one slot. A mail takes 1 s, and any other job 9 s."""
    entries, now = [], 0
    for number, kind in enumerate(kinds):
        job = jobs.Job(kind, 1 if kind == "mail" else 9, name=f"{kind}{kinds[:number].count(kind)}", queue="jobs0")
        entries.append(Entry(job._replace(customer=customer * (kind != "mail")), 0, [Attempt(now, now + job.seconds, True)]))
        now += int(job.seconds)
    return entries


def _mails(every_s: int = 1) -> list[Entry]:
    """All are sent at 0. Each of three slots begins one so often, until 100 s, and each takes 1 s."""
    return [Entry(jobs.Job("mail", 1, name=f"{start}.{slot}", queue="jobs0"), 0, [Attempt(start, start + 1, True)])
            for start in range(0, 100, every_s) for slot in range(3)]


def _words(record: Record) -> dict[str, str]:
    return {f"{grade.figure.name} {grade.figure.kind}".strip(): grade.word for grade in judge.grade_all(record)}


def _of_jobs(events: list[Event], **changes: typing.Any) -> dict[str, str]:
    """At 50 s, half of the mails wait."""
    times = {"oldest_ms": 50e3, "done_in_ms": 50e3, "inexact": {}}
    answer = {"queue": "jobs0", "waiting_jobs": 150, "running_jobs": 3, "busy_slots": 3, "slots": 3, "waiting_work_ms": 150e3,
              "elsewhere": [], "failed_kinds": [], **times,
              "kinds": [{"name": "-/mail", "waiting": 150, "work_ms": 150e3, **times}]}
    text = json.dumps({"queues": [answer | changes]})
    return _words(Record(CALM, _mails(), [], events, [Answer("jobs", text, 50, 50, "")]))


def _gain_record(scenario: scenarios.Scenario = CALM, **changes: typing.Any) -> Record:
    """Ten mails have overtaken an export. Their latency has gone from 14.5 s to 5.5 s, and its own from 9 s to 19 s."""
    ordered, fifo = _entries(["mail"] * 10 + ["export"], "acme"), _entries(["export"] + ["mail"] * 10, "acme")
    answer = {"queue": "jobs0", "compared_queues": 1, "jobs": 11, "failed": 0, "expired": 0, "upper_bound": False, "age_ms": 0,
              "expired_at_least": False, "verdict": "a sentence",
              **_row("", 14, 6.7), "kinds": [_row("mail", 14.5, 5.5), _row("export", 9, 19)]}
    own, control = (fifo, ordered) if scenario.mode == "shadow" else (ordered, fifo)
    return Record(scenario, own, control, [], [Answer("gain", json.dumps({"queues": [answer | changes]}), 30, 30, "")])


def _of_gain(scenario: scenarios.Scenario = CALM, **changes: typing.Any) -> dict[str, str]:
    return _words(_gain_record(scenario, **changes))


def _row(name: str, fifo_s: float, ordered_s: float) -> dict[str, typing.Any]:
    return {"name": name, "fifo": {"mean_ms": 1000 * fifo_s}, "harbinger": {"mean_ms": 1000 * ordered_s}, "field": None}


def _not_right(words: dict[str, str]) -> dict[str, str]:
    return {name: word for name, word in words.items() if word != "right"}


def the_whole_set_has_every_pair_and_each_mix_without_an_event() -> None:
    played, rows = scenarios.whole(1), scenarios.TABLE.rows
    for a, b in itertools.combinations(rows, 2):
        equal({(getattr(one, a), getattr(one, b)) for one in played}, set(itertools.product(rows[a], rows[b])), f"{a} and {b}")
    equal({one.kinds for one in played if not one.events}, set(rows["kinds"]))
    equal(jobs.plan(CALM).timed, jobs.plan(scenarios.parse(str(CALM))).timed, "the jobs of the second run")


def each_tolerance_ends_where_it_should() -> None:
    for what, right, wrong in (("waiting", (91, 109), (89, 111)), ("oldest", (67, 149), (66, 151)),
                               ("change", (86, 114), (84, 116))):
        words = [judge.word_for(Figure(what, "", "", "", value), Range(100, 100), True) for value in (*right, *wrong)]
        equal(words, ["right", "right", "wrong", "wrong"], what)


def a_bound_must_hold_and_have_a_reason() -> None:
    for mark, value, reason, word in (("at_least", 5, "why", "bounded"), ("at_least", 200, "why", "wrong"),
                                      ("at_most", 200, "why", "bounded"), ("at_most", 5, "why", "wrong"),
                                      ("at_least", 5, "", "wrong"), ("unknown", 100, "why", "wrong")):
        equal(judge.word_for(Figure("oldest", "", "", "", value, mark, reason), Range(100, 100), True), word, f"{mark} {value}")


def a_backlog_is_compared_with_the_ledger() -> None:
    equal((len(_of_jobs([])), _not_right(_of_jobs([]))), (11, {}))
    for member, value in dict(waiting_jobs=0, oldest_ms=5e3, done_in_ms=1e3, waiting_work_ms=9e3, busy_slots=1).items():
        equal(_not_right(_of_jobs([], **{member: value})), {member: "wrong"})
    equal(_not_right(_of_jobs([], kinds=[])), {"kinds.waiting mail": "wrong"})
    marked = {"kinds": {"is": "at_least", "why": "the workers may have some"}}
    equal(_not_right(_of_jobs([], kinds=[], inexact=marked)), {"kinds.waiting mail": "bounded"})


def a_figure_may_be_absent_only_with_a_reason_after_an_event() -> None:
    reason = {"done_in_ms": {"is": "unknown", "why": "no worker runs"}}
    equal(_of_jobs([RESTART], done_in_ms=None, inexact=reason)["done_in_ms"], "absent")
    equal(_of_jobs([], done_in_ms=None, inexact=reason)["done_in_ms"], "wrong")
    equal(_of_jobs([RESTART], done_in_ms=None)["done_in_ms"], "wrong")


def a_forecast_that_a_later_event_spoils_gets_no_grade() -> None:
    assert "done_in_ms" not in _of_jobs([Event("leave", 60, 70)], done_in_ms=1e3)


def a_slot_that_was_slow_between_jobs_lets_the_work_count_either_way() -> None:
    truths = Truths(Record(CALM, _mails(every_s=2), [], [], []), Answer("jobs", "", 20.5, 20.5, ""))
    equal((truths.lag_s, truths.of("work", "jobs0", ""), truths.of("running", "jobs0", "")), (3, Range(117, 246), Range(0, 3)))


def a_slot_is_on_its_way_to_a_job_until_the_worker_leaves() -> None:
    stalled = [entry for entry in _mails() if not 10 <= entry.began_at < 40]
    record = Record(CALM, stalled, [], [Event("leave", 20, 40)], [])
    equal([Truths(record, Answer("jobs", "", now, now, "")).of("running", "jobs0", "") for now in (15, 30)],
          [Range(0, 3), Range(0, 0)])


def a_metric_has_its_mark_in_another_metric() -> None:
    text = ('harbinger_backlog_jobs{queue="jobs0"} 0\nharbinger_oldest_wait_seconds{queue="jobs0"} 5\n'
            'harbinger_waiting_work_seconds{queue="jobs0"} 150\nharbinger_work_expired_total{queue="jobs0"} 0\n'
            'harbinger_inexact{queue="jobs0",metric="harbinger_oldest_wait_seconds",is="at_least",reason="unseen"} 1\n')
    equal(_words(Record(CALM, _mails(), [], [], [Answer("metrics", text, 50, 50, "")])),
          {"harbinger_backlog_jobs": "wrong", "harbinger_oldest_wait_seconds": "bounded", "harbinger_running_jobs": "wrong",
           "harbinger_waiting_work_seconds": "right"})


def gain_is_compared_with_the_control() -> None:
    equal((len(_of_gain()), _not_right(_of_gain()), _not_right(_of_gain(CALM._replace(mode="shadow")))), (7, {}, {}))
    equal(_not_right(_of_gain(kinds=[_row("export", 19, 19)])), {"kinds.change export": "wrong"})
    equal(_not_right(_of_gain(kinds=[_row("mail", 1.45, 0.55)])), {"kinds.measured mail": "wrong"})
    equal(_not_right(_of_gain(jobs=8, expired=3)), {"jobs": "wrong", "expired": "wrong"})
    equal(_of_gain(kinds=[_row("export", 19, 19) | {"field": "customer", "slow": None}])["slow.change export"], "wrong")


def both_ends_of_a_range_in_gain_must_hold() -> None:
    """The export has paid 111 %."""
    for least, most, words in (0.5, 1.5, {"bounded"}), (0.2, 0.9, {"bounded", "wrong"}), (1.3, 2, {"bounded", "wrong"}):
        record = _gain_record(kinds=[_row("export", 19, 19) | {"luck": {"least": least, "most": most}}])
        equal({grade.word for grade in judge.grade_all(record) if grade.figure.name == "kinds.change"}, words)


def each_answer_of_gain_covers_the_queues_that_it_names() -> None:
    """A worker's first queue may be compared alone while the others are compared with it."""
    answer = json.loads(_gain_record().answers[0].text)["queues"][0]
    answers = [answer | {"queue": name, "compared_queues": count} for name, count in (("a", 1), ("b", 3), ("c", 3))]
    equal([one.queues for one in said.of_gain(json.dumps({"queues": answers}))], [["a", "b", "c"], ["a"]])


def a_lower_bound_of_the_expired_jobs_may_not_be_too_high() -> None:
    equal(_of_gain(expired=3, expired_at_least=True)["expired"], "wrong")


def a_slow_control_keeps_its_order_at_the_other_pace() -> None:
    slow = [Entry(entry.job, 0, [Attempt(5 + 2 * entry.began_at, 5 + 2 * entry.ended_at, True)])
            for entry in _entries(["export", "mail", "mail"])]
    slow[2].sent_at = slow[0].ended_at
    for have_callers, sent_at in (False, 0), (True, 9):
        paced = pace.at_pace_of(_entries(["mail", "mail", "export"]), slow, have_callers)
        equal([round(entry.ended_at, 3) for entry in paced], [9, 10, 11])
        equal(round(paced[2].sent_at, 3), sent_at)


def gain_may_decline_only_if_callers_wait_or_after_an_event() -> None:
    equal(_of_gain(fifo=None), {"change": "wrong"})
    equal(_of_gain(CALM._replace(producers="waiting"), fifo=None), {"change": "absent"})


harness.main(globals())
