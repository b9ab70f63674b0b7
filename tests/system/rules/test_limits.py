"""The proxy allows a client what RabbitMQ allows it, and the daemon stays within RabbitMQ's own limits."""
from stage import CLASSIC, QUORUM, equal, everywhere, harness, proxied, wait_until


def _configure(stage, name, value):
    """Changes a setting of the node for new connections, until the stage ends."""
    before = harness.evaluate(f"application:get_env(rabbit, {name}, infinity).")
    stage.callback(harness.evaluate, f"application:set_env(rabbit, {name}, {before}).")
    harness.evaluate(f"application:set_env(rabbit, {name}, {value}).")


def _set_quota(stage, n_consumers):
    if harness.rabbitmq_version() < (3, 11):
        raise harness.Skip("RabbitMQ 3.10 has no consumer_max_per_channel")
    _configure(stage, "consumer_max_per_channel", n_consumers)


@everywhere(CLASSIC)
def a_connection_may_have_many_consumers_and_channels(stage):
    _configure(stage, "channel_max", 0)
    stage.declare()
    stage.start()
    channel = stage.channel().connection.channel(channel_number=5000)
    for _ in range(1100):
        channel.basic_consume(stage.dead, lambda *_: None)
    equal(channel.queue_declare(stage.dead, passive=True).method.consumer_count, 1100, "consumers")


@proxied(QUORUM)
def a_quota_of_consumers_costs_one_connection_and_passes_the_workers(stage):
    _set_quota(stage, 2)
    stage.declare()
    stage.publish(range(100))
    stage.start()
    worker = stage.worker()
    wait_until(lambda: "consumer_max_per_channel is 2" in stage.daemon.status()["hold"]["reason"], what=stage.daemon.log)
    done = set()
    while len(done) < 100:
        done.update(worker.work(1))
    equal(stage.daemon.log().count("event=link.down"), 1, "lost connections")


@proxied(QUORUM)
def forwarding_goes_on_within_a_quota_of_consumers(stage):
    _set_quota(stage, 1)
    stage.declare()
    stage.publish(range(100))
    stage.start({"backend": "sidecar", "proxy.listen": ""})
    worker = stage.worker(queue=stage.work, uri=harness.AMQP)
    worker.take()
    stage.daemon.wait_log("event=link.consumer_quota")
    wait_until(lambda: stage.unsettled() == 0 and stage.unsettled(stage.work) >= 100, what=stage.daemon.log)
    equal(stage.daemon.log().count("event=link.down"), 1, "lost connections")


harness.main(globals())
