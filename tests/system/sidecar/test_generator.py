"""The pure parts of the generated comparisons: what the scenarios cover, and what the table of differences lets pass."""
import copy
import itertools
import re

from generated import differences, scenarios
from generated.jobs import Backlog, End, Fate
from generated.workers import floor, jobs, promises, scenarios as workers
from rig import equal, harness

DEAD = End("kept.dead.1", "jobs")
LIMITED = scenarios.parse("quorum,priorities,topic,reject-publish,all-policy,added,short-ttl,argument,celery,crash,kill,shadow")


def the_whole_sets_have_every_possible_pair():
    for table, whole in ((scenarios.TABLE, scenarios.cover(scenarios.WHOLE, 1)), (workers.CELERY, workers.whole(1)),
                         (workers.OTHERS, workers.whole(1))):
        played = [one._asdict() for one in whole if one.library in table.rows["library"]]
        equal([one for one in played if table.objection(one)], [], "the impossible scenarios")
        for a, b in itertools.combinations(table.rows, 2):
            possible = {(x, y) for x in table.rows[a] for y in table.rows[b] if not table.objection({a: x, b: y})}
            equal({(one[a], one[b]) for one in played}, possible, f"the pairs of {a} and {b}")


def a_seed_decides_the_scenarios_and_each_can_be_read_back():
    sample = scenarios.cover(scenarios.SAMPLE, 1)
    equal(scenarios.cover(scenarios.SAMPLE, 1), sample)
    assert scenarios.cover(scenarios.SAMPLE, 2) != sample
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


def the_table_has_the_manuals_rows():
    table = (harness.ROOT / "docs/what-changes.md").read_text(encoding="utf-8").split("\n## Differences\n")[1]
    equal(sorted(differences.DIFFERENCES), sorted(re.findall(r"^\| (.*?) \|", table, re.M)[1:]))


def _findings(scenario, change, rules=None, is_first=True):
    """Compares a small backlog with a copy that `change` has edited."""
    plain = Backlog({"acked": Fate("ack", views=[{"expiration": None}], n_acks=1),
                     "rejected": Fate("reject", views=[{}], copies=[(DEAD, {})]),
                     "shed": Fate("ack", copies=[(DEAD, {})])}, rules or {})
    sidecar = copy.deepcopy(plain)
    change(sidecar.fates)
    return differences.findings(differences.Comparison(scenario, plain, sidecar, is_first))


def no_row_excuses_a_loss_a_wrong_address_or_a_wrong_property():
    def lose(fates):
        fates["rejected"].copies = []

    def misroute(fates):
        fates["rejected"].copies = [(DEAD._replace(routing_key="other"), {})]

    def give_expiration(fates):
        fates["acked"].views[0]["expiration"] = "1500"

    for scenario in LIMITED, *scenarios.cover(scenarios.SAMPLE, 1):
        rules = {"message-ttl": 1, "max-length": 1}
        equal(_findings(scenario, lambda _: None, rules), [])
        assert "is lost" in _findings(scenario, lose, rules)[0], scenario
        assert _findings(scenario._replace(library="pika"), misroute, rules), scenario
        assert "expiration" in _findings(scenario, give_expiration, rules)[0], scenario


def a_rejected_job_that_vanishes_excuses_no_accepted_one():
    plain = Backlog({"rejected": Fate("reject", views=[{}]), "late": Fate("ack", is_refused=True)}, {"max-length": 1})
    sidecar = Backlog({**plain.fates, "late": Fate("ack")})
    found, = differences.findings(differences.Comparison(LIMITED, plain, sidecar, is_first=False))
    assert found.startswith("job late (ack) is lost"), found


def a_row_applies_only_with_its_cause():
    def run_shed_job(fates):
        fates["shed"] = Fate("ack", views=[{}], n_acks=1)

    def repeat(fates):
        fates["acked"].views *= 2
        fates["acked"].n_acks = 2

    calm = LIMITED._replace(rule="key", second_rule="none", meanwhile="nothing")
    for change in run_shed_job, repeat:
        equal(_findings(LIMITED, change), [])
        assert _findings(calm, change), change
    assert _findings(LIMITED, repeat, is_first=False)


def a_restored_task_that_meets_a_shorter_ttl_has_its_queues_name_as_the_key():
    def findings(key, ttl):
        plain = Backlog({"acked": Fate("ack", views=[{}], n_acks=1),
                         "rejected": Fate("reject", views=[{}], copies=[(DEAD._replace(routing_key="order.new"), {})])},
                        {"message-ttl": ttl})
        sidecar = Backlog({**plain.fates, "acked": Fate("ack", copies=[(DEAD._replace(routing_key=key), {})])}, was_restored=True)
        return differences.findings(differences.Comparison(scenario, plain, sidecar, is_first=True))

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
    equal(_broken("pika,pool,late,fixed,1,classic,plain,nothing,unasked", passed_by(9)), "", "beside a job on its way to a free slot")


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
