"""The pure parts of the generated comparisons: what the scenarios cover, and what the table of differences lets pass."""
import copy
import itertools
import re

from generated import differences, scenarios
from generated.jobs import Backlog, End, Fate
from rig import equal, harness

DEAD = End("kept.dead.1", "jobs")
LIMITED = scenarios.parse("quorum,priorities,topic,reject-publish,all-policy,added,short-ttl,argument,celery,crash,kill,shadow")


def the_whole_set_has_every_possible_pair():
    played = [one._asdict() for one in scenarios.cover(scenarios.WHOLE, 1)]
    equal([one for one in played if scenarios.objection(one)], [], "the impossible scenarios")
    for a, b in itertools.combinations(scenarios.ROWS, 2):
        possible = {(x, y) for x in scenarios.ROWS[a] for y in scenarios.ROWS[b] if not scenarios.objection({a: x, b: y})}
        equal({(one[a], one[b]) for one in played}, possible, f"the pairs of {a} and {b}")


def a_seed_decides_the_scenarios_and_each_can_be_read_back():
    sample = scenarios.cover(scenarios.SAMPLE, 1)
    equal(scenarios.cover(scenarios.SAMPLE, 1), sample)
    assert scenarios.cover(scenarios.SAMPLE, 2) != sample
    equal([scenarios.parse(str(one)) for one in sample], sample)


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
    page = (harness.ROOT / "docs/reference/differences.md").read_text(encoding="utf-8")
    tables = re.findall(r"^With (?:both backends|the sidecar):\n\n.*\n.*\n((?:\|.*\n)+)", page, re.M)
    equal(list(differences.DIFFERENCES), re.findall(r"^\| (.*?) \|", "".join(tables), re.M))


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


harness.main(globals())
