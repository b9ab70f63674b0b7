"""quick_ctl.py COMMAND [ARG...]: rabbitmqctl for the node in HARBINGER_TEST_NODE_DIR, without its cost where that is possible.

Each start of rabbitmqctl takes over a second of CPU. For the commands that tests use to change a node, this module makes the call
that rabbitmqctl would make, through `rabbit-node eval`. `eval` does not print its value. Other commands go to rabbitmqctl.
"""
import os
import pathlib
import sys

RABBIT_NODE = pathlib.Path(__file__).resolve().parents[2] / "scripts/lab/rabbit-node"

# The key is a command line in which "_" stands for an argument. The call gets the arguments as binaries.
_CALLS = {
    "add_user _ _": "ok = rabbit_auth_backend_internal:add_user({0}, {1}, By)",
    "delete_user _": "ok = rabbit_auth_backend_internal:delete_user({0}, By)",
    "change_password _ _": "ok = rabbit_auth_backend_internal:change_password({0}, {1}, By)",
    "set_permissions -p _ _ _ _ _": "ok = rabbit_auth_backend_internal:set_permissions({1}, {0}, {2}, {3}, {4}, By)",
    "add_vhost _": "ok = rabbit_vhost:add({0}, By)",
    "delete_vhost _": "ok = rabbit_vhost:delete({0}, By)",
    "set_policy _ _ _": 'ok = rabbit_policy:parse_set(Vhost, {0}, {1}, {2}, <<"0">>, <<"all">>, By)',
    "set_policy _ _ _ --apply-to _": 'ok = rabbit_policy:parse_set(Vhost, {0}, {1}, {2}, <<"0">>, {3}, By)',
    "clear_policy _": "ok = rabbit_policy:delete(Vhost, {0}, By)",
    "delete_queue _": "{{ok, Q}} = rabbit_amqqueue:lookup(rabbit_misc:r(Vhost, queue, {0})), "
                      "{{ok, _}} = rabbit_amqqueue:delete(Q, false, false, By)",
    # RabbitMQ's table of tracked connections, which rabbitmqctl reads, lacks a connection for a moment after it has opened.
    "close_all_connections _": "[catch rabbit_networking:close_connection(P, binary_to_list({0})) "
                               "|| P <- rabbit_networking:local_connections(), "
                               "(catch rabbit_networking:connection_info(P, [vhost])) =:= [{{vhost, Vhost}}]]",
    "set_vm_memory_high_watermark _": "ok = vm_memory_monitor:set_vm_memory_high_watermark(binary_to_float({0}))",
    "stop_app": "ok = rabbit:stop()",
    "start_app": "ok = rabbit:start()",
    "set_disk_free_limit _": "ok = rabbit_disk_monitor:set_disk_free_limit(binary_to_list({0}))",
}


def _call(words):
    """The Erlang expression that does what rabbitmqctl does with these words, or None."""
    if words[0] == "eval":
        return words[1].rstrip().removesuffix(".")
    for pattern, call in _CALLS.items():
        wanted = pattern.split()
        if len(wanted) == len(words) and all(one in ("_", word) for one, word in zip(wanted, words)):
            binaries = [f"<<{','.join(map(str, word.encode()))}>>" for one, word in zip(wanted, words) if one == "_"]
            return 'Vhost = <<"/">>, By = <<"test">>, ' + call.format(*binaries)
    return None


def node_command(words):
    """The command of rabbit-node for these words of rabbitmqctl, and its arguments."""
    call = _call(words)
    return ["ctl", "-q", *words] if call is None else ["eval", f"{call}, ok."]


if __name__ == "__main__":
    command, *arguments = node_command(sys.argv[1:])
    os.execv(RABBIT_NODE, [RABBIT_NODE, command, os.environ["HARBINGER_TEST_NODE_DIR"], *arguments])
