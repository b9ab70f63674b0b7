"""How connections to the proxy begin and end: the PROXY protocol, the connection limit, and clean closes."""
import contextlib
import pathlib
import socket
import ssl
import struct
import subprocess
import sys
import tempfile

import kombu
import pika.exceptions

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import workers  # noqa: E402
from harness import Daemon, equal, wait_until  # noqa: E402

GREETING = b"AMQP\0\0\x09\x01"
START, TUNE, OPEN_OK, CLOSE, CLOSE_OK = (10, 10), (10, 30), (10, 41), (10, 50), (10, 51)
V2 = b"\r\n\r\n\0\r\nQUIT\n"


class Client:
    """An AMQP client that sends `header` first, a byte at a time, and then starts TLS if it has a context."""

    def __init__(self, address, header=b"", tls=None):
        host, port = address.split(":")
        self.socket = socket.create_connection((host, int(port)), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for byte in header[:-1]:
            self.socket.sendall(bytes([byte]))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, bool(header))  # the last byte shares a segment
        self.socket.sendall(header[-1:])
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_hostname="localhost")

    def send(self, method, arguments=b""):
        payload = struct.pack(">HH", *method) + arguments
        self.socket.sendall(struct.pack(">BHI", 1, 0, len(payload)) + payload + b"\xce")

    def read(self, size):
        data = b""
        with contextlib.suppress(ConnectionResetError):
            while len(data) < size and (more := self.socket.recv(size - len(data))):
                data += more
        return data

    def receive(self):
        """The next method, or None at the end of the stream."""
        while head := self.read(7):
            kind, _, size = struct.unpack(">BHI", head)
            payload = self.read(size + 1)
            if kind == 1:
                return struct.unpack(">HH", payload[:4])
        return None

    def login(self, heartbeat=0):
        """Returns the server's last word: OPEN_OK or CLOSE."""
        self.socket.sendall(GREETING)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)
        equal(self.receive(), START)
        plain = b"\0guest\0guest"
        self.send((10, 11), b"\0\0\0\0\x05PLAIN" + struct.pack(">I", len(plain)) + plain + b"\x05en_US")
        if (answer := self.receive()) != TUNE:
            return answer
        self.send((10, 31), struct.pack(">HIH", 2047, 131072, heartbeat))
        self.send((10, 40), b"\x01/\0\0")
        return self.receive()

    def say_goodbye(self):
        self.send(CLOSE, struct.pack(">HBHH", 200, 0, 0, 0))
        equal(self.receive(), CLOSE_OK)

    def is_open(self):
        self.socket.settimeout(0.3)
        try:
            return self.socket.recv(1) != b""
        except TimeoutError:
            return True


@contextlib.contextmanager
def _proxy(**options):
    harness.delete_topology()
    address = workers.free_address()
    with Daemon({"backend": "proxy", "rpc.listen": "", "proxy.listen": address,
                 **{f"proxy.{name}": value for name, value in options.items()}}) as daemon:
        yield daemon, address


def _stats(daemon):
    return daemon.status()["broker"]["proxy"]


def _peers(daemon):
    return [client["peer"] for client in _stats(daemon)["clients"]]


def _v1(host):
    return f"PROXY TCP4 {host} 127.0.0.1 1234 5673\r\n".encode()


def _v2(host, extensions=b""):
    rest = socket.inet_aton(host) + socket.inet_aton("127.0.0.1") + struct.pack(">HH", 1234, 5673) + extensions
    return V2 + b"\x21\x11" + struct.pack(">H", len(rest)) + rest


def after_close_ok_the_client_closes_the_socket_as_on_rabbitmq():
    with _proxy() as (daemon, address):
        for server in (f"127.0.0.1:{harness.amqp_port()}", address):
            client = Client(server)
            equal(client.login(), OPEN_OK)
            client.say_goodbye()
            assert client.is_open(), f"{server} has closed the socket"
            client.socket.close()
        wait_until(lambda: _stats(daemon)["connections"] == 0)


def a_client_that_keeps_its_socket_after_close_ok_is_dropped():
    with _proxy() as (daemon, address):
        client = Client(address)
        equal(client.login(heartbeat=3), OPEN_OK)
        client.say_goodbye()
        equal(client.receive(), None)
        wait_until(lambda: _stats(daemon)["connections"] == 0)


def a_client_beyond_the_limit_is_told_why_and_can_fail_over():
    with _proxy(max_connections=1) as (daemon, address):
        first = Client(address)
        equal(first.login(), OPEN_OK)
        uri = f"amqp://guest:guest@{address}/%2f"
        try:
            harness.connect(uri)
            raise AssertionError("the second client was let in")
        except pika.exceptions.AMQPConnectionError as error:
            assert "320" in repr(error) and "raise proxy.max_connections" in repr(error), repr(error)
        equal((_stats(daemon)["connections"], _stats(daemon)["refused"]), (1, 1))
        with kombu.Connection(f"{uri};{harness.AMQP}", connect_timeout=60) as connection:
            connection.ensure_connection(max_retries=3, interval_start=0)
            equal(connection.port, harness.amqp_port(), "the port after the failover")


def clients_that_never_log_in_make_room_for_those_that_do():
    with _proxy(max_connections=3) as (daemon, address):
        worker = Client(address)
        equal(worker.login(), OPEN_OK)
        silent, hesitant = Client(address), Client(address)
        hesitant.socket.sendall(GREETING)
        equal(hesitant.receive(), START)
        later = []
        for displaced in silent, hesitant:
            later.append(Client(address))
            equal(later[-1].login(), OPEN_OK)
            equal(displaced.receive(), None)
        equal((_stats(daemon)["connections"], _stats(daemon)["refused"]), (3, 0))
        worker.say_goodbye()


def silent_clients_beyond_the_limit_hold_a_bounded_number_of_sockets():
    with _proxy(max_connections=1) as (daemon, address):
        first = Client(address)
        equal(first.login(), OPEN_OK)
        before = daemon.metrics()["process_open_fds"]
        silent = [Client(address) for _ in range(200)]
        wait_until(lambda: _stats(daemon)["refused"] == len(silent))
        assert daemon.metrics()["process_open_fds"] <= before + 64 + 4  # HTTP requests have sockets too
        for client in silent:
            equal(client.receive(), None)
        wait_until(lambda: daemon.metrics()["process_open_fds"] <= before + 4)
        equal(Client(address).login(), CLOSE)


REMOTE_HEADERS = _v1("192.0.2.7"), _v2("192.0.2.7"), _v2("192.0.2.7", b"\x04\x01\x2c" + bytes(300))


def the_reported_address_is_shown():
    with _proxy(proxy_protocol="true", allow_guest="true") as (daemon, address):
        for header in REMOTE_HEADERS:
            wait_until(lambda: not _peers(daemon))
            client = Client(address, header)
            equal(client.login(), OPEN_OK)
            equal(_peers(daemon), ["192.0.2.7:1234"])
            client.socket.close()


def the_reported_address_decides_about_guest():
    with _proxy(proxy_protocol="true") as (_, address):
        for header in REMOTE_HEADERS:
            equal(Client(address, header).login(), CLOSE, "guest from afar")
        equal(Client(address, b"PROXY UNKNOWN\r\n").login(), CLOSE, "guest from an unknown address")
        for header in (_v1("127.0.0.1"), _v2("127.0.0.1"), V2 + b"\x20\0\0\0"):
            equal(Client(address, header).login(), OPEN_OK, "guest from this machine")


def the_header_comes_before_tls():
    with tempfile.TemporaryDirectory() as folder:
        certificate, key = f"{folder}/certificate.pem", f"{folder}/key.pem"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost", "-keyout", key,
                        "-out", certificate], check=True, stderr=subprocess.DEVNULL)
        tls = ssl.create_default_context(cafile=certificate)
        with _proxy(proxy_protocol="true", certificate=certificate, key=key, max_connections=2) as (daemon, address):
            clients = [Client(address, header, tls) for header in (_v1("127.0.0.8"), _v2("127.0.0.9"))]
            equal([client.login() for client in clients], [OPEN_OK, OPEN_OK])
            equal(_peers(daemon), ["127.0.0.8:1234", "127.0.0.9:1234"])
            equal(Client(address, _v1("127.0.0.1"), tls).login(), CLOSE, "a client beyond the limit")


def a_missing_or_unexpected_header_is_logged_with_the_fix():
    for option, first_bytes, fix in (("true", GREETING, "false"), ("false", _v1("192.0.2.7") + GREETING, "true")):
        with _proxy(proxy_protocol=option) as (daemon, address):
            client = Client(address)
            client.socket.sendall(first_bytes)
            daemon.wait_log(f"set proxy.proxy_protocol to {fix}")
            wait_until(lambda: _stats(daemon)["connections"] == 0)


harness.main(globals())
