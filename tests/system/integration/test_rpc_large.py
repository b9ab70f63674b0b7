"""Jobs that are larger than a gRPC connection's limit, and than what a worker accepts."""
import contextlib
import pathlib
import queue
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import h2raw  # noqa: E402
import harness  # noqa: E402
import rpc  # noqa: E402
from harness import equal, wait_until  # noqa: E402

LARGE = bytes(range(250)) * 64000  # 16,000,000 bytes
CANCEL = (8).to_bytes(4, "big")
UNLIMITED = [("grpc.max_receive_message_length", -1), ("grpc.max_send_message_length", -1)]


@contextlib.contextmanager
def _server(**options):
    """A server with the large job in front of a small one, and a client that accepts any size."""
    with rpc.Server(max_message=20 << 20, max_held=16 << 20, **options) as server:
        with rpc.Client(server.address, options=UNLIMITED).register() as client:
            client.submit(LARGE)
            client.submit(b"small")
            yield server, client


def _work(client, credit):
    """An open Work stream: what goes up, and what comes down."""
    up = queue.Queue()
    up.put(rpc.pb.WorkRequest(consumer_id=client.consumer, credit=credit))
    return up, client.stub.Work(iter(up.get, None), timeout=rpc.LIMIT_S)


def _cancel_in_transit(server, client, method, request, ends_first):
    """Does what a client does that refuses the length: it reads the first bytes and resets the stream."""
    with h2raw.Raw(server.port, window=1000) as raw:
        stream = raw.open(method, request.SerializeToString(), end=method == "Pull")
        while raw.read()[0] != h2raw.DATA:
            pass
        if ends_first:
            raw.socket.sendall(h2raw.frame(h2raw.DATA, h2raw.END_STREAM, stream))
        raw.socket.sendall(h2raw.frame(h2raw.RST_STREAM, 0, stream, CANCEL) + h2raw.frame(h2raw.PING, 0, 0, bytes(8)))
        while raw.read()[0] != h2raw.PING:
            pass


def a_worker_that_accepts_the_size_gets_the_job():
    with _server() as (_, client):
        up, down = _work(client, 2)
        equal([len(next(down).deliveries[0].payload) for _ in range(2)], [len(LARGE), 5], "sizes")
        up.put(None)
        equal(list(down), [], "the rest of the stream")
        assert client.pull().payload == LARGE, "the body"
        equal(client.stats().nacked, 0, "failed attempts")


def a_stream_that_breaks_at_the_job_gets_the_next_one_afterwards():
    with _server() as (server, client), rpc.Client(server.address).register() as worker:
        up, down = _work(worker, 1)
        equal(rpc.refused(next, down)[0], "RESOURCE_EXHAUSTED")
        up.put(None)
        equal(worker.pull().payload, b"small", "the next job")
        equal(client.stats().dead, 0, "dead letters")


def a_job_that_is_refused_in_transit_lets_others_pass_and_comes_again():
    for method, ends_first in ("Pull", False), ("Work", False), ("Work", True):
        with _server(lease_ms=1000) as (server, client):
            request = (rpc.pb.PullRequest(consumer_id=client.consumer) if method == "Pull"
                       else rpc.pb.WorkRequest(consumer_id=client.consumer, credit=1))
            _cancel_in_transit(server, client, method, request, ends_first)
            wait_until(lambda: client.stats().leases_expired == 1, what=f"the end of the lease ({method})")
            equal(sorted(len(client.pull().payload) for _ in range(2)), [5, len(LARGE)], "sizes")


def without_leases_a_refusal_is_a_failed_attempt():
    with _server(lease_ms=0, max_attempts=1) as (server, client):
        _cancel_in_transit(server, client, "Pull", rpc.pb.PullRequest(consumer_id=client.consumer), False)
        wait_until(lambda: client.stats().dead == 1, what="a dead letter")
        equal(client.pull().payload, b"small", "the next job")


harness.main(globals())
