"""The pure parts of the generated comparisons: what the scenarios cover, and what the table of differences lets pass."""
import copy
import itertools
import re

from generated import differences, fates as fate_rows, rules as queue_rules, scenarios, values
from generated.comparison import Comparison
from generated.jobs import Backlog, End, Fate
from generated.workers import floor, jobs, promises, scenarios as workers
from rig import equal, harness

DEAD = End("kept.dead.1", "jobs")
LIMITED = scenarios.parse("quorum,priorities,topic,reject-publish,all-policy,added,short-ttl,argument,celery,crash,kill,shadow")
CALM = scenarios.parse("quorum,no-priorities,default,exchange,all-policy,before,none,argument,pika,ack,nothing,shadow")


def the_whole_sets_have_every_possible_pair():
    for table, whole in ((scenarios.TABLE, [one for one in scenarios.whole(1) if not one.has_short_worker]),
                         (workers.CELERY, workers.whole(1)), (workers.OTHERS, workers.whole(1))):
        played = [one._asdict() for one in whole if one.library in table.rows["library"]]
        equal([one for one in played if table.objection(one)], [], "the impossible scenarios")
        for a, b in itertools.combinations(table.rows, 2):
            possible = {(x, y) for x in table.rows[a] for y in table.rows[b] if not table.objection({a: x, b: y})}
            equal({(one[a], one[b]) for one in played}, possible, f"the pairs of {a} and {b}")


def a_few_scenarios_bring_each_event_to_a_short_queue_of_each_type():
    short = [one for one in scenarios.whole(1) if one.has_short_worker]
    assert len(short) <= 15, len(short)
    equal([scenarios.parse(str(one)) for one in short], short)
    met = {(one.queue, one.meanwhile) for one in short if queue_rules.allow_short_queue(one, is_changed=False)}
    assert met >= set(itertools.product(scenarios.ROWS["queue"], ("stop", "kill", "rollback", "purge", "leave"))), met


def a_seed_decides_the_scenarios_and_each_can_be_read_back():
    sample = scenarios.sample(1)
    equal(scenarios.sample(1), sample)
    assert scenarios.sample(2) != sample
    equal([scenarios.parse(str(one)) for one in sample], sample)
    equal([workers.parse(str(one)) for one in workers.sample(1)], workers.sample(1))


def a_wrong_scenario_is_refused_with_the_reason():
    for old, new, reason in ((",shadow", "", "12 values, not 11"), ("celery", "php", "no value of the row library"),
                             ("all-policy", "argument", "only a policy can change")):
        try:
            scenarios.parse(str(LIMITED).replace(old, new))
        except ValueError as error:
            assert reason in str(error), error
        else:
            raise AssertionError(f"{new!r} in place of {old!r} was accepted")


def each_excuse_belongs_to_a_row_of_the_manual():
    table = (harness.ROOT / "docs/what-changes.md").read_text(encoding="utf-8").split("\n## Differences\n")[1]
    equal(set(differences.DIFFERENCES) - set(re.findall(r"^\| (.*?) \|", table, re.M)), set(), "the rows that it lacks")
    equal(set(itertools.chain(*differences.DIFFERENCES.values())), {*fate_rows.PREDICATES, *values.PREDICATES})


def _findings(scenario, change, rules=None, is_first=True):
    """Compares a small backlog with a copy that `change` has edited."""
    plain = Backlog({"acked": Fate("ack", views=[{"expiration": None}], n_acks=1),
                     "rejected": Fate("reject", views=[{}], copies=[(DEAD, {})]),
                     "shed": Fate("ack", copies=[(DEAD, {})])}, rules or {})
    sidecar = copy.deepcopy(plain)
    sidecar.n_unforwarded = 1
    change(sidecar.fates)
    return differences.findings(Comparison(scenario, plain, sidecar, is_first))


def no_row_excuses_a_loss_a_wrong_address_or_a_wrong_property():
    def lose(fates):
        fates["rejected"].copies = []

    def misroute(fates):
        fates["rejected"].copies = [(DEAD._replace(routing_key="other"), {})]

    def give_expiration(fates):
        fates["acked"].views[0]["expiration"] = "1500"

    for scenario in LIMITED, *scenarios.sample(1):
        rules = {"message-ttl": 1, "max-length": 1}
        equal(_findings(scenario, lambda _: None, rules), [])
        assert "is lost" in _findings(scenario, lose, rules)[0], scenario
        assert _findings(scenario._replace(library="pika"), misroute, rules), scenario
        assert "expiration" in _findings(scenario, give_expiration, rules)[0], scenario


def a_rejected_job_that_vanishes_excuses_no_accepted_one():
    plain = Backlog({"rejected": Fate("reject", views=[{}]), "late": Fate("ack", is_refused=True)}, {"max-length": 1})
    sidecar = Backlog({**plain.fates, "late": Fate("ack")})
    found, = differences.findings(Comparison(LIMITED, plain, sidecar, is_first=False))
    assert found.startswith("job late (ack) is lost"), found


def a_cycle_excuses_no_job_that_the_handler_has_rejected():
    plain = Backlog({"shed": Fate("retry"), "rejected": _ran("retry", 2, 1)}, {"max-length": 1})
    sidecar = Backlog({**plain.fates, "rejected": _ran("retry", 1)})
    found, = differences.findings(Comparison(LIMITED, plain, sidecar, is_first=False))
    assert found.startswith("job rejected (retry) is lost"), found


def a_job_that_plain_rabbitmq_drops_as_a_cycle_may_only_finish_its_retry():
    def findings(rules, fate):
        return differences.findings(Comparison(CALM, Backlog({"job": _ran("retry", 1)}, rules), Backlog({"job": fate}), False))

    equal(findings({"message-ttl": 1}, _ran("retry", 2, 1)), [])
    assert findings({}, _ran("retry", 2, 1)), "without a TTL"
    assert findings({"message-ttl": 1}, _ran("retry", 3, 1)), "with a further run"
    assert findings({"message-ttl": 1}, _ran("retry", 2, 2)), "with a further ack"


def only_a_worker_without_the_package_sees_a_retry_with_the_priority_of_the_work_queue():
    def findings(meanwhile, priority):
        plain, sidecar = (Backlog({"job": Fate("retry", views=[view], n_acks=1)})
                          for view in ({"priority": 1}, {"priority": priority, "header x-harbinger-priority": "1/5"}))
        return differences.findings(Comparison(CALM._replace(meanwhile=meanwhile), plain, sidecar, is_first=True))

    equal(findings("rollback", 5), [])
    assert findings("rollback", 9), "with any other priority"
    assert findings("nothing", 5), "with the package"


def a_row_applies_only_with_its_cause():
    def run_shed_job(fates):
        fates["shed"] = Fate("ack", views=[{}], n_acks=1)

    def repeat(fates):
        fates["acked"].views *= 2
        fates["acked"].n_acks = 2
        fates["acked"].marks = [False, True]

    calm = LIMITED._replace(rule="key", second_rule="none", meanwhile="nothing")
    for change in run_shed_job, repeat:
        equal(_findings(LIMITED, change), [])
        assert _findings(calm, change), change
    assert _findings(LIMITED, repeat, is_first=False)


def _of_many(scenario, plain, sidecar, n_changed=24, rules=None, **facts):
    """The findings if 24 jobs have the fate `plain`, and with the sidecar some of them have another."""
    before = {f"a{number:02}": plain for number in range(24)}
    after = {**before, **dict.fromkeys(list(before)[:n_changed], sidecar)}
    return differences.findings(Comparison(scenario, Backlog(before, rules or {}), Backlog(after, **facts), is_first=True))


def _ran(conduct, n_runs, n_acks=0, n_ends=0, **more):
    return Fate(conduct, views=[{}] * n_runs, n_acks=n_acks, copies=[(DEAD, {})] * n_ends,
                **{"marks": [run > 0 for run in range(n_runs)], **more})


def a_job_that_always_fails_gets_more_deliveries_only_up_to_a_whole_round():
    limited = CALM._replace(rule="delivery-limit", second_rule="exchange")
    for n_runs in 13, 24, 34:
        assert _of_many(limited, _ran("poison", 12, n_ends=1), _ran("poison", n_runs, n_ends=1)), n_runs
    stopped = limited._replace(meanwhile="stop")
    equal(_of_many(stopped, _ran("poison", 12, n_ends=1), _ran("poison", 24, n_ends=1)), [])
    assert _of_many(stopped, _ran("poison", 12, n_ends=1), _ran("poison", 25, n_ends=1))
    raised = limited._replace(time="changed")
    equal(_of_many(raised, _ran("poison", 16, n_ends=1), _ran("poison", 24, n_ends=1)), [])
    assert _of_many(raised, _ran("poison", 16, n_ends=1), _ran("poison", 25, n_ends=1))


def a_kill_repeats_only_the_jobs_in_flight_and_each_once():
    def findings(n_repeated, n_runs=2):
        killed = CALM._replace(meanwhile="kill")
        return _of_many(killed, _ran("ack", 1, 1), _ran("ack", n_runs, n_runs), n_repeated, n_unforwarded=3)

    equal(findings(3), [])
    assert findings(4) and findings(24) and findings(1, n_runs=3)


def a_fault_costs_only_the_held_jobs_a_delivery():
    def findings(n_jobs, n_runs):
        scenario = CALM._replace(rule="delivery-limit", meanwhile="stop")
        return _of_many(scenario, _ran("poison", 12, n_ends=1), _ran("poison", n_runs, n_ends=1), n_jobs, n_unforwarded=2)

    equal(findings(2, 11), [])
    assert findings(3, 11) and findings(1, 9)


def only_at_least_once_repeats_a_dead_letter_and_only_once():
    def findings(rule, n_ends):
        return _of_many(CALM._replace(rule=rule), _ran("reject", 1, n_ends=1), _ran("reject", 1, n_ends=n_ends))

    equal(findings("at-least-once", 2), [])
    for rule, n_ends in ("exchange", 2), ("exchange", 5), ("drop-head", 5), ("at-least-once", 3), ("at-least-once", 5):
        assert findings(rule, n_ends), (rule, n_ends)


def only_a_held_job_runs_after_its_ttl():
    def findings(n_jobs):
        return _of_many(CALM._replace(rule="short-ttl", meanwhile="rollback"), _ran("ack", 0, is_overdue=True),
                        _ran("ack", 1, 1, is_overdue=True), n_jobs, {"message-ttl": 1}, was_restored=True)

    equal(findings(1), [])
    assert "2 jobs run after they have expired" in findings(2)[0]


def only_jobs_that_were_moved_on_get_a_ttl_that_came_after_them():
    def findings(time, n_moved_on):
        scenario = CALM._replace(rule="short-ttl", time=time, mode="short-worker")
        plain = Backlog({**dict.fromkeys("abc", _ran("ack", 1, 1)), "rejected": _ran("reject", 1, n_ends=1)}, {"message-ttl": 1})
        sidecar = Backlog({**plain.fates, **dict.fromkeys("abc", _ran("ack", 0, n_ends=1))}, n_moved_on=n_moved_on)
        return differences.findings(Comparison(scenario, plain, sidecar, is_first=True))

    equal(findings("added", 3), [])
    assert findings("added", 2) and findings("before", 3)


def a_repeat_needs_the_mark():
    found = _of_many(CALM, _ran("requeue", 2, 1), _ran("requeue", 2, 1, marks=[False, False]), 1)
    assert "without the mark" in found[0], found
    killed = CALM._replace(meanwhile="kill")
    equal(_of_many(killed, _ran("ack", 1, 1), _ran("ack", 2, 2, marks=[True, False]), 1, n_unforwarded=1), [])
    assert _of_many(killed, _ran("ack", 1, 1), _ran("ack", 2, 2, marks=[False, False]), 1, n_unforwarded=1)


def a_dead_letter_has_the_values_of_the_protocol():
    def death(queue, reason="rejected", key="jobs"):
        return {"queue": queue, "reason": reason, "count": 1, "exchange": "", "routing-keys": [key]}

    def findings(**changes):
        plain = {"user_id": "guest", "priority": 1, "header x-death": [death("jobs")], "header x-first-death-queue": "jobs"}
        sidecar = {**plain, "priority": 5, "header x-harbinger-priority": "1/5",
                   "header x-first-death-queue": "harbinger.work.jobs",
                   "header x-death": [death("jobs"), death("harbinger.work.jobs")], **changes}
        return _of_many(CALM, *(Fate("reject", views=[{}], copies=[(DEAD, view)]) for view in (plain, sidecar)))

    equal(findings(), [])
    for field, value in (("header x-death", None), ("user_id", "admin"), ("priority", 9), ("header x-first-death-queue", "other"),
                         ("header x-death", [death("harbinger.work.jobs", "expired")]),
                         ("header x-death", [death("harbinger.work.jobs"), death("other")]),
                         ("header x-death", [death("harbinger.work.jobs", key="other")])):
        assert any(field in one for one in findings(**{field: value})), (field, value)


def a_dead_letter_names_the_short_queue_only_beside_a_short_worker():
    def findings(mode, queue):
        plain, sidecar = ({"header x-death": [{"queue": name, "reason": "rejected", "count": 1, "routing-keys": ["jobs"]}]}
                          for name in ("jobs", queue))
        return _of_many(CALM._replace(mode=mode), *(Fate("reject", views=[{}], copies=[(DEAD, one)]) for one in (plain, sidecar)))

    equal(findings("short-worker", "harbinger.work.jobs.only-short"), [])
    assert findings("predictive", "harbinger.work.jobs.only-short")
    assert findings("short-worker", "harbinger.work.jobs.only-short.open")


def a_restored_task_that_meets_a_shorter_ttl_has_its_queues_name_as_the_key():
    def findings(key, ttl):
        plain = Backlog({"acked": Fate("ack", views=[{}], n_acks=1),
                         "rejected": Fate("reject", views=[{}], copies=[(DEAD._replace(routing_key="order.new"), {})])},
                        {"message-ttl": ttl})
        sidecar = Backlog({**plain.fates, "acked": Fate("ack", copies=[(DEAD._replace(routing_key=key), {})])}, was_restored=True)
        return differences.findings(Comparison(scenario, plain, sidecar, is_first=True))

    scenario = LIMITED._replace(rule="long-ttl", second_rule="exchange", meanwhile="rollback")
    equal(findings("jobs", 1), [])
    assert findings("other", 1) and findings("jobs", 3_600_000)


def _outcome(scenario, story, **facts):
    """Each step of `story` is an event, its jobs, and optionally more members of the event."""
    scenario = workers.parse(scenario)
    record = [floor.Event(what, 0, job)._replace(**dict(*more)) for what, some, *more in story for job in some]
    return promises.Outcome(scenario, jobs.plan(scenario), record=record, **facts)


def _broken(scenario, story, **facts):
    return "; ".join(promises.findings(_outcome(scenario, []), _outcome(scenario, story, **facts)))


def _jobs(count, kind="mail"):
    return [jobs.Job(f"{kind}.{number}", kind, "jobs0") for number in range(count)]


def _one_by_one(some):
    return [(what, [job]) for job in some for what in ("take", "start", "end")]


def a_worker_may_hold_its_own_prefetch_and_what_a_row_allows():
    late, early = "celery,solo,late,4,1,classic,eta,restart,denied", "celery,solo,early,4,1,classic,eta,restart,denied"
    from_intake = [("take", _jobs(4)), ("take", _jobs(1, "export"), {"queue": "jobs0"})]
    equal(_broken(late, [("take", _jobs(4)), ("take", _jobs(2, "tomorrow"))]), "")
    equal(_broken(late, [("take", _jobs(4)), ("release", _jobs(1)), ("take", _jobs(1, "export"))]), "")
    equal(_broken(early, [("take", _jobs(5))]), "")
    equal(_broken(late, from_intake, daemon_left_at=4), "")
    equal(_broken(late, [("take", _jobs(1, "export"), {"consumer": "old"}), ("take", _jobs(4))]), "")
    assert "held 5 jobs" in _broken(late, [("take", _jobs(2, "export"), {"consumer": "old"}), ("take", _jobs(4))])
    for scenario, story, facts in ((late, [("take", _jobs(5))], {"daemon_left_at": 0}), (late, from_intake, {}),
                                   (late.replace("denied", "permitted"), from_intake, {"daemon_left_at": 0})):
        assert "held 5 jobs" in _broken(scenario, story, **facts), (scenario, story, facts)


def only_a_worker_with_several_queues_may_pass_a_held_job_and_not_for_long():
    def passed_by(count):
        return [("take", _jobs(1, "report")), *_one_by_one(_jobs(count, "thumbnail"))]

    assert "while the worker held report.0" in _broken("celery,solo,late,4,1,classic,plain,nothing,denied", passed_by(1))
    equal(_broken("celery,solo,late,4,2,classic,plain,nothing,denied", passed_by(21)), "")
    assert "22 later jobs" in _broken("celery,solo,late,4,2,classic,plain,nothing,denied", passed_by(22))
    equal(_broken("pika,pool,late,fixed,1,classic,plain,nothing,unasked", passed_by(9)), "",
          "beside a job on its way to a free slot")


def long_jobs_may_go_first_only_if_the_daemon_says_why():
    scenario = "pika,serial,late,auto,1,classic,plain,nothing,unasked"
    plan = jobs.plan(workers.parse(scenario))
    equal(_broken(scenario, _one_by_one(plan.short_ones + plan.long_ones)), "")
    equal(_broken(scenario, _one_by_one(plan.long_ones + plan.short_ones), is_prefetch_named=True), "")
    assert "before a short one" in _broken(scenario, _one_by_one(plan.long_ones + plan.short_ones))


def a_repeated_job_and_a_greedy_newcomer_are_found():
    scenario = "pika,serial,late,auto,1,classic,plain,join,unasked"
    assert "more than once" in _broken(scenario, _one_by_one(_jobs(1) * 2))
    equal(_broken(scenario, [("take", _jobs(5), {"worker": 1})], burst_shared_at=5), "")
    assert "joining worker took 6" in _broken(scenario, [("take", _jobs(6), {"worker": 1})], burst_shared_at=6)


harness.main(globals())
