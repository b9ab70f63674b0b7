"""The pure modules of the Python package: settings, ledger, restoring and batches."""
import collections
import json
import pathlib
import random
import sys
from types import SimpleNamespace

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "tests/lib"), str(ROOT / "deploy/clients/python")]
import harness  # noqa: E402
from harbinger_worker import _restore, _rules  # noqa: E402
from harbinger_worker._aside import MAX_JOBS, Candidate, Place  # noqa: E402
from harbinger_worker._ledger import UNKNOWN_TAG, Job, Ledger, Report, Running, Usage, Window  # noqa: E402
from harbinger_worker._pace import Pace, Trip  # noqa: E402
from harbinger_worker._settings import parse  # noqa: E402
from harbinger_worker._status import Status, encode  # noqa: E402
from harness import equal  # noqa: E402


def settings_are_trimmed_and_arguments_override_variables():
    variables = {"HARBINGER_WORKER_QUEUES": " a ,, b = w,a", "HARBINGER_WORKER_PREFETCH": " 7", "HARBINGER_WORKER_REPORTS": ""}
    equal(parse(variables), ({"a": "harbinger.work.a", "b": "w"}, 7, "harbinger.reports", False))
    equal(parse(variables, ["c,d=x"], 65535, "r", "short"), ({"c,d": "x"}, 65535, "r", True))
    equal([parse({"HARBINGER_WORKER_ONLY": " short "}, only=only).is_only_short for only in (None, "")], [True, False])
    equal(parse(variables, []).work_queues, {})


def a_wrong_setting_names_its_variable_and_value():
    wrong = {"queues": ["a=", "=w", "é" * 128 + "=w", "q" * 241, "a=x,a=y", "a=w,b=w", "a=b,b", "a=a", "\udcff", 3, [3], b"a",
                        {"a": "w"}],
             "prefetch": [0, -1, 65536, 1.5, True, "automatic", "²", "1_0", "9" * 5000], "reports": ["r" * 256, 3],
             "only": ["long", "Short", True, ["short"]]}
    for name, values in wrong.items():
        for value in values:
            try:
                said = str(parse({}, **{name: value}))
            except ValueError as error:
                said = str(error)
            assert f"HARBINGER_WORKER_{name.upper()}" in said and repr(value) in said, (value, said)


def only_rabbitmq_4_3_and_later_cancel_at_a_timeout():
    for version, expected in [("4.3.0", True), (b"4.10.1+2", True), ("5.0", True), ("4.2.9", False), ("3.13.7", False),
                              ("", False), (None, False)]:
        equal(_rules.cancels_at_timeout({"version": version}), expected, repr(version))
    equal(_rules.cancels_at_timeout(None), False)


def parked_jobs_stand_aside_until_they_return_or_are_requeued():
    def parked():
        ledger, window = Ledger(), Window(1)
        for tag, twin in enumerate(["twin", "twin", None, "twin"], 1):
            job = Job(window, tag, None, tag)
            job.twin_tag = twin
            ledger.arrive(job)
            ledger.take(window, 0)
        ledger.park(window, "twin")
        equal((ledger.shown_by("twin"), [job.tag for job in window.held]), ({1}, [3]))
        return ledger, window

    ledger, window = parked()
    ledger.unpark(window)
    equal([job.tag for job in window.held], [2, 4, 3])
    ledger, window = parked()
    equal(ledger.close(window), [2, 4, 3])
    ledger, window = parked()
    ledger.recover()
    equal(ledger.drop_parked(window), [])


def random_queue_lists_are_refused_or_unambiguous():
    rng, n_accepted = random.Random(1), 0
    for _ in range(3000):
        try:
            pairs = parse({}, "".join(rng.choices("aabbé,,= \t", k=rng.randrange(12)))).work_queues
        except ValueError as error:
            assert "HARBINGER_WORKER_QUEUES" in str(error), error
            continue
        n_accepted += 1
        equal(len({*pairs, *pairs.values()} - {""}), 2 * len(pairs))
        equal(parse({}, ",".join(map("=".join, pairs.items()))).work_queues, pairs)
    assert 0 < n_accepted < 3000


def _ledger_with(n_jobs, limit=0):
    ledger, window = Ledger(), Window(limit)
    for tag in range(1, n_jobs + 1):
        ledger.arrive(Job(window, tag, str(tag), tag))
        ledger.take(window, 0)
    return ledger, window


def a_job_starts_when_a_slot_is_free():
    ledger, _ = _ledger_with(5)
    equal([ledger.settle(tag, False, True, now).report.began_at for tag, now in [(2, 10), (1, 20), (3, 30), (5, 40), (4, 50)]],
          [0, 0, 10, 30, 20])
    equal(ledger.slots, 2)


def only_a_job_that_has_run_and_is_settled_alone_is_reported():
    ledger, window = _ledger_with(6)
    equal(ledger.settle(6, False, False, 1).report, None)
    equal(ledger.settle(2, True, True, 2).report, None)
    equal(ledger.settle(3, False, False, 3).report, Report("3", 2, 3, False))
    ledger.close(window)
    equal(ledger.settle(4, True, True, 4).report, Report("4", 3, 4, True))
    equal(ledger.settle(5, False, False, 5).report, None)


def a_multiple_ack_is_split_only_if_it_could_cover_an_unseen_job():
    equal(_ledger_with(3)[0].settle(2, True, True, 0).frames, [(2, True)])
    equal(_ledger_with(3, limit=2)[0].settle(0, True, True, 0).frames, [(1, False), (2, False)])
    equal(_ledger_with(3, limit=2)[0].settle(9, True, True, 0).frames, [(9, True)])
    ledger, _ = _ledger_with(1)
    ledger.has_twins = True
    equal(ledger.settle(0, True, True, 0).frames, [(1, False)])


def a_tag_that_is_settled_twice_never_reaches_another_job():
    ledger, _ = _ledger_with(2, limit=1)
    other = Window()
    ledger.arrive(Job(other, 3, None, "x"))
    equal(ledger.take(other, 0), (2, "x"))
    for named, sent in (3, UNKNOWN_TAG), (2, 3), (2, UNKNOWN_TAG), (4, 4):
        equal(ledger.settle(named, False, True, 0).frames, [(sent, False)])


def jobs_have_their_own_tags_again_once_the_held_ones_have_gone():
    for end in Ledger.close, lambda ledger, _: ledger.recover():
        (ledger, window), other = _ledger_with(3, limit=1), Window()
        ledger.arrive(Job(other, 4, None, "x"))
        equal(ledger.take(other, 0), (2, "x"))
        end(ledger, window)
        ledger.arrive(Job(other, 5, None, "y"))
        equal(ledger.take(other, 0), (5, "y"))


def a_multiple_ack_goes_by_tag_if_a_fetched_job_comes_late():
    for last, covered in (1, [1]), (2, [2, 1]):
        ledger, window = Ledger(), Window()
        for tag in 2, 1:
            ledger.arrive(Job(window, tag, None, None))
            ledger.take(window, 0)
        equal([job.tag for job in ledger.settle(last, True, True, 0).jobs], covered)


class _Model:
    """RabbitMQ's view of a channel and the application's, with a ledger between them."""

    def __init__(self, rng):
        self.rng, self.ledger = rng, Ledger()
        self.ledger.is_transactional = rng.random() < 0.3
        self.windows = [Window(0), Window(1), Window(3)]
        self.owners, self.unacked, self.uncommitted, self.seen = {}, set(), set(), []
        self.shown = {}  # the application's tags, by RabbitMQ's

    def deliver(self, now):
        self.owners[now] = self.rng.choice(self.windows)
        self.unacked.add(now)
        self.ledger.arrive(Job(self.owners[now], now, "id", now))

    def settle(self, now):
        unsettled = [tag for tag in self.seen if tag in self.unacked]
        tag = self.rng.choice([0, *unsettled])
        multiple = not tag or self.rng.random() < 0.3
        meant = unsettled[:unsettled.index(tag) + 1 if tag else None] if multiple else [tag]
        frames, _, report = self.ledger.settle(tag and self.shown[tag], multiple, self.rng.random() < 0.8, now)
        covered = [each for last, is_multiple in frames
                   for each in ([each for each in self.unacked if each <= (last or now)] if is_multiple else [last])]
        equal(sorted(covered), sorted(meant), "the jobs that RabbitMQ settles")
        assert not report or meant[0] <= report.began_at <= now, report
        self.remove(meant)

    def remove(self, tags):
        self.unacked -= set(tags)
        if self.ledger.is_transactional:
            self.uncommitted |= set(tags)

    def cancel(self, _now):
        window = self.windows.pop(self.rng.randrange(3))
        self.windows.append(Window(window.limit))
        requeued = self.ledger.close(window)
        equal(set(requeued), self.of(window, self.unacked) - set(self.seen), "the requeued jobs")
        self.remove(requeued)

    def commit(self, _now):
        self.ledger.commit()
        self.uncommitted.clear()

    def roll_back(self, now):
        self.ledger.roll_back(now)
        self.unacked |= self.uncommitted
        self.uncommitted.clear()

    def recover(self, _now):
        self.ledger.recover()
        self.unacked.clear()

    def of(self, window, tags):
        return {tag for tag in tags if self.owners[tag] is window}

    def release_and_check(self, now):
        for window in self.ledger.ready_windows():
            for shown_tag, tag in iter(lambda: self.ledger.take(window, now), None):
                assert shown_tag > max(self.shown.values(), default=0), "the tags do not rise"
                self.shown[tag] = shown_tag
                self.seen.append(tag)
        equal(len(set(self.seen)), len(self.seen))
        for window in self.windows:
            delivered = self.of(window, self.unacked | self.uncommitted)
            equal(delivered & set(self.seen), set(sorted(delivered)[:window.limit or None]), "the jobs that the handler has")


def the_ledger_fills_the_prefetch_and_settles_exactly_what_was_meant():
    for seed in range(150):
        m = _Model(random.Random(seed))
        for now in range(1, 100):
            step, = m.rng.choices([m.deliver, m.settle, m.commit, m.roll_back, m.cancel, m.recover], [24, 14, 4, 2, 1, 1])
            step(now)
            m.release_and_check(now)


def _restored(headers, exchange="harbinger.to.w", routing_key="w"):
    job = SimpleNamespace(exchange=exchange, routing_key=routing_key, headers=headers, priority=5, user_id=None, expiration=None)
    job.id = _restore.restore_forwarded(job, job, "q", "w")
    return job


def a_forwarded_job_looks_as_it_was_sent():
    added = {"id": "1", "exchange": "shop", "routing-key": "", "priority": "1/5", "user-id": "ann", "cc": ["audit"]}
    job = _restored({**{f"x-harbinger-{name}": value for name, value in added.items()},
                     "x-death": [{"queue": "w"}, {"queue": "retry"}], "x-last-death-queue": "w"})
    equal((job.id, job.exchange, job.routing_key, job.priority, job.user_id), ("1", "shop", "", 1, "ann"))
    equal([job.headers[name] for name in ("CC", "x-death", "x-last-death-queue")],
          [["audit"], [{"queue": "q"}, {"queue": "retry"}], "q"])
    equal(vars(_restored(None)), dict(id=None, exchange="", routing_key="q", headers=None, priority=None, user_id=None,
                                      expiration=None))
    equal(_restored(None, exchange="").priority, 5, "the priority of a job that was published to the work queue")


def a_job_from_the_intake_gets_its_priority_back_only_if_it_still_has_harbingers():
    for header, priority, expected in ("1/5", 5, 1), ("1/5", 4, 4), ("1/5", None, None), ("256/5", 5, 5), (None, 5, 5):
        job = SimpleNamespace(headers={"x-harbinger-priority": header}, priority=priority, expiration=None)
        _restore.restore_returned(job, "q", "w")
        equal(job.priority, expected, header)


def deaths_in_both_queues_are_merged_by_reason():
    def deaths(*rows):
        return {"x-death": [dict(zip(("queue", "reason", "count"), row)) for row in rows]}

    others = ("retry", "rejected", 5), ("q", "expired", 1), ("q", [], 1), ("q", "rejected", "many")
    job = SimpleNamespace(headers=deaths(("w", "rejected", 2), *others, ("q", "rejected", 3)), priority=None, expiration=None)
    _restore.restore_returned(job, "q", "w")
    equal(job.headers, deaths(("q", "rejected", 5), *others))


def random_histories_never_raise_an_error():
    rng = random.Random(1)
    fields = {"queue": ["q", "w", [], None], "reason": ["rejected", "expired", "delivery_limit", {}],
              "count": [1, 2, "many", None], "exchange": ["harbinger.back.q", "", 3], "original-expiration": ["5", "6", []]}

    def history():
        return [rng.choice([None, *[{name: rng.choice(values) for name, values in fields.items()}] * 5])
                for _ in range(rng.randrange(5))]

    for _ in range(3000):
        headers = {"x-death": history(), "x-harbinger-deaths": rng.choice([history(), 7]),
                   "x-harbinger-ttl": rng.choice(["/5", "9/5", 7])}
        job = SimpleNamespace(exchange=rng.choice(["", "harbinger.back.q"]), routing_key="q", headers=headers, priority=None,
                              user_id=None, expiration=None)
        _restore.is_dead(job, job, "q")
        _restore.restore_from_intake(job, job, "q", "w")
        assert job.exchange == "" and not any(death and death["queue"] == "w" for death in headers.get("x-death", [])), job


def random_headers_leave_a_job_that_can_be_published():
    rng = random.Random(1)
    names = ["x-death", *(f"x-harbinger-{name}" for name in ("id", "exchange", "routing-key", "priority", "user-id", "cc"))]
    for _ in range(3000):
        values = [None, 1, b"\xff", {}, [None, {"queue": []}], "9" * 5000, "".join(rng.choices("019//-²", k=rng.randrange(6)))]
        job = _restored({name: rng.choice(values) for name in names})
        assert job.priority in (None, *range(256)), job
        assert all(len(text.encode()) <= 255 for text in (job.exchange, job.routing_key, job.user_id or "")), job
        assert job.id is None or len(job.id) <= _restore.MAX_ID_LENGTH, job


def a_count_without_consumers_is_no_sign_of_an_empty_queue():
    equal([_rules.n_waiting(*reply) for reply in ((0, 0), (0, 1), (7, 2))], [float("inf"), 0, 7])


def probes_become_rarer():
    equal([_rules.probe_pause(seconds) for seconds in (0, 6, 60, 180, 9999)], [1, 1, 10, 30, 30])


def batches_keep_every_report_and_fit_the_daemons_limit():
    ids = [f'{number}"' + "\U0001f600" * 2000 for number in range(30)]
    reports, sent = collections.deque(Report(each, 1, 1.5, False) for each in ids), []
    while reports:
        body = _rules.take_batch(reports, 3)
        assert len(body) <= 256 * 1024
        sent += json.loads(body)
    equal(sent, [{"id": each, "duration_ms": 500, "outcome": "error", "ended_ago_ms": 1500} for each in ids])


def _limit_after(pace, now, trip_ms, count, ms):
    for _ in range(count):
        pace.note_job(ms / 1000)
    pace.update(trip_ms / 1000, now)
    return pace.limit


def the_pace_starts_narrow_widens_at_once_and_narrows_slowly():
    pace = Pace()
    for *step, limit in ((0, 5, 15, 1, 2), (0, 5, 1, 9000, 1), (1, 5, 256, 260, 1), (2, 5, 256, 240, 2), (3, 5, 256, 2, 4),
                         (4, 200, 256, 100, 4), (5, 200, 256, 20, 16), (9, 5, 256, 400, 16), (10, 5, 256, 300, 2),
                         (11, 5, 256, 330, 1), (12, 5, 256, 0, 2 ** 15)):
        equal(_limit_after(pace, *step), limit, f"after {step}")


def a_long_job_does_not_hide_the_idle_time_between_short_ones():
    pace = Pace()
    _limit_after(pace, 0, 20, 4, 200)
    equal(_limit_after(pace, 0, 20, 12, 5), 4)


def concurrency_restores_the_prefetch_for_good_and_a_repeated_failure_for_a_minute():
    for is_redelivered, requeue, limits in (True, True, [0, 1]), (False, True, [1, 1]), (True, False, [1, 1]):
        ledger, window = Ledger(), Window(8)
        window.pace, job = Pace(), Job(window, 1, None, None)
        job.is_redelivered = is_redelivered
        ledger.arrive(job)
        ledger.take(window, 0)
        ledger.settle(1, False, False, 0, requeue)
        equal([_limit_after(window.pace, now, 1, 16, 300) for now in (59, 60)], limits)
    window.pace.is_concurrent = True
    equal((_limit_after(window.pace, 1000, 1, 256, 300), window.twin_prefetch), (0, 8))


def the_trip_rises_with_three_slow_calls_unless_jobs_have_delayed_them():
    def call(now, seconds, delivery=None):
        assert trip.is_due(now), now
        trip.begin(now)
        assert not trip.is_due(now + 9)
        if delivery is not None:
            trip.note_delivery(now + delivery)
        trip.end(now + seconds)
        return round(1000 * trip.seconds, 1)

    trip = Trip()
    equal([call(0, 0.001), trip.is_due(0.9)], [1.5, False])
    equal([call(now, 0.2, 0.0001) for now in (1, 2, 3)], [1.5, 1.5, 1.5])
    equal([call(4, 0.2), call(4.2, 0.2), call(4.4, 0.2, 0.05), trip.is_due(4.6)], [1.5, 1.5, 200.5, False])
    equal([call(6, 0.2, 0), call(7, 0.001)], [200.5, 1.5])


def _candidate(window, tag, now=0):
    job = Job(window, tag, None, None)
    job.twin_tag, job.is_redelivered, job.candidate = "twin", True, Candidate(tag, "twin", Place("a", 5, 8), now, False)
    return job


def jobs_that_are_set_aside_are_bounded_and_no_ack_reaches_them():
    ledger, window, blocked = Ledger(), Window(2), []
    window.twin_tag = "twin"

    def settle(tag, requeue):
        ledger.arrive(_candidate(window, tag))
        ledger.take(window, 0)
        return ledger.settle(tag, True, not requeue, 0, requeue).frames

    for tag in range(1, MAX_JOBS + 1):
        equal(settle(tag, True), [])
        blocked.append(ledger.is_blocked(window))
    equal(blocked[:2], [False, True])
    equal([settle(1000, True), settle(1001, False)], [[(1000, False)], [(1001, False)]])
    equal(ledger.settle(1, False, True, 0).frames, [(UNKNOWN_TAG, False)])
    ledger.close(window)
    equal(list(ledger.refusals), [(tag, True, False) for tag in range(1, MAX_JOBS + 1)])


def a_job_that_goes_aside_unseen_takes_no_place_and_no_ack_reaches_it():
    ledger, window = Ledger(), Window(1)
    ledger.arrive(_candidate(window, 1))
    ledger.take(window, 0)
    ledger.settle(1, False, False, 10, True)
    ledger.arrive(_candidate(window, 2, 10))
    ledger.arrive(Job(window, 3, None, "import"))
    equal(ledger.take(window, 10), (3, "import"))
    equal([ledger.settle(tag, True, True, 11).frames for tag in (2, 3)], [[(UNKNOWN_TAG, True)], [(3, False)]])
    ledger.return_due(window, 40)
    equal(list(ledger.refusals), [(1, True, False), (2, True, False)])


def a_queues_slots_keep_to_its_prefetch_and_outlast_a_cancel():
    ledger, narrow, wide, unlisted = Ledger(), Window(1, "narrow"), Window(0, "wide"), Window()
    for tag, window in enumerate([narrow, unlisted, wide, wide, wide], 1):
        ledger.arrive(Job(window, tag, str(tag), None))
        ledger.take(window, 0)
    ledger.settle(3, False, True, 7)
    equal(ledger.usages([narrow, wide]),
          [Usage("narrow", 1, [Running("1", 0)], 0, 1), Usage("wide", 3, [Running("4", 7)], 0, 65535)])
    ledger.settle(1, False, True, 8)
    equal(ledger.usages([]), [Usage("wide", 2, [Running("4", 7), Running("5", 8)], 0, 2)])


def a_status_adds_up_channels_and_lists_the_longest_jobs_that_fit():
    usages = [Usage("q", 3, [Running("young", 9.5), Running(None, 0), Running("b", 9, b"\xff")], 1, 4),
              Usage("q", 3, [Running("é" * 2000, 0), Running('"', 2, "é" * 65)], 1, 65535)]
    running = [{"id": '"', "running_ms": 8000}, {"id": "b", "running_ms": 1000}]
    equal(json.loads(encode("w", usages, 10))["queues"],
          [{"queue": "q", "consumers": 2, "slots": 6, "prefetch": 65535, "busy": 5, "running": running}])
    equal(encode("w", [Usage("q", 1, [Running("a", 0)])] * 40, 10).count("running_ms"), 32)
    assert 3000 < len(encode("w", [Usage(f"é{number}", 1, [Running("a", 0)]) for number in range(200)], 10).encode()) < 3500


def a_status_is_sent_on_a_change_then_repeated_and_withdrawn_once():
    status = Status("w")
    slots = [0, 1, 2, 2, 2, 2, 2, 0, 0, 0, 0, 0, 0]
    equal([now for now, count in enumerate(slots) if status.take([Usage("q", 1, [Running(None, 0)])] * count, now)], [1, 2, 6, 7])
    equal([status.is_due(now) for now in (12.9, 13)], [False, True])


def a_worker_rests_from_its_start_and_ten_seconds_after_a_job():
    status, sent = Status("w"), []
    for now in range(100):
        if now == 50:
            status.note_job(now)
        if now == 90:
            status.renew()
        if text := status.take([Usage("q", 1, [Running(None, 0)] * (now == 20))], now):
            sent.append((now, json.loads(text).get("rests", False)))
            equal(status.is_active(now), not sent[-1][1], "whether it stays connected")
    equal([now for now, rests in sent if rests], [0, 30, 60, 90])
    equal([now for now, rests in sent if not rests], [20, 21, 25, 29, 50, 54, 58])


def a_short_worker_never_rests_and_is_short_only_with_all_its_twins():
    def entry(*twins):
        text = encode("w", [Usage("q", 1, [], n_twins, 1, True, n_short) for n_twins, n_short in twins], 0)
        return '"only":"short"' in text, '"is_short":true' in text
    equal([entry((0, 0)), entry((1, 0)), entry((1, 1), (1, 0)), entry((1, 1), (2, 2))], 3 * [(True, False)] + [(True, True)])
    status = Status("w")
    texts = {now: text for now in range(20) if (text := status.take([Usage("q", 1, [], 1, 1, True)], now))}
    equal(list(texts), [0, 4, 8, 12, 16])
    assert status.is_active(20) and not any("rests" in text for text in texts.values()), texts


def a_refused_status_is_tried_ever_more_rarely():
    status, attempts = Status("w"), []
    for now in range(2000):
        if status.is_due(now) and status.take([Usage("q", 1, [])], now):
            attempts.append(now)
            status.back_off(now)
    equal(attempts, [0, 5, 25, 105, 425, 1025, 1625])
    status.resume()
    assert status.is_due(2000)


harness.main(globals())
