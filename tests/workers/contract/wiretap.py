"""A relay between workers and RabbitMQ that records the methods that both sides send. It can also terminate TLS."""
import asyncio
import collections
import contextlib
import struct
import threading

import pika

Frame = collections.namedtuple("Frame", "connection channel method")


def is_probe(method):
    """Whether it is either step of a probe."""
    if method.NAME == "Queue.Declare":
        return method.passive and "work" in method.queue.split(".")
    return method.NAME == "Basic.Consume" and isinstance((method.arguments or {}).get("x-priority"), (str, bytes))


class Wiretap:
    def __init__(self, broker_port, tls=None):
        self.sent, self.received = [], []  # from the workers' point of view
        self.swallows_probes = False  # they get no answer, as while the queue's node is down
        self.silent_queue = None  # likewise, for the declarations of this queue alone
        self.guarded_queue = None  # its declarations get a 403, as on RabbitMQ 4.2.6 without the configure permission
        self.refuses_connections = False
        self.qos_delay = 0  # in seconds, as on a slow link
        self.n_connections = 0
        self._broker_port, self._links = broker_port, []
        self._loop = asyncio.new_event_loop()
        self._server = self._loop.run_until_complete(asyncio.start_server(self._serve, "127.0.0.1", 0, ssl=tls))
        self.port = self._server.sockets[0].getsockname()[1]
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()

    def close(self):
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._server.close()
        while tasks := asyncio.all_tasks(self._loop):
            self._abort()
            self._loop.run_until_complete(asyncio.wait(tasks, timeout=0.1))
        self._loop.close()

    def cut(self, first=0):
        """Breaks the connections from this one on. They are numbered in the order of their arrival."""
        self._loop.call_soon_threadsafe(self._abort, first)

    def ports_at_broker(self):
        return [to_broker.get_extra_info("sockname")[1] for _, to_broker in self._links]

    def count_open(self):
        return sum(not to_broker.is_closing() for _, to_broker in self._links)

    def frames(self, name):
        return [frame for frame in self.sent if frame.method.NAME == name]

    def probes(self):
        return [frame for frame in self.sent if is_probe(frame.method)]

    def subscriptions(self, queue):
        return [frame for frame in self.frames("Basic.Consume") if frame.method.queue == queue and not is_probe(frame.method)]

    def prefetches(self, queue):
        """Of each subscription."""
        latest, found = {}, []
        for connection, channel, method in list(self.sent):
            if method.NAME == "Basic.Qos":
                latest[connection, channel] = method.prefetch_count
            elif method.NAME == "Basic.Consume" and method.queue == queue and not is_probe(method):
                found.append(latest.get((connection, channel), 0))
        return found

    def count_received(self, name):
        return sum(frame.method.NAME == name for frame in self.received)

    def _abort(self, first=0):
        for link in self._links[first:]:
            for writer in link:
                if not writer.is_closing():
                    writer.transport.abort()

    async def _serve(self, from_worker, to_worker):
        self.n_connections += 1
        if self.refuses_connections:
            to_worker.close()
            return
        from_broker, to_broker = await asyncio.open_connection("127.0.0.1", self._broker_port)
        connection = len(self._links)
        self._links.append((to_worker, to_broker))
        await asyncio.gather(self._relay(connection, from_worker, to_broker, self.sent, header_bytes=8),
                             self._relay(connection, from_broker, to_worker, self.received, header_bytes=0))

    async def _relay(self, connection, reader, writer, record, header_bytes):
        with contextlib.closing(writer), contextlib.suppress(asyncio.IncompleteReadError, OSError):
            writer.write(await reader.readexactly(header_bytes))
            while not writer.is_closing():
                data = await reader.readexactly(7)
                kind, channel, size = struct.unpack(">BHI", data)
                data += await reader.readexactly(size + 1)
                if kind == pika.spec.FRAME_METHOD:
                    method = pika.frame.decode_frame(data)[1].method
                    record.append(Frame(connection, channel, method))
                    if self.swallows_probes and is_probe(method):
                        continue
                    if method.NAME == "Queue.Declare" and method.queue == self.silent_queue:
                        continue
                    if method.NAME == "Queue.Declare" and method.queue == self.guarded_queue:
                        data = pika.frame.Method(channel, pika.spec.Queue.Declare(queue="amq.reserved", durable=True)).marshal()
                    if self.qos_delay and method.NAME == "Basic.Qos":
                        await asyncio.sleep(self.qos_delay)
                writer.write(data)
