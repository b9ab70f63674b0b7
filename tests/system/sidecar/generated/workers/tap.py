"""A relay between one worker and RabbitMQ. It tells the floor which jobs the worker takes and gives back, and can add a delay.

It can also deny a global prefetch as RabbitMQ does, by taking the flag off basic.qos. RabbitMQ's own setting applies to the whole
node, on which other scenarios play meanwhile.
"""
import contextlib
import socket
import struct
import threading
import time

import pika
from pika.spec import Basic, Channel

_PROTOCOL_HEADER_BYTES, _FRAME_HEADER = 8, struct.Struct(">BHI")


class Tap(contextlib.AbstractContextManager):
    """It calls note("take", name, queue, consumer) and note("release", name). A job's name is its message_id."""

    def __init__(self, broker_port, note, denies_global_qos):
        self.delay_s = 0.0  # in each direction
        self._broker_port, self._note, self._denies_global_qos = broker_port, note, denies_global_qos
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def __exit__(self, *_):
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=self._listener.accept()[:1], daemon=True).start()

    def _serve(self, worker):
        ledger = _Ledger(self._note)
        with worker, socket.create_connection(("127.0.0.1", self._broker_port)) as broker:
            downwards = threading.Thread(target=self._relay, args=(broker, worker, ledger.from_broker, 0), daemon=True)
            downwards.start()
            self._relay(worker, broker, ledger.from_worker, _PROTOCOL_HEADER_BYTES)
            downwards.join()
        ledger.close()

    def _relay(self, source, target, read_frame, n_leading):
        """Each frame is read before it is passed on."""
        stream = b""
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            target.sendall(source.recv(n_leading, socket.MSG_WAITALL) if n_leading else b"")
            while piece := source.recv(65536):
                time.sleep(self.delay_s)
                stream, frames = stream + piece, []
                while len(stream) >= _FRAME_HEADER.size:
                    end = _FRAME_HEADER.size + _FRAME_HEADER.unpack_from(stream)[2] + 1
                    if len(stream) < end:
                        break
                    frames.append(self._inspect(stream[:end], read_frame))
                    stream = stream[end:]
                target.sendall(b"".join(frames))
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def _inspect(self, raw, read_frame):
        """Returns the bytes to pass on."""
        if raw[0] not in (pika.spec.FRAME_METHOD, pika.spec.FRAME_HEADER):
            return raw
        frame = pika.frame.decode_frame(raw)[1]
        read_frame(frame)
        if self._denies_global_qos and isinstance(getattr(frame, "method", None), Basic.Qos):
            frame.method.global_qos = False
            return frame.marshal()
        return raw


class _Ledger:
    """The unsettled deliveries of one connection. Its keys begin with the channel's number."""

    def __init__(self, note):
        self._note, self._lock = note, threading.Lock()
        self._queues, self._subscribing, self._arriving, self._unsettled = {}, {}, {}, {}

    def from_broker(self, frame):
        channel, method = frame.channel_number, getattr(frame, "method", None)
        with self._lock:
            if isinstance(method, Basic.ConsumeOk):
                self._queues.setdefault((channel, method.consumer_tag), self._subscribing[channel])
            elif isinstance(method, Basic.Deliver):
                self._arriving[channel] = method
            elif isinstance(method, Channel.Close):
                self._settle(lambda number, _: number == channel)
            elif method is None and (delivery := self._arriving.pop(channel, None)):
                name = self._unsettled[channel, delivery.delivery_tag] = frame.properties.message_id
                self._note("take", name, self._queues[channel, delivery.consumer_tag], delivery.consumer_tag)

    def from_worker(self, frame):
        channel, method = frame.channel_number, getattr(frame, "method", None)
        with self._lock:
            if isinstance(method, Basic.Consume):
                self._subscribing[channel] = self._queues[channel, method.consumer_tag] = method.queue
            elif isinstance(method, (Basic.Ack, Basic.Nack, Basic.Reject)):
                lowest = 0 if getattr(method, "multiple", False) else method.delivery_tag
                self._settle(lambda number, tag: number == channel and lowest <= tag <= method.delivery_tag,
                             is_ack=isinstance(method, Basic.Ack))
            elif isinstance(method, Channel.Close):
                self._settle(lambda number, _: number == channel)

    def close(self):
        self._settle(lambda *_: True)

    def _settle(self, is_meant, is_ack=False):
        for key in [key for key in self._unsettled if is_meant(*key)]:
            name = self._unsettled.pop(key)
            if not is_ack:
                self._note("release", name)
