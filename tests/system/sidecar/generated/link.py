"""A relay between the daemon and a port of RabbitMQ. It can fail, or stall when the daemon has sent certain bytes."""
import contextlib
import socket
import threading


class Link(contextlib.AbstractContextManager):
    def __init__(self, broker_port):
        self.is_cut = self.is_holding = False
        self._broker_port, self._released = broker_port, threading.Event()
        self._marker, self._n_left = None, 0
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def __exit__(self, *_):
        self.release()
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def cut(self):
        """From now on, each connection ends when it has something to relay."""
        self.is_cut = True

    def mend(self):
        self.is_cut = False

    def hold_at(self, marker, count):
        """Until release(), it keeps back the piece in which the daemon sends `marker` for the given time."""
        self._marker, self._n_left = marker, count

    def release(self):
        self._marker = None
        self._released.set()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=self._listener.accept()[:1], daemon=True).start()

    def _serve(self, daemon):
        with daemon, socket.create_connection(("127.0.0.1", self._broker_port)) as broker:
            downwards = threading.Thread(target=self._relay, args=(broker, daemon, False), daemon=True)
            downwards.start()
            self._relay(daemon, broker, True)
            downwards.join()

    def _relay(self, source, target, is_upwards):
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while (piece := source.recv(65536)) and not self.is_cut:
                if is_upwards:
                    self._stall_if_due(piece)
                target.sendall(piece)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def _stall_if_due(self, piece):
        if (marker := self._marker) and marker in piece:
            self._n_left -= piece.count(marker)
            if self._n_left <= 0:
                self.is_holding = True
                self._released.wait()
