"""A relay between the daemon and RabbitMQ that knows whether the daemon waits for an answer.

If the daemon's clock jumped while a request was under way, the answer would seem to have taken minutes. So the clock may move
only while `awaits_answer()` is false. The relay has no thread, so it forwards nothing between two calls of `pump()`.
"""
import collections
import selectors
import socket
import struct

HEARTBEAT = b"\x08\x00\x00\x00\x00\x00\x00\xce"
METHOD_FRAME = 1

# AMQP methods, as (class, method).
CONNECTION_OPEN_OK, CHANNEL_CLOSE_OK, CONFIRM_SELECT = (10, 41), (20, 41), (85, 10)
PUBLISH, ACK, NACK = (60, 40), (60, 80), (60, 120)
UNANSWERED = {(10, 31), (10, 51), PUBLISH, ACK, (60, 90), NACK}  # also connection.tune-ok and close-ok, and basic.reject
UNSOLICITED = {(10, 50), (20, 40), (60, 30), (60, 50), (60, 60)}  # the two closes, and basic.cancel, return and deliver


class Channel:
    def __init__(self):
        self.n_requests = 0
        self.n_published = None  # a number once the channel has confirms
        self.unconfirmed = set()


class HttpConnection:
    """The daemon opens a connection for each request to the management API, and closes it after the answer."""

    def __init__(self, client, server):
        self.client, self.server = client, server

    def awaits_answer(self):
        return True

    def forward(self, source, data):
        (self.server if source is self.client else self.client).sendall(data)

    def beat(self):
        pass


class AmqpConnection:
    def __init__(self, client, server):
        self.client, self.server = client, server
        self.is_open = False
        self.channels = collections.defaultdict(Channel)
        self.channels[0].n_requests = 1  # RabbitMQ answers the protocol header with connection.start
        self.partial = {client: b"", server: b""}

    def awaits_answer(self):
        return not self.is_open or any(each.n_requests or each.unconfirmed for each in self.channels.values())

    def forward(self, source, data):
        """Forwards only whole frames, so that a heartbeat can be inserted at any time."""
        data = self.partial[source] + data
        end = 8 if data.startswith(b"AMQP") else 0
        while len(data) >= end + 7:
            kind, channel, size = struct.unpack_from(">BHI", data, end)
            if len(data) < end + size + 8:
                break
            if kind == METHOD_FRAME:
                note = self._note_request if source is self.client else self._note_answer
                note(channel, struct.unpack_from(">HH", data, end + 7), data[end + 11:end + 7 + size])
            end += size + 8
        self.partial[source] = data[end:]
        (self.server if source is self.client else self.client).sendall(data[:end])

    def beat(self):
        if self.is_open:
            self.client.sendall(HEARTBEAT)

    def _note_request(self, number, method, _arguments):
        channel = self.channels[number]
        if method == CHANNEL_CLOSE_OK:  # RabbitMQ has closed the channel instead of answering
            del self.channels[number]
        elif method == PUBLISH and channel.n_published is not None:
            channel.n_published += 1
            channel.unconfirmed.add(channel.n_published)
        elif method not in UNANSWERED:
            channel.n_requests += 1
            if method == CONFIRM_SELECT:
                channel.n_published = 0

    def _note_answer(self, number, method, arguments):
        channel = self.channels[number]
        self.is_open |= method == CONNECTION_OPEN_OK
        if method == CHANNEL_CLOSE_OK:
            del self.channels[number]
        elif method in (ACK, NACK):
            tag, flags = struct.unpack(">QB", arguments)
            channel.unconfirmed -= {each for each in channel.unconfirmed if each == tag or (flags & 1 and each < tag)}
        elif method not in UNSOLICITED:
            channel.n_requests -= 1


class Relay:
    def __init__(self):
        self._selector = selectors.DefaultSelector()
        self._connections = set()

    def listen(self, kind, port):
        """Returns a new port, whose connections lead to RabbitMQ's `port`. `kind` is one of the two classes above."""
        listener = socket.create_server(("127.0.0.1", 0))
        self.watch(listener, lambda: self._accept(listener, kind, port))
        return listener.getsockname()[1]

    def watch(self, file, on_readable):
        """pump() also waits for this file, and close() closes it."""
        self._selector.register(file, selectors.EVENT_READ, on_readable)

    def pump(self, seconds):
        """Waits at most that long for input, and handles it. Returns whether there was any."""
        events = self._selector.select(seconds)
        for key, _ in events:
            key.data()
        return bool(events)

    def awaits_answer(self):
        return any(connection.awaits_answer() for connection in self._connections)

    def beat(self):
        """RabbitMQ sends its heartbeats in real time. This stands in for those of the time that the daemon skips."""
        for connection in self._connections:
            connection.beat()

    def close(self):
        for key in list(self._selector.get_map().values()):
            key.fileobj.close()
        self._selector.close()

    def _accept(self, listener, kind, port):
        connection = kind(listener.accept()[0], socket.create_connection(("127.0.0.1", port)))
        self._connections.add(connection)
        for end in connection.client, connection.server:
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.watch(end, lambda end=end: self._read(connection, end))

    def _read(self, connection, source):
        if connection not in self._connections:  # the other end has closed it in the same pump()
            return
        try:
            data = source.recv(1 << 20)
            if data:
                connection.forward(source, data)
                return
        except ConnectionError:
            pass
        self._connections.remove(connection)
        for end in connection.client, connection.server:
            self._selector.unregister(end)
            end.close()
