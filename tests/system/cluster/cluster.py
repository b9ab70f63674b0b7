"""The three nodes that with-cluster has started: the faults that they suffer, and what they know about a queue."""
import collections
import contextlib
import os
import pathlib
import re
import subprocess
import time

import harness

LIMIT_S = 120  # for any one condition; an election or a node's start can be slow on a busy machine

# The index of the Raft log grows with every publish, ack and return.
QuorumState = collections.namedtuple("QuorumState", "log_index messages leader")


class Node:
    def __init__(self, folder):
        self.folder = folder
        facts = dict(line.split("=", 1) for line in self.command("facts").split())
        self.name = facts["node"]
        self.uri = f"amqp://guest:guest@127.0.0.1:{facts['amqp']}/%2f"
        self.management_uri = f"http://127.0.0.1:{facts.get('http')}/"  # if the cluster has that plugin

    def command(self, command, *arguments):
        done = subprocess.run([harness.ROOT / "scripts/lab/rabbit-node", command, self.folder, *arguments],
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False,
                              timeout=3 * LIMIT_S)
        assert done.returncode == 0, f"rabbit-node {command} {self.folder} {arguments}: {done.stdout}"
        return done.stdout.strip()

    def evaluate(self, expression):
        return self.command("eval", expression)

    def peers(self):
        return [node for node in NODES if node is not self]

    def connected_peers(self):
        return set(re.findall(r"\w+@\w+", self.evaluate("nodes().")))


NODES = [Node(pathlib.Path(os.environ["HARBINGER_TEST_CLUSTER_DIR"], name)) for name in "123"]

# LEADER leads every new intake. HOME has the classic queues and answers the test's questions, so it is never killed or cut off.
LEADER, FOLLOWER, HOME = NODES


def wait_until(condition, what):
    """Polls less often than the harness does, because most conditions start a process."""
    return harness.wait_until(lambda: condition() or time.sleep(0.1), LIMIT_S, what)


def _lookup(queue):
    return f'element(2, rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{queue}">>)))'


def quorum_states(*queues):
    """A QuorumState for each queue, as soon as all of them have a leader.

    This asks the queues themselves, because the figures of `rabbitmqctl list_queues` are up to five seconds old.
    """
    def ask():
        answer = HOME.evaluate("[catch ra:leader_query({element(1, amqqueue:get_pid(Q)), node()}, "
                               f"{{rabbit_fifo, query_messages_total, []}}, 2000) || Q <- [{', '.join(map(_lookup, queues))}]].")
        found = re.findall(r"\{ok, \{\{(\d+), \d+\}, (\d+)\}, \{[^,]*, '?(\w+@\w+)", answer)
        return len(found) == len(queues) and [QuorumState(int(index), int(count), node) for index, count, node in found]
    return wait_until(ask, f"leaders of {queues}")


def durable_queues():
    """Leaves out the daemons' auto-delete inboxes, which hold no jobs."""
    names = HOME.evaluate("[binary_to_list(element(4, amqqueue:get_name(Q))) "
                          "|| Q <- rabbit_amqqueue:list(), amqqueue:is_durable(Q), not amqqueue:is_auto_delete(Q)].")
    return re.findall(r'"([^"]+)"', names)


def message_count(queue):
    """Ready and unacked messages together. A parked queue that was never needed has none."""
    if "parked" in queue and HOME.evaluate(f"{_lookup(queue)}.") == "not_found":
        return 0
    if HOME.evaluate(f"amqqueue:get_type({_lookup(queue)}).") == "rabbit_quorum_queue":
        return quorum_states(queue)[0].messages
    return int(HOME.evaluate(f"[{{messages, N}}] = rabbit_amqqueue:info({_lookup(queue)}, [messages]), N."))


def consumers(queue):
    """The tag, the channel and the status of each consumer, as Erlang prints them."""
    return HOME.evaluate(f"rabbit_amqqueue:consumers({_lookup(queue)}).")


def limit_length(queue, length):
    """Makes a queue refuse publishes while `length` messages are ready.

    Begin with a limit above the queue's length: a classic queue applies its first limit before the overflow setting, and drops
    what is over it. The limit can be lowered safely afterwards.
    """
    definition = f'[{{<<"max-length">>, {length}}}, {{<<"overflow">>, <<"reject-publish">>}}]'
    HOME.evaluate(f'ok = rabbit_policy:set(<<"/">>, <<"{queue}">>, <<"^{queue}$">>, {definition}, 0, <<"queues">>, <<"test">>).')


def lift_limit(queue):
    HOME.evaluate(f'ok = rabbit_policy:delete(<<"/">>, <<"{queue}">>, <<"test">>).')


def waits_for_lost_consumers():
    """From RabbitMQ 4.3 on, a quorum queue leaves the jobs with a consumer on a disconnected node for a minute."""
    return harness.rabbitmq_version(HOME.uri) >= (4, 3)


def take_back_at_once(name, pattern):
    """Sets a policy with which the matching queues do not wait that minute."""
    definition = '[{<<"consumer-disconnected-timeout">>, 1}]'
    if waits_for_lost_consumers():
        HOME.evaluate(f'ok = rabbit_policy:set(<<"/">>, <<"{name}">>, <<"{pattern}">>, {definition}, 0, <<"queues">>, '
                      '<<"test">>).')


def _wait_until_whole():
    for node in NODES:
        wait_until(lambda: node.evaluate("length(rabbit_nodes:list_serving()).") == "3", f"{node.name} sees three nodes")


@contextlib.contextmanager
def killed(node):
    node.command("kill")
    try:
        yield
    finally:
        node.command("start")
        _wait_until_whole()


@contextlib.contextmanager
def stopped(node):
    """A clean shutdown, as in a rolling restart."""
    node.command("stop")
    try:
        yield
    finally:
        node.command("start")
        _wait_until_whole()


@contextlib.contextmanager
def drained(node):
    """Maintenance mode: the node closes its clients' connections, and hands over the queues that it leads."""
    node.command("upgrade", "drain")
    try:
        yield
    finally:
        node.command("upgrade", "revive")
        _wait_until_whole()


@contextlib.contextmanager
def cut_off(node):
    """A partition between the Erlang nodes. The wrong cookie keeps them from reconnecting. Clients stay connected."""
    peers = "[" + ", ".join(f"'{peer.name}'" for peer in node.peers()) + "]"
    node.evaluate(f"[erlang:set_cookie(N, cut_off) || N <- {peers}], [erlang:disconnect_node(N) || N <- {peers}].")
    try:
        for peer in node.peers():
            wait_until(lambda: node.name not in peer.connected_peers(), f"{peer.name} has lost {node.name}")
        yield
        harness.equal(node.connected_peers(), set(), "peers at the end of the partition")
    finally:
        node.evaluate(f"[erlang:set_cookie(N, erlang:get_cookie()) || N <- {peers}], [net_adm:ping(N) || N <- {peers}].")
        _wait_until_whole()
