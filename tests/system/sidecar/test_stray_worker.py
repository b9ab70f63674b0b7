"""What the operator is told about a worker that cannot join the sidecar."""
import pika
from rig import INTAKE, Application, equal, harness, wait_until

NAME = 'pod-7"; run `this`\nlevel=error <b>'
SHOWN = 'pod-7"? run ?this??level=error <b>'


def _problems(daemon):
    return [problem["what"] for problem in daemon.status()["problems"]]


def _start_stray(app, user):
    """Returns its connection, and the words for its user and address."""
    parameters = pika.URLParameters(app.v.uri(user))
    parameters.client_properties, parameters.heartbeat = {"connection_name": NAME}, 0
    connection = pika.BlockingConnection(parameters)
    connection.channel().basic_consume(INTAKE, print)
    return connection, f"of user '{user}' from 127.0.0.1:{connection._impl._transport._sock.getsockname()[1]}"


def a_consumer_without_the_package_is_named_to_a_monitoring_user():
    with Application() as app:
        app.declare_intake()
        own, other = app.v.user(".*", ".*", ".*", tags="monitoring"), app.v.user("", "", ".*")
        daemon = app.start_daemon({"log.level": "info"}, user=own, is_managed=True)
        app.start_worker()
        stray, origin = _start_stray(app, other)
        with stray:
            named = f"connection '{SHOWN}' {origin})"
            wait_until(lambda: any(named in what for what in _problems(daemon)), what=lambda: _problems(daemon))
            daemon.wait_log(named.replace('"', '\\"'))
            said = app.v.cli("check", code=None)
            assert f"{named}; fix: add Harbinger's package" in said and "is enough" in said, said
            settings = {"management.uri": f"http://127.0.0.1:{harness.management_port()}/"}
            app.stop_daemon()
            wait_until(lambda: f"a connection {origin})" in app.v.cli("check", code=None, settings=settings),
                       what="the stray in a check without a daemon")


def a_worker_that_polls_is_pointed_to_the_proxy():
    with Application() as app:
        app.declare_intake()
        app.enqueue("ab")
        daemon = app.start_daemon()
        app.await_obstacle("no_workers")
        equal(app.v.channel.basic_get(INTAKE, auto_ack=True)[2], b"a", "the job that the worker has polled")
        for said in daemon.status()["work"]["fix"], daemon.http("/gain")[1], daemon.log():
            assert "polls with basic.get" in said and "use the proxy" in said, said


harness.main(globals())
