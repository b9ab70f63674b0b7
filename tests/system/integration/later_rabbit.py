"""A relay that makes the test's RabbitMQ look like a release that cannot be installed yet."""
import contextlib
import re
import socket
import struct
import threading

METHOD = 1
START, EXCHANGE_DECLARE, QUEUE_DECLARE = (struct.pack(">HH", *ids) for ids in ((10, 10), (40, 10), (50, 10)))


class LaterRabbit:
    """Announces `version`, and refuses a passive declaration of any name that does not match `passive`.

    It refuses by clearing the passive bit, so that RabbitMQ itself answers 403 for the missing configure permission.
    """

    def __init__(self, upstream_port, version, passive=""):
        self.upstream_port, self.version, self.passive = upstream_port, version.encode(), passive
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._serve, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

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
                if head[0] == METHOD:
                    self._edit(rest)
                sink.sendall(head + rest)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def _edit(self, method):
        if method.startswith(START):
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
