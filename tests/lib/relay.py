"""Lets a test's RabbitMQ appear at its usual ports, on a loopback address of the test's own."""
import contextlib
import random
import select
import socket
import socketserver
import threading

import harness


def own_host():
    return f"127.{random.randrange(1, 255)}.{random.randrange(255)}.{random.randrange(1, 255)}"


@contextlib.contextmanager
def relay(host, port, to_port):
    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection(("127.0.0.1", to_port)) as other, contextlib.suppress(OSError):
                while data := (ready := select.select([self.request, other], [], [])[0][0]).recv(65536):
                    (other if ready is self.request else self.request).sendall(data)
    socketserver.TCPServer.allow_reuse_address = True
    try:
        server = socketserver.ThreadingTCPServer((host, port), Relay)
    except OSError as error:
        raise harness.Skip(f"another program has the port {port}") from error
    with server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield
        finally:
            server.shutdown()
