"""What a run asks of RabbitMQ and does to it: the scenario's queues and policies, their counts, and an alarm."""
import base64
import json
import typing

from rig import Application, equal, erlang, evaluate, harness

from . import rules
from .jobs import INTAKE, SHORT, WORK

FAILED = "kept.failed"
DEAD_QUEUES = [f"kept.{exchange}" for exchange in rules.DEAD_EXCHANGES]
ALL_QUEUES = r"^(?!kept\.)"  # but those in which the jobs end
PATTERNS = {"own-policy": f"^{INTAKE}$", "all-policy": ALL_QUEUES, "operator-policy": ALL_QUEUES}


def hurry_the_node():
    """Makes RabbitMQ offer a refused dead letter again sooner, and show a quorum queue's policy sooner in its API."""
    harness.manage("queues")  # before 3.13, one of the first two listings fails if they overlap
    evaluate("application:set_env(rabbit, dead_letter_worker_publisher_confirm_timeout, 3000), "
             "application:set_env(rabbit, quorum_tick_interval, 2000).")


class Counts(typing.NamedTuple):
    ready: int
    unacked: int
    total: int  # with the dead letters that a quorum queue keeps

    @property
    def live(self):
        return self.ready + self.unacked


class Broker(Application):
    def __init__(self, scenario, is_plain):
        super().__init__(is_plain, INTAKE)
        self.scenario, self.policies = scenario, {}
        self._queues = ", ".join(map(erlang, [INTAKE, WORK, *[SHORT] * scenario.has_short_worker]))

    def _ask(self, expression):
        """The value of an Erlang expression as JSON. `Find` returns a queue of this vhost in a list, which may be empty."""
        find = f"fun(Name) -> [Q || {{ok, Q}} <- [rabbit_amqqueue:lookup(rabbit_misc:r({erlang(self.v.name)}, queue, Name))]] end"
        said = evaluate(f"Find = {find}, base64:encode_to_string(iolist_to_binary(rabbit_json:encode({expression}))).")
        return json.loads(base64.b64decode(said.strip('"')))

    def counts(self):
        """The intake's, and the work queue's with the short queue's. A job can move between them, so each is asked twice and the
        greater counts apply."""
        rounds = self._ask(f"""[[lists:append([
            case amqqueue:get_pid(Q) of
                {{_, _}} = Server ->
                    {{ok, {{_, Of}}, _}} = ra:local_query(Server, fun rabbit_fifo:overview/1),
                    [maps:get(Key, Of) || Key <- [num_ready_messages, num_checked_out, num_messages]];
                _ -> [N || {{_, N}} <- rabbit_amqqueue:info(Q, [messages_ready, messages_unacknowledged, messages])]
            end || Q <- Find(Name)]) || Name <- [{self._queues}]] || _ <- [1, 2]]""")
        intake, *work = (Counts(*map(max, first or (0, 0, 0), second or (0, 0, 0))) for first, second in zip(*rounds))
        return [intake, Counts(*map(sum, zip(*work)))]

    def policy_of(self, queue):
        return self._ask(f"""maps:from_list(lists:append([rabbit_data_coercion:to_proplist(Definition)
            || Q <- Find({erlang(queue)}), Definition <- [rabbit_policy:effective_definition(Q)], Definition =/= undefined]))""")

    def has_way_back(self):
        exchanges = self._ask(f"""[Exchange || Q <- Find({erlang(WORK)}),
            {{<<"x-dead-letter-exchange">>, _, Exchange}} <- amqqueue:get_arguments(Q)]""")
        return exchanges == [f"harbinger.back.{INTAKE}"]

    def rules_in_force(self):
        """The intake's numbers. The lower one of an argument and a policy applies."""
        sources = self.policy_of(INTAKE), rules.settings(self.scenario, False)["argument"]
        return {key: min(values) for key in ("message-ttl", "max-length")
                if (values := [one[key] for one in sources if key in one])}

    def set_policy(self, name, pattern, definition, priority=0):
        """An empty definition removes the policy. The classic queues have applied the change when this returns."""
        suffix = "_op" if name == "operator-policy" else ""
        if definition:
            words = ", ".join(map(erlang, (self.v.name, name, pattern, json.dumps(definition), str(priority), "queues", "test")))
            change = f"rabbit_policy:parse_set{suffix}({words})"
        else:
            change = f"rabbit_policy:delete{suffix}({erlang(self.v.name)}, {erlang(name)}, {erlang('test')})"
        equal(evaluate(f"ok = {change}, [catch rabbit_amqqueue:info(Q, [messages]) "
                       f"|| Q <- rabbit_amqqueue:list({erlang(self.v.name)}), is_pid(amqqueue:get_pid(Q))], ok."), "ok")

    def set_policies(self, is_changed):
        for place, definition in rules.policies(self.scenario, is_changed).items():
            if definition != self.policies.get(place, {}):
                self.set_policy(place, PATTERNS[place], definition, priority=int(place == "own-policy"))
                self.policies[place] = definition
        if self.scenario.queue == "quorum":
            self.await_quorum_queues()

    def await_quorum_queues(self):
        """Returns when they have applied the commands so far, such as the one that brings new rules."""
        self._ask(f"""length([{{ok, _, _}} = ra:process_command(amqqueue:get_pid(Q), rabbit_fifo:make_purge_nodes([]), 60000)
            || Name <- [{self._queues}], Q <- Find(Name)])""")

    def fill_dead_letter_queues(self, are_full):
        self.set_policy("full", r"^kept\.dead", {"max-length": 0, "overflow": "reject-publish"} if are_full else {})

    def set_alarm(self, is_on):
        """Tells this vhost's connections of a disk alarm, as RabbitMQ tells all. The other scenarios on the node go on."""
        equal(evaluate(f"""[rabbit_reader:conserve_resources(element(6, Tracked), disk, {{true, {str(is_on).lower()}, node()}})
            || Tracked <- rabbit_connection_tracking:list({erlang(self.v.name)})], ok."""), "ok")

    def declare(self):
        channel = self.v.channel
        for exchange, queue in zip(rules.DEAD_EXCHANGES, DEAD_QUEUES):
            channel.exchange_declare(exchange, "headers", durable=True)
            channel.queue_bind(self.v.declare(queue), exchange, arguments={"loops": "no"})
        self.v.declare(FAILED)
        self.set_policies(is_changed=False)
        channel.queue_bind(self.v.declare(INTAKE, rules.arguments(self.scenario)), "amq.topic", "order.*")
