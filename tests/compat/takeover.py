"""Plays release 0.2.0 on either side of a takeover.

The old process sends one packet with its listening sockets: "ports" and their names, each followed by a NUL. The new one
answers "ready PID", and then the old one hangs up.
"""
import contextlib
import os
import socket
import subprocess
import tempfile

import harness
import product
import topology

LIMIT_S = 60


class _Successor(harness.Daemon):
    """A daemon with one more flag, which may name a descriptor that it inherits."""

    def __init__(self, settings, flag, descriptors=()):
        self.flag, self.descriptors = flag, descriptors
        super().__init__(settings)

    def start(self, wait=True):
        self.mark = 0
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen([*self.arguments(), self.flag], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            env=self.env, pass_fds=self.descriptors)


def _packet_socket():
    return socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)


def _address(listener):
    name = listener.getsockname()
    return name if listener.family == socket.AF_UNIX else f"{name[0]}:{name[1]}"


@contextlib.contextmanager
def _http_port():
    """It stays open here, so a new process that tried to bind the address itself would fail."""
    with topology.empty(), socket.create_server(("127.0.0.1", 0)) as port:
        port.setblocking(False)
        yield port


def _hand_over(daemon, line, *listeners):
    """Returns the daemon's answer, and the status of /livez on the inherited port."""
    with line:
        line.settimeout(LIMIT_S)
        packet = "".join(f"{word}\0" for word in ("ports", *map(_address, listeners)))
        socket.send_fds(line, [packet.encode()], [listener.fileno() for listener in listeners])
        answer = line.recv(100).decode().replace(str(daemon.process.pid), "PID")
    daemon.wait_log("event=takeover.done")
    return [answer, daemon.http("/livez")[0]]


def hand_over_through_socket():
    """The new process is started with --takeover."""
    with _http_port() as port, tempfile.TemporaryDirectory() as folder, _packet_socket() as door:
        door.bind(f"{folder}/takeover")
        door.listen()
        door.settimeout(LIMIT_S)  # this also makes it non-blocking, as a daemon's sockets are
        settings = {"http.listen": _address(port), "shutdown.takeover_socket": _address(door)}
        with product.running_daemon(settings, _Successor, flag="--takeover") as daemon:
            return _hand_over(daemon, door.accept()[0], door, port)


def hand_over_to_child():
    """On SIGUSR2 the release starts the installed program with --takeover-fd. Upgrades under systemd work this way."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with _http_port() as port, theirs:
        with product.running_daemon({"http.listen": _address(port)}, _Successor, flag=f"--takeover-fd={theirs.fileno()}",
                                    descriptors=[theirs.fileno()]) as daemon:
            return _hand_over(daemon, ours, port)


def take_over():
    """Replaces a daemon, as a downgrade does. Returns {name: address} of the sockets that it passes, and of its listeners."""
    with topology.empty(), tempfile.TemporaryDirectory() as folder, _packet_socket() as line:
        door = f"{folder}/takeover"
        with harness.Daemon({"shutdown.takeover_socket": door}) as daemon:
            line.settimeout(LIMIT_S)
            line.connect(door)
            packet, descriptors, _, _ = socket.recv_fds(line, 4096, 16)
            word, *names, rest = packet.decode().split("\0")
            harness.equal((word, rest), ("ports", ""), "the start and the end of the packet")
            ports = {}
            for name, descriptor in zip(names, descriptors, strict=True):
                with socket.socket(fileno=descriptor) as listener:
                    ports[name] = _address(listener)
            listening = {door: door, daemon.settings["http.listen"]: product.address(daemon, "http")}
            line.send(f"ready {os.getpid()}".encode())
            harness.equal(line.recv(100), b"", "what the daemon says before it hangs up")
            daemon.wait_log(f"event=takeover.replaced pid={os.getpid()}")
            harness.equal(daemon.process.wait(LIMIT_S), 0, "the daemon's exit status")
    return ports, listening
