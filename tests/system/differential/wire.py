"""An AMQP client that sends only what it is told to, and keeps everything that it receives.

Client libraries hide frames and add their own: pika, for example, rejects prefetched messages when a consumer is
cancelled. This client uses only pika's codec.
"""
import dataclasses
import os
import select
import socket
import time

import pika
from pika import frame, spec

LIMIT_S = float(os.environ.get("HARBINGER_TEST_LIMIT_S", "30"))
FRAME_MAX = 131072
UNSOLICITED = ("Basic.Deliver", "Basic.Cancel", "Basic.Return", "Basic.Ack", "Basic.Nack")


@dataclasses.dataclass
class Event:
    """A method from the server, with its content if it has one."""
    name: str
    fields: dict
    properties: dict = dataclasses.field(default_factory=dict)
    body: bytes = b""

    def __repr__(self):
        content = f" {self.properties} {self.body[:24]!r} ({len(self.body)} bytes)" if self.body else ""
        return f"{self.name} {self.fields}{content}"


class Network:
    """All connections of one client, served by one thread."""

    def __init__(self):
        self.connections = []

    def poll(self, seconds):
        sockets = {c.socket: c for c in self.connections}
        for readable in select.select(list(sockets), [], [], seconds)[0]:
            sockets[readable].read()

    def wait(self, condition, what):
        end = time.monotonic() + LIMIT_S
        while not condition():
            assert time.monotonic() < end, f"not within {LIMIT_S} s: {what() if callable(what) else what}"
            self.poll(0.002)

    def close(self):
        for connection in list(self.connections):
            connection.drop()


class Connection:
    def __init__(self, network, uri, port):
        parameters = pika.URLParameters(uri)
        self.network, self.rest = network, b""
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=LIMIT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.channels = []
        control = Channel(self, "connection")
        network.connections.append(self)
        self.socket.sendall(frame.ProtocolHeader().marshal())
        control.reply()
        login = f"\0{parameters.credentials.username}\0{parameters.credentials.password}"
        control.call(spec.Connection.StartOk({"capabilities": {"consumer_cancel_notify": True}}, "PLAIN", login))
        control.send(spec.Connection.TuneOk(2047, FRAME_MAX, 0))
        opened = control.call(spec.Connection.Open(parameters.virtual_host))
        assert opened.name == "Connection.OpenOk", opened

    def channel(self, name):
        channel = Channel(self, name)
        opened = channel.call(spec.Channel.Open())
        assert opened.name == "Channel.OpenOk", opened
        return channel

    def read(self):
        try:
            data = self.socket.recv(1 << 20)
        except ConnectionResetError:  # RabbitMQ resets the socket after a connection error
            data = b""
        if not data:
            self.drop()
        self.rest += data
        while self.rest:
            used, received = frame.decode_frame(self.rest)
            if received is None:
                return
            self.rest = self.rest[used:]
            self.channels[received.channel_number].receive(received)

    def drop(self):
        """Closes the socket without a word, as a crash does."""
        if self in self.network.connections:
            self.network.connections.remove(self)
        self.socket.close()
        for channel in self.channels:
            channel.is_open = False


class Channel:
    def __init__(self, connection, name):
        self.connection, self.name, self.number = connection, name, len(connection.channels)
        connection.channels.append(self)
        self.is_open = True
        self.replies = []  # answers and closes
        self.events = []  # everything else
        self.on_event = lambda event: None  # sees both kinds as they arrive
        self.partial, self.missing = None, 0

    def send(self, method, properties=None, body=b""):
        frames = [frame.Method(self.number, method)]
        if properties is not None:
            frames.append(frame.Header(self.number, len(body), spec.BasicProperties(**properties)))
            frames += [frame.Body(self.number, body[at:at + FRAME_MAX - 8]) for at in range(0, len(body), FRAME_MAX - 8)]
        self.connection.socket.sendall(b"".join(one.marshal() for one in frames))

    def reply(self):
        self.connection.network.wait(lambda: self.replies or not self.is_open, f"an answer on {self.name}")
        assert self.replies, f"{self.name} is closed"
        return self.replies.pop(0)

    def call(self, method):
        self.send(method)
        return self.reply()

    def receive(self, received):
        if isinstance(received, frame.Method):
            self.partial = Event(received.method.NAME, dict(vars(received.method)))
            self.missing = int(spec.has_content(received.method.INDEX))
        elif isinstance(received, frame.Header):
            self.partial.properties = {name: value for name, value in vars(received.properties).items() if value is not None}
            self.missing = received.body_size
        elif isinstance(received, frame.Body):
            self.partial.body += received.fragment
            self.missing -= len(received.fragment)
        else:
            return
        if self.missing == 0:
            self._complete(self.partial)

    def _complete(self, event):
        if event.name == "Connection.Close":
            self.send(spec.Connection.CloseOk())
            for channel in self.connection.channels:
                channel.replies.append(event)
                channel.is_open = False
            return
        if event.name == "Channel.Close":
            self.send(spec.Channel.CloseOk())
        if event.name in ("Channel.Close", "Channel.CloseOk"):
            self.is_open = False
        (self.events if event.name in UNSOLICITED else self.replies).append(event)
        self.on_event(event)
