"""A relay that makes the test's RabbitMQ look like a release that cannot be installed yet."""
import contextlib
import re
import socket
import struct
import threading

METHOD = 1
START, EXCHANGE_DECLARE, QUEUE_DECLARE, CANCEL, DELIVER, ACK = (
    struct.pack(">HH", *ids) for ids in ((10, 10), (40, 10), (50, 10), (60, 30), (60, 60), (60, 80)))
RETURNS = {struct.pack(">HH", 60, 120): "nack", struct.pack(">HH", 60, 90): "reject"}


class LaterRabbit:
    """Announces `version`, and refuses a passive declaration of any name that does not match `passive`.

    It refuses by clearing the passive bit, so that RabbitMQ itself answers 403 for the missing configure permission.
    """

    def __init__(self, upstream_port, version, passive=""):
        self.upstream_port, self.version, self.passive = upstream_port, version.encode(), passive
        self.latest_delivery, self.between_frames = None, threading.Lock()
        self.returns = []  # 'nack' or 'reject', for each such frame of a client
        self.crosses_ack = False  # the next ack comes too late: it is ignored, and time_out() follows
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._serve, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def time_out(self):
        """Cancels the consumer of the latest delivery, as RabbitMQ 4.3 does after a consumer timeout."""
        client, channel, tag = self.latest_delivery
        method = CANCEL + tag + b"\x01"
        with self.between_frames:
            client.sendall(bytes([METHOD]) + channel + struct.pack(">I", len(method)) + method + b"\xce")

    def _serve(self):
        with contextlib.suppress(OSError):
            while True:
                client = self.listener.accept()[0]
                server = socket.create_connection(("127.0.0.1", self.upstream_port))
                threading.Thread(target=self._relay, args=(client, server, 8), daemon=True).start()
                threading.Thread(target=self._relay, args=(server, client, 0), daemon=True).start()

    def _relay(self, source, sink, greeting_bytes):
        with contextlib.suppress(OSError), source.makefile("rb") as stream:
            sink.sendall(stream.read(greeting_bytes))
            while len(head := stream.read(7)) == 7:
                rest = bytearray(stream.read(struct.unpack(">I", head[3:])[0] + 1))
                if head[0] == METHOD and self.crosses_ack and rest.startswith(ACK):
                    self.crosses_ack = False
                    self.time_out()
                    continue
                if head[0] == METHOD:
                    self._edit(rest)
                    if rest.startswith(DELIVER):
                        self.latest_delivery = sink, head[1:3], bytes(rest[4:5 + rest[4]])
                with self.between_frames if greeting_bytes == 0 else contextlib.nullcontext():
                    sink.sendall(head + rest)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def _edit(self, method):
        if bytes(method[:4]) in RETURNS:
            self.returns.append(RETURNS[bytes(method[:4])])
        elif method.startswith(START):
            at = method.index(b"\x07versionS") + 13
            length = method[at - 1]
            method[at:at + length] = self.version.ljust(length, b"-")
        elif method.startswith((EXCHANGE_DECLARE, QUEUE_DECLARE)):
            at = 7 + method[6]
            name = method[7:at].decode()
            if method.startswith(EXCHANGE_DECLARE):
                at += 1 + method[at]
            if not re.search(self.passive, name):
                method[at] &= ~1
