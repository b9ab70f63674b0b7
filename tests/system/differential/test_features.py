"""Queue and consumer features that the seeded sequences do not reach, on plain RabbitMQ and through the proxy."""
import contextlib
import time

from pika import spec
from scene import CLASSIC, EXCHANGE, QUEUE, QUORUM, compare, documented, harness

CLOSE = spec.Channel.Close(200, "", 0, 0)
SOON_IDLE = {"intake.idle_after": "1ms"}


def _on_both_types(scenario, arguments=None):
    for base in CLASSIC, QUORUM:
        compare(scenario, {**base, **(arguments or {})})


def _busy_worker(scene, size=0):
    """A worker without room, so that further jobs wait in Harbinger. Returns it and its job."""
    worker = scene.worker("busy", 1)
    if scene.daemon and "x-message-ttl" in scene.arguments:
        scene.daemon.wait_serving()
    scene.publish(size=size)
    return worker, scene.receive(worker)[0]


@contextlib.contextmanager
def _policy(key, number):
    harness.evaluate(f'ok = rabbit_policy:set(<<"/">>, <<"test">>, <<"^{QUEUE}$">>, [{{<<"{key}">>, {number}}}], 0, '
                     '<<"queues">>, <<"test">>).')
    try:
        yield
    finally:
        harness.ctl("clear_policy", "test")


def _is_listed(tag):
    consumers = 'lists:append(rabbit_amqqueue:consumers_all(<<"/">>))'
    return harness.evaluate(f'lists:member({{consumer_tag, <<"{tag}">>}}, {consumers}).') == "true"


def _wait_until_deleted():
    """A passive declare would count as a use of the queue, and keep it from expiring."""
    lookup = f'element(1, rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{QUEUE}">>))).'
    harness.wait_until(lambda: harness.evaluate(lookup) == "error", what="the queue to be deleted")


# --- time to live ---

def _receive_expired(scene, count):
    letters = scene.take(scene.dead, count)
    if scene.differs("order of dead letters"):
        letters.sort(key=lambda letter: letter.body)
    for letter in letters:
        del letter.fields["delivery_tag"]
        scene.note("expired", letter)


def jobs_expire_by_the_queues_ttl():
    def scenario(scene):
        worker, job = _busy_worker(scene)
        scene.publish(2)
        scene.publish(exchange=EXCHANGE, key="job.mail", expiration="3600000", headers={"a": 1})
        _receive_expired(scene, 3)
        scene.reject(worker, job, requeue=True)  # it has not expired at the worker, but does so now
        _receive_expired(scene, 1)
        scene.wait_counts(0, 1)
    compare(scenario, {**CLASSIC, "x-message-ttl": 300})


def jobs_expire_in_a_quorum_queue():
    def scenario(scene):
        _busy_worker(scene)
        scene.publish(3)
        _receive_expired(scene, 3)
        scene.wait_counts(0, 1)
    compare(scenario, {**QUORUM, "x-message-ttl": 300})


def a_ttl_of_zero_delivers_only_to_a_free_consumer():
    def scenario(scene):
        worker = scene.worker("worker", 1)
        scene.publish()
        scene.receive(worker)
        scene.publish()
        scene.receive(scene.dead)
    compare(scenario, {**CLASSIC, "x-message-ttl": 0})


def an_unused_queue_expires_and_a_used_one_does_not():
    """With x-expires instead of a policy, the queue could expire before a slow run has started its worker."""
    def scenario(scene):
        worker = scene.worker("worker", 1)
        scene.publish(2)
        scene.work(worker, 1)
        with _policy("expires", 200):
            time.sleep(0.5)
            scene.publish()
            scene.work(worker, 2)
            scene.call(worker, CLOSE)
            _wait_until_deleted()
    compare(scenario, CLASSIC, settings=SOON_IDLE)


# --- length limits ---

def length_limits_are_exact_without_a_worker():
    def scenario(scene):
        scene.note("accepted", scene.publish(8, size=100))
        depth = scene.note("counts", scene.counts())[0]
        scene.receive(scene.dead, 0 if scene.arguments.get("x-overflow") == "reject-publish" else 8 - depth)
        worker = scene.worker("worker", 1)
        if "x-max-length-bytes" not in scene.arguments or not documented("length limits"):
            return scene.work(worker, depth)
        bodies = []  # Harbinger may hold fewer than all, and the worker's trial then gets one from behind them
        for _ in range(depth):
            job = scene.take(worker)[0]
            scene.ack(worker, job)
            bodies.append(job.body)
        return scene.note("the jobs", sorted(bodies))
    compare(scenario, {**CLASSIC, "x-max-length": 3})
    compare(scenario, {**CLASSIC, "x-max-length-bytes": 350, "x-overflow": "reject-publish"})
    compare(scenario, {**CLASSIC, "x-max-length": 3, "x-overflow": "reject-publish-dlx"})


def _overflow(scene, limit):
    """Publishes far more than the limit behind a busy worker. No job may vanish, and the limit at most doubles."""
    worker, job = _busy_worker(scene, size=100)
    refuses = scene.arguments.get("x-overflow") == "reject-publish"
    accepted = scene.publish(30, size=100)
    scene.network.wait(lambda: scene.counts()[0] + len(scene.dead.events) == accepted, "each job to wait or be dead")
    kept = accepted - len(scene.dead.events)
    slack = 2 if scene.is_quorum and refuses else 0  # a quorum queue refuses only after it is over its limit
    assert limit <= kept <= (2 * limit if scene.differs("length limits") else limit) + slack, f"{kept} jobs wait"
    jobs = []
    for _ in range(kept):
        worker.send(spec.Basic.Ack(job.fields["delivery_tag"]))
        job = scene.take(worker)[0]
        jobs.append(int(job.body.split(b":")[0]))
    dead = scene.take(scene.dead, accepted - kept)
    scene.note("in order", jobs == sorted(jobs))
    scene.note("reasons", {event.properties["headers"]["x-first-death-reason"] for event in dead})
    scene.note("kept", jobs[:limit] if refuses else jobs[-limit:])


def a_full_queue_refuses_publishes():
    _on_both_types(lambda scene: _overflow(scene, 4), {"x-max-length": 4, "x-overflow": "reject-publish"})


def a_full_queue_drops_its_head():
    _on_both_types(lambda scene: _overflow(scene, 4), {"x-max-length": 4})


def a_limit_in_bytes_holds():
    compare(lambda scene: _overflow(scene, 4), {**CLASSIC, "x-max-length-bytes": 400, "x-overflow": "reject-publish"})


# --- consumers ---

def consumers_with_room_take_turns():
    def scenario(scene):
        workers = [scene.worker(f"worker {i}", 10) for i in range(3)]
        for worker in workers * 2:
            scene.publish()
            scene.receive(worker)
    _on_both_types(scenario)


def a_consumer_of_lower_priority_gets_only_what_the_higher_has_no_room_for():
    def scenario(scene):
        low = scene.worker("low", 5, arguments={"x-priority": -1})
        high = scene.worker("high", 2, arguments={"x-priority": 3})
        usual = scene.worker("usual", 1)
        for worker in high, high, usual, low:
            scene.publish()
            scene.receive(worker)
        scene.consume(scene.channel("wrong"), 1, arguments={"x-priority": "high"})
    _on_both_types(scenario)


def an_exclusive_consumer_is_alone():
    def scenario(scene):
        first = scene.worker("first", 1)
        scene.worker("too late", 1, exclusive=True)
        scene.call(first, spec.Basic.Cancel("first"))
        only = scene.worker("only", 1, exclusive=True)
        scene.worker("refused", 1)
        scene.publish()
        scene.work(only, 1)
        scene.call(only, CLOSE)
        scene.worker("afterwards", 1)
    compare(scenario, CLASSIC)


def a_single_active_consumer_gets_everything_until_it_leaves():
    def scenario(scene):
        active, standby = scene.worker("active", 1), scene.worker("standby", 1)
        scene.publish(4)
        scene.work(active, 2)
        scene.receive(active)
        scene.call(active, CLOSE)
        scene.work(standby, 2)
    _on_both_types(scenario, {"x-single-active-consumer": True})


@harness.permitted("global_qos")
def a_prefetch_for_the_channel_is_shared_by_its_consumers():
    def scenario(scene):
        channel = scene.channel("worker")
        scene.call(channel, spec.Basic.Qos(prefetch_count=2, global_qos=True))
        scene.publish(6)
        scene.call(channel, spec.Basic.Consume(queue=QUEUE, consumer_tag="a"))
        scene.receive(channel, 2)
        scene.call(channel, spec.Basic.Consume(queue=QUEUE, consumer_tag="b"))
        scene.wait_counts(4, 2)
        scene.call(channel, spec.Basic.Cancel("a"))
        scene.call(channel, spec.Basic.Qos(prefetch_count=3, global_qos=True))
        scene.receive(channel)
        scene.wait_counts(3, 1)
    compare(scenario, CLASSIC)


def a_consumer_without_a_prefetch_gets_every_job():
    def scenario(scene):
        scene.publish(260)
        scene.receive(scene.worker("worker", 0), 260)
    compare(scenario, CLASSIC)


def one_channel_consumes_the_intake_and_another_queue():
    def scenario(scene):
        channel = scene.worker("worker", 5)
        scene.call(channel, spec.Queue.Declare(queue="other", exclusive=True))
        scene.call(channel, spec.Basic.Consume(queue="other", consumer_tag="other"))
        for key in QUEUE, "other", QUEUE, "other":
            scene.publish(key=key)
            last = scene.receive(channel)[0]
        scene.ack(channel, last, multiple=True)
        scene.call(channel, spec.Queue.Delete(queue="other", if_unused=True))
        scene.wait_counts(0, 0)
        scene.call(channel.connection.channels[0], spec.Connection.Close(200, "", 0, 0))
    compare(scenario, CLASSIC)


def mistakes_get_the_same_errors():
    def scenario(scene):
        worker, job = _busy_worker(scene)
        scene.ack(worker, job)
        scene.call(worker, spec.Basic.Ack(job.fields["delivery_tag"]))
        twice = scene.worker("twice", 1)
        scene.call(twice, spec.Basic.Cancel("unknown"))
        scene.call(twice, spec.Basic.Consume(queue=QUEUE, consumer_tag="twice"))
        scene.call(scene.channel("no flow"), spec.Channel.Flow(active=False))
        scene.call(scene.channel("prefetch in bytes"), spec.Basic.Qos(prefetch_size=1000))
        scene.call(scene.channel("no transaction"), spec.Tx.Commit())
        scene.call(scene.channel("no requeue"), spec.Basic.Recover(requeue=False))
        scene.call(scene.channel("other arguments"), spec.Queue.Declare(queue=QUEUE, durable=True, arguments={
            **scene.arguments, "x-max-length": 1}))
    _on_both_types(scenario)


def an_empty_name_means_the_queue_that_was_declared_last():
    def scenario(scene):
        channel = scene.channel("worker")
        scene.call(channel, spec.Queue.Declare(queue=QUEUE, passive=True))
        scene.call(channel, spec.Basic.Qos(prefetch_count=1))
        scene.send(channel, spec.Basic.Consume(queue="", consumer_tag="worker", nowait=True))
        scene.publish(3)
        scene.receive(channel)
        scene.wait_held(2)
        scene.call(channel, spec.Queue.Purge(queue=""))
        scene.send(channel, spec.Basic.Cancel("worker", nowait=True))
        scene.wait_counts(0, 0)
    compare(scenario, CLASSIC)


# --- the life of the queue ---

def conditional_deletes_see_held_jobs_and_consumers():
    def scenario(scene):
        worker, job = _busy_worker(scene)
        scene.publish(2)
        scene.wait_held(2)
        scene.call(scene.channel("if empty"), spec.Queue.Delete(queue=QUEUE, if_empty=True))
        scene.call(scene.channel("if unused"), spec.Queue.Delete(queue=QUEUE, if_unused=True))
        scene.call(scene.observer, spec.Queue.Purge(queue=QUEUE))
        scene.call(worker, spec.Basic.Cancel("busy"))
        scene.ack(worker, job)
        if scene.differs("unused queue"):
            scene.network.wait(lambda: scene.counts(scene.direct)[1] == 0, "Harbinger to cancel its consumers")
        scene.call(scene.observer, spec.Queue.Delete(queue=QUEUE, if_unused=True, if_empty=True))
    compare(scenario, CLASSIC, settings=SOON_IDLE)


def the_application_declares_deletes_and_declares_its_queue():
    def scenario(scene):
        scene.worker("too early", 1)
        for name in "first", "second":
            worker = scene.channel(name)
            scene.call(worker, spec.Queue.Declare(queue=QUEUE, durable=True, arguments=scene.arguments))
            scene.consume(worker, 1)
            if scene.differs("RabbitMQ's own view"):
                harness.wait_until(lambda name=name: not _is_listed(name), what="Harbinger to take the worker over")
            scene.publish(2)
            scene.work(worker, 1)
            scene.receive(worker)
            scene.direct.call(spec.Queue.Delete(queue=QUEUE))
            scene.receive(worker)
    compare(scenario, {**CLASSIC, "x-max-priority": 3}, declared=False)


def an_auto_delete_queue_goes_with_its_last_consumer():
    def scenario(scene):
        first, second = scene.worker("first", 1), scene.worker("second", 1)
        scene.call(first, CLOSE)
        scene.publish(3)
        scene.work(second, 3)
        scene.call(second, spec.Basic.Cancel("second"))
        _wait_until_deleted()
    compare(scenario, CLASSIC, auto_delete=True)


def an_exclusive_queue_belongs_to_its_connection():
    def scenario(scene):
        owner = scene.channel("owner")
        scene.call(owner, spec.Queue.Declare(queue=QUEUE, exclusive=True))
        scene.consume(owner, 1)
        scene.worker("stranger", 1)
        scene.publish(2)
        scene.work(owner, 2)
        owner.connection.drop()
        _wait_until_deleted()
    compare(scenario, {}, declared=False)


def a_stream_is_read_by_every_consumer():
    def scenario(scene):
        scene.call(scene.observer, spec.Queue.Declare(queue=QUEUE, durable=True, arguments=scene.arguments))
        scene.publish(3)
        if scene.daemon is not None:
            scene.daemon.wait_log("event=queue.not_taken")
        for name in "first", "second":
            scene.work(scene.worker(name, 10, arguments={"x-stream-offset": "first"}), 3)
        scene.call(scene.channel("get"), spec.Basic.Get(queue=QUEUE))
    compare(scenario, {"x-queue-type": "stream"}, declared=False)


# --- messages ---

def a_worker_answers_by_direct_reply_to():
    def scenario(scene):
        caller, worker = scene.channel("caller"), scene.worker("worker", 1)
        scene.call(caller, spec.Basic.Consume(queue="amq.rabbitmq.reply-to", consumer_tag="answers", no_ack=True))
        caller.send(spec.Basic.Publish(routing_key=QUEUE), {"reply_to": "amq.rabbitmq.reply-to"}, b"question")
        job = scene.take(worker)[0]  # its reply_to names the caller's channel, which is another in each run
        worker.send(spec.Basic.Publish(routing_key=job.properties["reply_to"]), {}, b"answer to " + job.body)
        scene.ack(worker, job)
        scene.note("caller", scene.take(caller)[0].body)
    compare(scenario, CLASSIC)


def a_retry_loop_counts_its_rounds_in_x_death():
    def scenario(scene):
        harness.delete_queues("jobs.retry")
        with harness.connect() as connection:
            connection.channel().queue_declare("jobs.retry", durable=True, arguments={
                "x-message-ttl": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": QUEUE})
        worker = scene.worker("worker", 1)
        scene.publish(exchange=EXCHANGE, key="job.mail", headers={"CC": ["job.copy"], "BCC": ["job.hidden"]})
        counts_rejects = scene.is_quorum and harness.rabbitmq_version() >= (4, 3)
        discard = spec.Basic.Nack if counts_rejects and documented("rejected jobs") else spec.Basic.Reject
        for rounds in range(6):
            job = scene.take(worker)[0]
            if scene.is_quorum and documented("`x-delivery-count`"):
                job.properties["headers"].pop("x-delivery-count", None)
            if scene.is_quorum and documented("copies on quorum queues"):
                job.properties["headers"].pop("x-first-death-exchange", None)
            scene.note("worker", job)
            scene.send(worker, spec.Basic.Ack(rounds + 1) if rounds == 5 else discard(rounds + 1, requeue=False))
        harness.delete_queues("jobs.retry")
    _on_both_types(scenario, {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "jobs.retry"})


def a_job_that_fails_again_and_again_is_not_parked():
    def scenario(scene):
        worker, job = _busy_worker(scene)
        for _ in range(6):
            scene.reject(worker, job, requeue=True)
            job = scene.receive(worker)[0]
    compare(scenario, CLASSIC)


def a_body_of_sixteen_million_bytes_runs():
    def scenario(scene):
        worker = scene.worker("worker", 1)
        scene.publish(size=16_000_000)
        scene.publish()
        scene.work(worker, 2)
    compare(scenario, CLASSIC)


def rejected_jobs_are_dead_lettered_in_order():
    def scenario(scene):
        worker = scene.worker("worker", 5)
        scene.publish(5)
        scene.send(worker, spec.Basic.Nack(scene.receive(worker, 5)[-1].fields["delivery_tag"], multiple=True, requeue=False))
        scene.receive(scene.dead, 5)
    compare(scenario, CLASSIC)
    compare(scenario, {**QUORUM, "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"})


def a_quorum_queue_serves_its_priorities():
    """From RabbitMQ 4.0 to 4.2, any three jobs in a row are two urgent ones and another."""
    def scenario(scene):
        worker, job = _busy_worker(scene)
        for priority in 0, 4, 0, 9, 5, 9, 9, 9, 9:
            scene.publish(priority=priority)
        scene.wait_held(9)
        for _ in range(3):
            jobs = []
            for _ in range(3):
                scene.ack(worker, job)
                job = scene.take(worker)[0]
                jobs.append(job.body)
            scene.note("three jobs", sorted(jobs) if documented("priorities") else jobs)
    compare(scenario, QUORUM)


# --- the differences that remain are as the docs describe them ---

def rabbitmq_itself_sees_neither_held_jobs_nor_workers():
    def scenario(scene):
        _busy_worker(scene)
        scene.publish(2)
        scene.wait_held(2)
        harness.equal(_is_listed("busy"), not scene.differs("RabbitMQ's own view"), "whether RabbitMQ lists the worker")
        purged = scene.direct.call(spec.Queue.Purge(queue=QUEUE)).fields["message_count"]
        harness.equal(purged, 0 if scene.differs("purge and if-empty") else 2, "jobs purged at RabbitMQ")
    compare(scenario, CLASSIC)


def jobs_that_harbinger_has_given_back_are_not_marked_as_redelivered():
    def scenario(scene):
        worker, job = _busy_worker(scene)
        scene.publish()
        scene.wait_held(1)
        scene.call(worker, spec.Basic.Cancel("busy"))
        scene.ack(worker, job)
        scene.network.wait(lambda: scene.counts(scene.direct) == (1, 0), "the job to be ready in RabbitMQ")
        job = scene.take(scene.worker("later", 1))[0]
        harness.equal(job.fields["redelivered"], False, "the flag")
        scene.note("count", job.properties.get("headers", {}).get("x-delivery-count", 0))
    for arguments in CLASSIC, QUORUM:
        compare(scenario, arguments, settings=SOON_IDLE)


def a_quorum_queue_refuses_a_prefetch_for_the_channel():
    """RabbitMQ 4.3 takes it for the prefetch of each consumer."""
    wanted = "Basic.ConsumeOk" if harness.rabbitmq_version() >= (4, 3) else "Connection.Close"

    def scenario(scene):
        channel = scene.channel("worker")
        scene.call(channel, spec.Basic.Qos(prefetch_count=2, global_qos=True))
        answer = channel.call(spec.Basic.Consume(queue=QUEUE))
        harness.equal(answer.name, wanted, "the answer")
    compare(scenario, QUORUM)


def an_exclusive_consumer_excludes_only_those_at_its_proxy():
    def scenario(scene):
        scene.worker("only", 1, exclusive=True)
        answer = scene.direct.call(spec.Basic.Consume(queue=QUEUE))
        harness.equal(answer.name, "Basic.ConsumeOk" if scene.differs("consumers elsewhere") else "Channel.Close", "the answer")
    compare(scenario, CLASSIC)


harness.main(globals())
