"""styles.py NAME URL QUEUE N: an ordinary worker, written in the named style. It prints N jobs, acks them, and ends."""
import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import gc
import itertools
import multiprocessing
import socket
import sys
import threading
import time
import warnings
from typing import Any

import pika
from pika.adapters.asyncio_connection import AsyncioConnection

URL, QUEUE, N_JOBS = sys.argv[2], sys.argv[3], int(sys.argv[4])

# pika 1.5 says this of the adapters that most of these styles use.
warnings.filterwarnings("ignore", ".* will be removed in Pika 2", DeprecationWarning, "__main__")


def show(routing_key, body):
    print(routing_key, body.decode(), flush=True)


def blocking_channel(prefetch, erase=False):
    parameters = pika.URLParameters(URL)
    parameters.credentials.erase_on_connect = erase
    channel = pika.BlockingConnection(parameters).channel()
    channel.basic_qos(prefetch_count=prefetch)
    return channel


def generator(n_jobs=N_JOBS, erase=False):
    channel = blocking_channel(1, erase)
    for method, _, body in itertools.islice(channel.consume(QUEUE), n_jobs):
        show(method.routing_key, body)
        channel.basic_ack(method.delivery_tag)
    channel.connection.close()


def erased_login():
    generator(erase=True)


def forked():
    """The parent's threads are running at the fork, and the child ends without atexit."""
    generator(N_JOBS - 1)
    child = multiprocessing.get_context("fork").Process(target=generator, args=[1])
    child.start()
    child.join()


def idle_child():
    """The child lives long enough to send the reports that were buffered at the fork."""
    generator()
    child = multiprocessing.get_context("fork").Process(target=time.sleep, args=[1])
    child.start()
    child.join()


def child_during_a_lookup():
    """The reporter's own thread is looking up RabbitMQ's address at the fork, and the child lives to see the answer."""
    look_up, is_looking, has_forked = socket.getaddrinfo, threading.Event(), threading.Event()

    def look_up_slowly(*arguments, **options):
        if threading.current_thread().name.endswith("reporter"):
            is_looking.set()
            has_forked.wait()
        return look_up(*arguments, **options)

    def idle():
        has_forked.set()
        time.sleep(1)

    socket.getaddrinfo = look_up_slowly
    generator()
    is_looking.wait()
    child = multiprocessing.get_context("fork").Process(target=idle)
    child.start()
    has_forked.set()
    child.join()


def thread_pool():
    """Dramatiq works like this."""
    channel, acked = blocking_channel(2), []

    def ack(method, body):
        show(method.routing_key, body)
        channel.basic_ack(method.delivery_tag)
        acked.append(body)

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for method, _, body in channel.consume(QUEUE, inactivity_timeout=0.05):
            if method:
                pool.submit(channel.connection.add_callback_threadsafe, functools.partial(ack, method, body))
            elif len(acked) == N_JOBS:
                break
    channel.connection.close()


def generator_left_early():
    """It runs one job, and closes while the others wait inside pika."""
    channel = blocking_channel(N_JOBS)
    method, _, body = next(channel.consume(QUEUE))
    while channel.get_waiting_message_count() < N_JOBS - 1:
        channel.connection.sleep(0.01)
    show(method.routing_key, body)
    channel.basic_ack(method.delivery_tag)
    channel.connection.close()


def dropped_connection():
    """It leaves an unacked job on a connection that it never closes, as many reconnect loops do after an exception."""
    next(blocking_channel(1).consume(QUEUE))
    channel = blocking_channel(1)
    while channel.queue_declare(QUEUE, passive=True).method.consumer_count:
        gc.collect()
    channel.connection.close()
    generator()


def cancelling_during_a_probe():
    """The prober stands still with its answer until the consumer has been cancelled and collected."""
    from harbinger_worker._prober import Prober
    on_answer, meeting = Prober._on_answer, threading.Barrier(2)

    def answer_late(*arguments):
        Prober._on_answer = on_answer
        meeting.wait()
        meeting.wait()
        on_answer(*arguments)
        meeting.wait()

    Prober._on_answer = answer_late
    channel = blocking_channel(1)
    tag = channel.basic_consume(QUEUE, print)
    meeting.wait()  # RabbitMQ has answered
    channel.basic_cancel(tag)
    gc.collect()
    meeting.wait()  # the prober may go on
    meeting.wait()  # it has passed the answer on
    channel.connection.close()


def closing_during_a_count():
    """The package's spare channel ends while the connection closes the application's."""
    def close_after_the_count(*arguments):
        while not counts:
            channel.connection.sleep(0.01)
        close(*arguments)

    channel, counts = blocking_channel(1), []
    close, channel.close = channel.close, close_after_the_count
    channel._impl._harbinger_wrapper._count(QUEUE, counts.append)
    channel.connection.close()


def recovering():
    channel = blocking_channel(1)
    next(channel.consume(QUEUE))
    channel.basic_recover(requeue=True)
    for method, _, body in itertools.islice(channel.consume(QUEUE), N_JOBS):
        show(method.routing_key, body)
        channel.basic_ack(method.delivery_tag)
    channel.connection.close()


def with_callbacks(adapter):
    numbers = itertools.count(1)

    def on_channel(channel):
        channel.basic_qos(prefetch_count=2)
        channel.basic_consume(QUEUE, on_message, consumer_tag="mine")

    def on_message(channel, method, _properties, body):
        assert channel.consumer_tags == [method.consumer_tag] == ["mine"], channel.consumer_tags
        show(method.routing_key, body)
        channel.basic_ack(method.delivery_tag)
        if next(numbers) == N_JOBS:
            channel.basic_cancel("mine", on_cancelled)

    def on_cancelled(frame):
        assert frame.method.consumer_tag == "mine", frame
        connection.close()

    connection = adapter(pika.URLParameters(URL), lambda _: connection.channel(on_open_callback=on_channel),
                         on_close_callback=lambda *_: connection.ioloop.stop())
    return connection.ioloop


def handlers_in_a_thread():
    import threaded_pika
    numbers, channels = itertools.count(1), []

    def on_channel(channel):
        channel.basic_qos(prefetch_count=20)
        channels.append(threaded_pika.Channel(channel))
        channels[0].basic_consume(QUEUE, on_message)

    def on_message(channel, method, _properties, body):
        show(method.routing_key, body)
        time.sleep(0.05)  # for a wider prefetch to show
        channel.basic_ack(method.delivery_tag)
        if next(numbers) == N_JOBS:
            connection.ioloop.add_callback_threadsafe(connection.close)

    connection = pika.SelectConnection(pika.URLParameters(URL), lambda _: connection.channel(on_open_callback=on_channel),
                                       on_close_callback=lambda *_: connection.ioloop.stop())
    connection.ioloop.start()
    assert channels[0].most_held <= 2, f"the worker held {channels[0].most_held} jobs"


def threaded_connection() -> None:
    """It needs pika 1.5, and expects all jobs in the work queue."""
    held, done = [], threading.Event()

    def on_message(channel: Any, method: Any, _properties: Any, body: bytes) -> None:
        show(method.routing_key, body)
        time.sleep(0.05)  # for a wider prefetch to show
        held.append(N_JOBS - len(held) - channel.queue_declare(f"harbinger.work.{QUEUE}", passive=True).method.message_count)
        channel.basic_ack(method.delivery_tag)
        if len(held) == N_JOBS:
            done.set()

    with pika.Connection(pika.URLParameters(URL)) as connection:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=20)
        channel.basic_consume(QUEUE, on_message)
        done.wait()
    assert max(held) <= 2, f"the worker held {held} jobs"


def select_adapter():
    with_callbacks(pika.SelectConnection).start()


def asyncio_adapter():
    with_callbacks(functools.partial(AsyncioConnection, custom_ioloop=asyncio.new_event_loop())).run_forever()


def gevent_adapter():
    from pika.adapters.gevent_connection import GeventConnection
    with_callbacks(GeventConnection).start()


async def iterate(connect):
    import aio_pika
    async with await getattr(aio_pika, connect)(URL) as connection:
        channel = await connection.channel()
        await channel.set_qos(2)
        async with (await channel.get_queue(QUEUE)).iterator() as messages:
            for _ in range(N_JOBS):
                message = await messages.__anext__()
                async with message.process():
                    show(message.routing_key, message.body)


def iterator():
    asyncio.run(iterate("connect"))


def robust_iterator():
    asyncio.run(iterate("connect_robust"))


async def handle_with_context():
    """The first job is acked only when the twin has taken the second, which is then held."""
    import aio_pika
    current, ended = contextvars.ContextVar("current", default=b""), asyncio.Queue()

    async def on_message(message):
        current.set(current.get() + message.body)
        for name in QUEUE, f"harbinger.work.{QUEUE}":
            while (await channel.get_queue(name)).declaration_result.message_count:
                await asyncio.sleep(0.01)
        await channel.default_exchange.publish(aio_pika.Message(message.body), "replies")
        show(message.routing_key, current.get())
        await ended.put(await message.ack())

    async with await aio_pika.connect(URL) as connection:
        channel = await connection.channel()
        await channel.set_qos(1)
        await (await channel.get_queue(QUEUE)).consume(on_message)
        for _ in range(N_JOBS):
            await ended.get()


def context_variables():
    asyncio.run(handle_with_context())


def is_drained(channel):
    return not any(channel.queue_declare(name, passive=True).method.message_count for name in (QUEUE, f"harbinger.work.{QUEUE}"))


def replying():
    """The first job replies and is acked only when the twin has taken the second, which is then held."""
    channel, ended = blocking_channel(1), []

    def on_message(_channel, method, _properties, body):
        while not is_drained(channel):
            channel.connection.sleep(0.01)
        channel.basic_publish("", "replies", body)
        show(method.routing_key, body)
        channel.basic_ack(method.delivery_tag)
        ended.append(body)

    channel.basic_consume(QUEUE, on_message)
    while len(ended) < N_JOBS:
        channel.connection.process_data_events(0.01)
    channel.connection.close()


def context_variables_with_pika():
    """Each job is a task. The first is acked only when the second is held."""
    current, loop, tasks = contextvars.ContextVar("current", default=b""), asyncio.new_event_loop(), []

    async def handle(channel, method, body):
        current.set(current.get() + body)
        while len(tasks) == 1 and not channel._harbinger_wrapper._consumers["mine"].held:
            await asyncio.sleep(0.01)
        show(method.routing_key, current.get())
        channel.basic_ack(method.delivery_tag)
        if len(tasks) == N_JOBS:
            channel.close()

    def on_channel(channel):
        channel.add_on_close_callback(lambda *_: connection.close())
        channel.basic_qos(prefetch_count=1)
        channel.basic_consume(QUEUE, lambda _, method, __, body: tasks.append(loop.create_task(handle(channel, method, body))),
                              consumer_tag="mine")

    connection = AsyncioConnection(pika.URLParameters(URL), lambda _: connection.channel(on_open_callback=on_channel),
                                   on_close_callback=lambda *_: loop.stop(), custom_ioloop=loop)
    loop.run_forever()


async def handle_once_started():
    """FastStream ignores a job that comes before consume() has returned, and never settles it."""
    import aio_pika
    is_started, jobs = False, asyncio.Queue()

    async def on_message(message):
        jobs.put_nowait((message, is_started))

    async with await aio_pika.connect(URL) as connection:
        channel = await connection.channel()
        await (await channel.get_queue(QUEUE)).consume(on_message)
        is_started = True
        for _ in range(N_JOBS):
            message, was_started = await jobs.get()
            assert was_started, message.body
            show(message.routing_key, message.body)
            await message.ack()


def once_started():
    asyncio.run(handle_once_started())


def with_aiormq(style):
    """Calls `style` with a channel, and the deliveries of its consumer "mine". The connection must survive."""
    async def run():
        import aiormq
        connection, jobs = await aiormq.connect(URL), asyncio.Queue()
        channel, spare = await connection.channel(), await connection.channel()
        await channel.basic_qos(prefetch_count=3)
        await channel.basic_consume(QUEUE, jobs.put, consumer_tag="mine")
        await style(channel, jobs)
        await spare.basic_qos()
        await connection.close()

    return lambda: asyncio.run(run())


async def run_next(channel, jobs):
    job = await jobs.get()
    show(job.delivery.routing_key, job.body)
    await channel.basic_ack(job.delivery.delivery_tag)


@with_aiormq
async def closing_during_a_cancel(channel, jobs):
    await run_next(channel, jobs)
    await asyncio.gather(channel.basic_cancel("mine"), channel.close())


@with_aiormq
async def closing_as_the_probe_is_answered(channel, _jobs):
    """The loop stands still from just after channel.close until the answer, unless that has already come."""
    watch = channel._harbinger_wrapper._consumers["mine"].watch
    closing = asyncio.create_task(channel.close())
    await asyncio.sleep(0)
    while watch and watch.is_wanted() and not watch.is_usable:
        time.sleep(0.01)
    await closing


@with_aiormq
async def closing_during_a_multiple_ack(channel, jobs):
    for _ in range(N_JOBS):
        job = await jobs.get()
        show(job.delivery.routing_key, job.body)
    await asyncio.gather(channel.basic_ack(0, multiple=True), channel.close())


@with_aiormq
async def interrupted_cancel(channel, jobs):
    await run_next(channel, jobs)
    async with channel.lock:  # as during another task's slow request
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(channel.basic_cancel("mine"), 0.01)
    for _ in range(N_JOBS - 1):
        await run_next(channel, jobs)
    await channel.basic_cancel("mine")
    assert not channel.consumers, channel.consumers


if __name__ == "__main__":
    globals()[sys.argv[1]]()
