"""A worker sees the exchange and the user_id that RabbitMQ has checked, and never those that a producer claims in headers."""
import pika
from rig import INTAKE, PARKED, QUORUM, WORK, Application, equal, forwarded_kinds, harness, side_by_side, wait_until

CLAIMS = {"x-harbinger-user-id": "admin", "x-harbinger-exchange": "billing", "x-harbinger-routing-key": "refund.approved"}
IMPERSONATES = {"work.impersonate": "true"}
ANYTHING = ".*", ".*", ".*"
WITHOUT_ROUTE = 3 * [r"^(?!harbinger\.to\.)"]


def _origin(method, properties):
    """With the headers that a package would believe."""
    return method.routing_key, properties.user_id, sorted(CLAIMS.keys() & (properties.headers or {}).keys())


def _fix(app):
    def fixes():
        return "".join(one["fix"] for one in app.daemon.status()["problems"] if one["problem"] == "not_forwarding")
    return wait_until(fixes, what=app.daemon.status)


def _steps_aside(kind, permissions, fix, **job):
    with Application(kind=kind) as app:
        app.v.channel.queue_bind(app.declare_intake(), "amq.topic", "order.*")
        app.start_daemon(user=app.v.user(*permissions))
        worker = app.start_worker()
        app.publish(["plain"])
        equal(worker.work(1), [b"plain"])
        app.enqueue(["checked"], **job)
        got = worker.take()
        equal((got.queue, got.method.exchange, got.properties.user_id), (INTAKE, job.get("exchange", ""), job.get("user_id")))
        worker.finish(got)
        equal((app.await_decision(), app.daemon.status()["work"]["published"]), ("work_queue_drops", 1))
        assert fix in _fix(app), _fix(app)


def the_sidecar_steps_aside_at_the_first_job_whose_origin_it_cannot_keep():
    side_by_side([(lambda kind: _steps_aside(kind, ANYTHING, "work.impersonate", user_id="guest"), kind)
                  for kind in forwarded_kinds()]
                 + [(lambda: _steps_aside({}, WITHOUT_ROUTE, "work.routing_key", exchange="amq.topic", key="order.paid"),)])


def a_user_id_that_rabbitmq_accepts_from_the_daemon_is_kept():
    with Application() as app:
        app.declare_intake()
        for settings, user in ({}, "guest"), (IMPERSONATES, app.v.user(*ANYTHING, tags="impersonator")):
            with app.running_daemon(settings, user) as daemon:
                worker = app.start_worker()
                app.publish(["job"], user_id="guest", headers=CLAIMS)
                job = worker.take()
                equal((job.queue, _origin(job.method, job.properties)), (WORK, (INTAKE, "guest", [])))
                equal(daemon.status()["work"]["differences"], "")
                worker.finish(job)
                app.stop_worker(worker)


def a_worker_of_only_the_work_queue_gets_the_user_in_a_header():
    with Application() as app:
        app.declare_intake()
        daemon = app.start_daemon(user=app.v.user(*ANYTHING))
        worker = app.start_worker(WORK)
        app.publish(["job"], user_id="guest", headers=CLAIMS)
        properties = worker.take().properties
        equal((properties.user_id, properties.headers["x-harbinger-user-id"]), (None, "guest"))
        equal(daemon.status()["work"]["differences"], "user-id")


def claims_in_the_work_queue_do_not_survive_the_way_back():
    """The daemon forwards a replayed dead letter again, and its exchange would then vouch for the headers."""
    with Application() as app:
        app.v.channel.queue_bind(app.v.declare("dead"), "amq.fanout")
        app.v.channel.queue_bind(app.declare_intake(), "amq.topic", "order.*")
        app.v.policy(INTAKE, {"dead-letter-exchange": "amq.fanout"})
        app.start_daemon(is_managed=True)
        worker = app.start_worker()

        def replayed(**job):
            app.enqueue(["job"], **job)
            worker.reject(1)
            method, properties, body = app.v.get("dead")
            app.v.channel.basic_publish(properties.headers["x-death"][0]["exchange"], method.routing_key, body, properties)
            again = worker.take()
            worker.finish(again)
            equal(again.method.exchange, f"harbinger.to.{WORK}")
            return _origin(again.method, again.properties)

        equal(replayed(key=WORK, headers=CLAIMS), (INTAKE, None, []))
        equal(replayed(exchange="amq.topic", key="order.paid"),
              ("order.paid", None, ["x-harbinger-exchange", "x-harbinger-routing-key"]))


def a_restore_gives_a_user_id_only_to_a_job_that_the_daemon_has_forwarded():
    with Application(kind=QUORUM) as app:
        app.declare_intake()
        with app.running_daemon():
            app.await_count()
        for exchange in "", f"harbinger.to.{WORK}":
            app.enqueue([exchange], exchange, WORK, headers={"x-harbinger-user-id": "admin"})
        app.v.cli("work", "restore", settings=IMPERSONATES, uri=app.v.uri(app.v.user(*ANYTHING, tags="impersonator")))
        equal({body: properties.user_id for _, properties, body in harness.get_all(app.v.channel, INTAKE)},
              {b"": None, f"harbinger.to.{WORK}".encode(): "admin"})


def a_redrive_impersonates_only_when_the_operator_vouches_for_the_user():
    with Application() as app:
        app.declare_intake()
        for body, headers in ("claim", CLAIMS), ("plain", None):
            app.v.channel.basic_publish("", app.v.declare(PARKED), body, pika.BasicProperties(headers=headers))
        options = {"settings": IMPERSONATES, "uri": app.v.uri(app.v.user(*ANYTHING, tags="impersonator"))}
        assert "--trust-users" in app.v.cli("parked", "redrive", "all", code=1, **options)
        equal([body for _, _, body in harness.get_all(app.v.channel, INTAKE)], [b"plain"])
        equal(app.v.cli("parked", "redrive", "all", "--trust-users", **options), "redriven: 1\n")
        equal(app.v.get(INTAKE)[1].user_id, "admin")


if __name__ == "__main__":
    harness.main(globals())
