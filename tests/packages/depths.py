"""Counts the messages of the upgrade test at RabbitMQ."""
import harness
from vhost import erlang


def depths(vhost, prefix="", ready=False):
    """The messages in the queues whose names have this prefix, including unacked ones unless `ready` is set.

    A quorum queue's statistics are seconds old, so its state machine is asked. RabbitMQ lists a new one, such as the
    parked queue at its first use, before that machine runs.
    """
    item, member = ("messages_ready", "num_ready_messages") if ready else ("messages", "num_messages")
    return int(harness.evaluate(f"""
        lists:sum([case amqqueue:get_pid(Q) of
                       Pid when is_pid(Pid) -> element(2, hd(rabbit_amqqueue:info(Q, [{item}])));
                       Leader -> case ra:member_overview(Leader) of
                                     {{ok, #{{machine := Machine}}, _}} -> maps:get({member}, Machine);
                                     {{error, noproc}} -> 0
                                 end
                   end || Q <- rabbit_amqqueue:list({erlang(vhost.name)}),
                          string:prefix(element(4, amqqueue:get_name(Q)), "{prefix}") =/= nomatch])."""))
