"""Rules that Harbinger does not know, answers that it cannot read and hash partitions make it step aside until they are gone."""
import contextlib
import json
import signal
import tempfile

from vhost import INTAKE, Daemon, Vhost, harness

import workers

equal, wait_until = harness.equal, harness.wait_until

MANAGED = {"management.uri": f"http://127.0.0.1:{harness.fact('http')}/"}
PROXY = {"backend": "proxy", "proxy.listen": "127.0.0.1:0", "rpc.listen": ""}


def _reason(daemon):
    return daemon.status()["intake"]["stepped_aside"]


def _wait_aside(daemon, words):
    wait_until(lambda: words in _reason(daemon), what=lambda: f"{words!r} in {_reason(daemon)!r}")


def _wait_no_reason(daemon):
    wait_until(lambda: not _reason(daemon), what=lambda: f"the end of {_reason(daemon)!r}")


@contextlib.contextmanager
def _proxied(v, settings=None, **options):
    """Yields a daemon, and a channel through its proxy."""
    address = workers.free_address()
    with Daemon({**PROXY, "proxy.listen": address, **(settings or {})}, **{"uri": v.uri(), **options}) as daemon:
        with harness.connect(v.uri(port=address.rsplit(":", 1)[1])) as connection:
            yield daemon, connection.channel()


def _consume(channel, queue=INTAKE):
    channel.basic_qos(prefetch_count=1)
    channel.basic_consume(queue, lambda *_: None)


def an_unknown_argument_counts_until_a_reload_ignores_it():
    with Vhost() as v, tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        v.declare(INTAKE, {"x-team": "blue", "x-ha-policy": "all"})
        assert "'x-team', which Harbinger does not know; fix: if" in v.findings(INTAKE, settings={**PROXY, **MANAGED})
        with _proxied(v, MANAGED, config=file.name, queue=INTAKE) as (daemon, channel):
            assert "'x-team'" in _reason(daemon), _reason(daemon)
            _consume(channel)
            equal(v.worker_prefetches(INTAKE), [1], "the workers at RabbitMQ")
            file.write("intake:\n  ignore_rules: [x-team]\n")
            file.flush()
            daemon.signal(signal.SIGHUP)
            wait_until(lambda: not v.worker_prefetches(INTAKE), what="the daemon to serve the worker")


def a_relayed_declaration_shows_an_unknown_argument_until_the_queue_is_replaced():
    with Vhost() as v:
        v.declare(INTAKE)
        with _proxied(v) as (daemon, channel):
            channel.queue_declare(INTAKE, durable=True, arguments={"x-team": "blue"})
            _consume(channel)
            _wait_aside(daemon, "'x-team'")
            wait_until(lambda: v.worker_prefetches(INTAKE) == [1], what="the worker at RabbitMQ")
            wait_until(lambda: "'x-team'" in json.dumps(daemon.status()["check"]), what="a finding")
            channel.queue_delete(INTAKE)
            channel.queue_declare(INTAKE, durable=True)
            _consume(channel)
            wait_until(lambda: not v.worker_prefetches(INTAKE), what="the daemon to serve the worker")
            equal(_reason(daemon), "")


def a_relayed_declaration_shows_known_rules_to_a_daemon_that_may_not_configure_the_queue():
    with Vhost() as v:
        single = {"x-single-active-consumer": True}
        v.declare(INTAKE, single)
        with _proxied(v, uri=v.uri(v.user(f"^(?!{INTAKE}$)", ".*", ".*"))) as (daemon, channel):
            equal(_reason(daemon), "")
            channel.queue_declare(INTAKE, durable=True, arguments=single)
            _wait_aside(daemon, "single active consumer")


def a_cut_answer_counts_unless_the_management_api_shows_the_arguments():
    with Vhost() as v:
        queue = v.declare("jobs".ljust(150, "s"), {"x-message-ttl": 2500})
        assert "cut or cannot be read; fix: set management.uri" in v.findings(queue, settings=PROXY, queue=queue)
        with Daemon(PROXY, uri=v.uri(), queue=queue) as daemon:
            assert "cut or cannot be read" in _reason(daemon), _reason(daemon)
        with Daemon({**PROXY, **MANAGED}, uri=v.uri(), queue=queue) as daemon:
            _wait_no_reason(daemon)


def a_partition_counts_from_the_start_until_it_is_unbound():
    with Vhost() as v:
        v.channel.exchange_declare("accounts", "x-consistent-hash")
        v.channel.queue_bind(v.declare(INTAKE), "accounts", "1")
        assert "partition behind an x-consistent-hash exchange" in v.findings(INTAKE, settings={**PROXY, **MANAGED})
        with _proxied(v, MANAGED) as (daemon, _):
            assert "partition" in _reason(daemon), _reason(daemon)
            v.channel.queue_unbind(INTAKE, "accounts", "1")
            _wait_no_reason(daemon)


if __name__ == "__main__":
    harness.main(globals())
