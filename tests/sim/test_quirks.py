"""A real node has each quirk of the model in rabbit.c. No part of Harbinger takes part."""
import time

import pika
from quirks import QUORUM, Consumer, Queue, harness, queue, refusal

equal = harness.equal


def _of_each_type(name):
    for kind, arguments in (("classic", {}), ("quorum", QUORUM)):
        with queue(f"{name}.{kind}", arguments=arguments) as q:
            yield q


def _exists(q):
    """Unlike a passive declare, this is no use of the queue."""
    return harness.evaluate(f'element(1, rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{q.name}">>))).') == "ok"


def consumers_are_served_in_turn_up_to_their_prefetch():
    for q in _of_each_type("turns"):
        small, large = Consumer(q, 2), Consumer(q, 3)
        q.wait_for_counts(0, 2)
        q.publish(b"1", b"2")
        equal((len(small.wait_for(1)), len(large.wait_for(1))), (1, 1), q.name)
        q.publish(b"3", b"4", b"5", b"6")
        q.wait_for_counts(1, 2)
        equal((len(small.wait_for(2)), len(large.wait_for(3))), (2, 3), q.name)


def a_new_subscription_gets_its_whole_prefetch():
    for q in _of_each_type("whole"):
        q.publish(b"1", b"2", b"3", b"4", b"5")
        old = Consumer(q, 2)
        old.wait_for(2)
        old.cancel()
        equal(Consumer(q, 2, old.channel).wait_for(2), [b"3", b"4"], q.name)
        equal(q.take_all(), [(b"5", False)], q.name)


def a_return_marks_a_job_and_a_copy_joins_the_tail():
    for q in _of_each_type("returns"):
        q.publish(b"copied", b"nacked", b"dropped", b"untouched")
        holder = Consumer(q, 3)
        holder.wait_for(3)
        holder.cancel()
        q.publish(b"copied")
        holder.channel.basic_ack(holder.got[0][0].delivery_tag)
        holder.channel.basic_nack(holder.got[1][0].delivery_tag)
        holder.channel.connection.close()
        q.wait_for_counts(4, 0)
        jobs = q.take_all()
        equal(sorted(body for body, is_marked in jobs if is_marked), [b"dropped", b"nacked"], q.name)
        equal([body for body, is_marked in jobs if not is_marked], [b"untouched", b"copied"], q.name)


def a_question_shows_a_new_consumer_at_once():
    for q in _of_each_type("question"):
        q.publish(b"1", b"2", b"3")
        equal(q.counts(), (3, 0), q.name)
        Consumer(q, 1).wait_for(1)
        equal(q.counts(), (2, 1), q.name)


def a_quorum_queue_counts_only_its_single_active_consumer():
    for kind, arguments, counted in (("classic", {}, 2), ("quorum", QUORUM, 1)):
        with queue(f"single.{kind}", arguments={**arguments, "x-single-active-consumer": True}) as q:
            active, _ = Consumer(q, 1), Consumer(q, 1)
            q.publish(b"1")
            active.wait_for(1)
            equal(q.counts(), (0, counted), q.name)


def a_quorum_queue_counts_whoever_has_unacked_jobs():
    for q in _of_each_type("counted"):
        extra = int(q.name.endswith("quorum"))
        q.publish(b"1", b"2")
        cancelled = Consumer(q, 1)
        cancelled.wait_for(1)
        cancelled.cancel()
        equal(q.counts(), (1, extra), q.name)
        poller = q.open_channel()
        method, _, _ = poller.basic_get(q.name)
        equal(q.counts(), (0, 2 * extra), q.name)
        cancelled.channel.basic_ack(cancelled.got[0][0].delivery_tag)
        q.wait_for_counts(0, extra)
        poller.basic_ack(method.delivery_tag)
        q.wait_for_counts(0, 0)


def _channel_process(q):
    return (f'element(2, lists:keyfind(channel_pid, 1, hd([C || C <- rabbit_amqqueue:consumers_all(<<"/">>), '
            f'lists:member({{queue_name, rabbit_misc:r(<<"/">>, queue, <<"{q.name}">>)}}, C)])))')


def a_quorum_queue_marks_what_crosses_a_cancel():
    """The channel's process is suspended until it has the cancel, and behind that the delivery."""
    with queue("crossed", arguments=QUORUM) as q:
        consumer = Consumer(q, 1)
        q.wait_for_counts(0, 1)
        harness.evaluate(f"register(crossed, {_channel_process(q)}), sys:suspend(crossed).")

        def has_mail(word):
            mail = 'lists:flatten(io_lib:format("~w", [erlang:process_info(whereis(crossed), messages)]))'
            return harness.evaluate(f'string:find({mail}, "{word}") =/= nomatch.') == "true"
        # This goes past pika's own handling of a cancel, which would reject the delivery.
        frames = consumer.channel._impl
        frames._send_method(pika.spec.Basic.Cancel(consumer.tag, nowait=True))
        harness.wait_until(lambda: not consumer.bodies() and has_mail("basic.cancel"), what="the cancel at the channel")
        q.publish(b"job")
        harness.wait_until(lambda: has_mail("delivery"), what="the delivery at the channel")
        harness.evaluate("sys:resume(crossed), unregister(crossed).")
        q.wait_for_counts(1, 0)
        equal((consumer.bodies(), q.take_all()), ([], [(b"job", True)]))


def an_auto_delete_queue_ends_with_its_last_consumer():
    with queue("auto-delete", auto_delete=True) as q:
        q.publish(b"1", b"2", b"3")
        first, second = Consumer(q, 1), Consumer(q, 1)
        first.wait_for(1)
        second.wait_for(1)
        first.cancel()
        equal(q.counts(), (1, 1), "a passive declare without the flag is accepted")
        second.cancel()
        harness.wait_until(lambda: not _exists(q), what="the deletion")


def _outlives_an_unused_one(name, arguments, use):
    """The unused queue is declared last, so it would expire last."""
    expiring = {"x-expires": 5000, **arguments}
    with queue(name, arguments=expiring) as used, queue(f"{name}.unused", arguments=expiring) as unused:
        harness.wait_until(lambda: refusal(lambda: use(used)) or not _exists(unused), what="an expiry")
        return _exists(used)


def a_question_renews_an_expiring_classic_queue():
    equal(_outlives_an_unused_one("asked.classic", {}, Queue.counts), True)
    equal(_outlives_an_unused_one("polled.classic", {}, Queue.take_all), True)
    equal(_outlives_an_unused_one("polled.quorum", QUORUM, Queue.take_all), True)
    with queue("asked.quorum", arguments={"x-expires": 1000, **QUORUM}) as q:
        equal(harness.wait_until(lambda: refusal(q.counts), what="the expiry despite the questions"), 404)


def an_exclusive_consumer_tolerates_no_other():
    with queue("exclusive") as q:
        ordinary = Consumer(q, 1)
        equal(refusal(lambda: Consumer(q, 1, exclusive=True)), 403)
        ordinary.cancel()
        Consumer(q, 1, exclusive=True)
        equal(refusal(lambda: Consumer(q, 1)), 403)


def an_alarm_blocks_only_publishers():
    with queue("alarm") as q:
        q.publish(b"before")
        publisher, notices = q.open_channel(), []
        publisher.connection.add_on_connection_blocked_callback(lambda *_: notices.append("blocked"))
        harness.ctl("set_vm_memory_high_watermark", "0.00001")
        try:
            harness.wait_until(lambda: harness.evaluate("rabbit_alarm:get_alarms() =/= [].") == "true", what="the alarm")
            # The first publish may slip through before the connection learns of the alarm.
            harness.wait_until(lambda: publisher.basic_publish("", "nowhere", b"") or
                               publisher.connection.process_data_events(0) or notices, what="connection.blocked")
            publisher.basic_publish("", q.name, b"during")
            consumer = Consumer(q, 2)
            consumer.wait_for(1)
            consumer.channel.basic_ack(consumer.got[0][0].delivery_tag)
            harness.wait_until(lambda: harness.message_count(q.name) == 0, what="the ack")
            time.sleep(0.3)
            equal(consumer.bodies(), [b"before"])
        finally:
            harness.ctl("set_vm_memory_high_watermark", "0.4")
        equal(consumer.wait_for(2), [b"before", b"during"])


def a_full_queue_refuses_a_copy():
    with queue("full", arguments={"x-max-length": 1, "x-overflow": "reject-publish"}) as q:
        q.publish(b"1")
        try:
            q.publish(b"2")
        except pika.exceptions.NackError:
            return
        raise AssertionError("the publish was confirmed")


def _requeue(q, *order):
    """Takes as many jobs as `order` has numbers, and requeues them in that order."""
    holder = Consumer(q, len(order))
    holder.wait_for(len(order))
    holder.cancel()
    for number in order:
        n_ready = q.counts()[0]
        holder.channel.basic_nack(holder.got[number][0].delivery_tag)
        harness.wait_until(lambda n=n_ready: q.counts()[0] > n, what="the requeue")


def returned_jobs_come_first_and_only_a_classic_queue_sorts_them():
    for arguments, order in (({}, b"123"), ({"x-delivery-limit": 3, **QUORUM}, b"213")):
        with queue(f"sorted.{len(arguments)}", arguments=arguments) as q:
            q.publish(b"1", b"2", b"3")
            _requeue(q, 1, 0)
            equal(b"".join(body for body, _ in q.take_all()), order, q.name)


def a_quorum_queue_counts_returns_and_drops_a_job_beyond_its_limit():
    with queue("limit", arguments={"x-delivery-limit": 3, **QUORUM}) as q:
        q.publish(b"poison", b"next")
        consumer, counts = Consumer(q, 1), []
        while consumer.wait_for(len(counts) + 1)[-1] == b"poison":
            counts.append(consumer.headers[-1].get("x-delivery-count", 0))
            consumer.channel.basic_reject(consumer.got[-1][0].delivery_tag)
        equal(counts, [0, 1, 2, 3])


def a_length_limit_counts_only_ready_jobs_and_drops_a_requeued_one_first():
    with queue("head", arguments={"x-max-length": 1}) as q:
        q.publish(b"old")
        holder = Consumer(q, 1)
        holder.wait_for(1)
        holder.cancel()
        q.publish(b"new")
        holder.channel.connection.close()
        equal(q.take_all(), [(b"new", False)])


def a_requeued_job_keeps_its_deadline():
    with queue("deadline", arguments={"x-message-ttl": 1000}) as q:
        holder = Consumer(q, 1)
        q.publish(b"1")
        holder.wait_for(1)
        holder.cancel()
        time.sleep(1.1)
        holder.channel.connection.close()
        equal(q.take_all(), [])


def a_low_priority_consumer_gets_what_the_others_have_no_room_for():
    for q in _of_each_type("ranks"):
        low, usual = Consumer(q, 3, arguments={"x-priority": -1}), Consumer(q, 2)
        q.wait_for_counts(0, 2)
        q.publish(b"1", b"2", b"3")
        equal((usual.wait_for(2), low.wait_for(1)), ([b"1", b"2"], [b"3"]), q.name)


def _served(q, priorities):
    """The priorities in the order of delivery, each with its job's place in the order of arrival."""
    for place, priority in enumerate(priorities):
        q.channel.basic_publish("", q.name, f"{priority}.{place}", pika.BasicProperties(priority=priority))
    q.wait_for_counts(len(priorities), 0)
    return " ".join(body.decode() for body, _ in q.take_all())


def a_classic_queue_serves_its_highest_priority_first():
    with queue("priorities.classic", arguments={"x-max-priority": 2}) as q:
        equal(_served(q, [0, 2, 1, 9, 0, 2]), "2.1 9.3 2.5 1.2 0.0 0.4")


def a_classic_queue_delivers_an_expired_job_that_has_jumped_ahead():
    with queue("priorities.expired", arguments={"x-max-priority": 2}) as q:
        q.publish(b"old")
        q.wait_for_counts(1, 0)
        q.channel.basic_publish("", q.name, b"expired", pika.BasicProperties(priority=2, expiration="50"))
        q.wait_for_counts(2, 0)
        time.sleep(0.5)
        equal(Consumer(q, 2).wait_for(2), [b"expired", b"old"])


def a_quorum_queue_serves_its_oldest_job_after_two_high_ones():
    if not (4, 0) <= harness.rabbitmq_version()[:2] < (4, 3):
        raise harness.Skip("a quorum queue has two priorities only in RabbitMQ 4.0 to 4.2")
    with queue("priorities.quorum", arguments=QUORUM) as q:
        equal(_served(q, [4, 5, 9, 5, 5, 5, 5, 0, 5]), "5.1 9.2 4.0 5.3 5.4 5.5 5.6 5.8 0.7")


def a_full_queue_refuses_a_dead_letter_silently():
    with (queue("keys.first", arguments={"x-max-length": 1, "x-overflow": "reject-publish"}) as first,
          queue("keys.second") as second,
          queue("keys.retry", arguments={"x-dead-letter-exchange": "", "x-message-ttl": 0}) as retry):
        retry.channel.queue_bind(retry.name, "amq.fanout")
        for key, body in (first.name, b"1"), (first.name, b"2"), (second.name, b"last"):
            retry.channel.basic_publish("amq.fanout", key, body)
        second.wait_for_counts(1, 0)
        retry.wait_for_counts(0, 0)
        equal(first.take_all(), [(b"1", False)])


if __name__ == "__main__":
    harness.main(globals())
