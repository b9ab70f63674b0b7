"""One daemon serves the queues of its list independently, and names the queue in all that it says."""
import collections
import json
import re
import subprocess

from listed import Site, harness, publish
import rpc
from harness import equal, wait_until


def _names(*names):
    return [{"name": name} for name in names]


def queues_of_one_name_in_two_vhosts_stay_apart():
    with Site() as site:
        other = site.vhost()
        for vhost in site.home, other:
            publish(vhost, vhost.declare("jobs"), (f"{vhost.name}-{n}" for n in range(10)))
        daemon = site.start([{"name": "jobs"}, {"name": "jobs", "vhost": other.name, "mode": "shadow"}])
        for vhost in site.home, other:
            done = site.worker("jobs", vhost=vhost).run(10)
            equal(sorted(body for _, body in done), [f"{vhost.name}-{n}" for n in range(10)], "jobs")
        wait_until(lambda: site.status("jobs")["broker"]["acked"] == 10, what="the acks")
        wait_until(lambda: site.status("jobs", other)["hold"]["passed_deliveries"] == 10, what="the passed jobs")
        equal([site.status("jobs", vhost)["mode"] for vhost in (site.home, other)], ["predictive", "shadow"])
        equal(daemon.http("/status?queue=jobs")[0], 400, "the status for an ambiguous name")
        equal(daemon.http("/keys?queue=none")[0], 404, "the status for an unknown name")


def metrics_and_log_lines_name_the_queue():
    odd = 'a "b"\\ é'
    with Site() as site:
        publish(site.home, site.home.declare(odd), range(3))
        site.home.declare("idle")
        daemon = site.start(_names(odd, "idle"))
        site.worker(odd).run(3)
        labels = f'{{vhost="{site.home.name}",queue="a \\"b\\"\\\\ é"}}'
        equal(daemon.metrics()["harbinger_proxy_delivered_total" + labels], 3)
        metrics = daemon.metrics()
        equal(metrics[f'harbinger_proxy_delivered_total{{vhost="{site.home.name}",queue="idle"}}'], 0)
        equal((metrics["harbinger_proxy_connections"], metrics["harbinger_queues"]), (1, 2))
        families = re.findall(r"^# TYPE (\S+)", daemon.http("/metrics")[1], re.M)
        equal([name for name, count in collections.Counter(families).items() if count > 1], [], "repeated families")
        site.worker("idle")
        site.wait_holding("idle")
        notes = [line for line in daemon.log().splitlines() if "'harbinger.reports.idle'" in line]
        assert notes and all(f'vhost="{site.home.name}" queue="idle"' in line for line in notes), notes


def top_lists_the_queues_and_shows_one():
    with Site() as site:
        site.home.declare("calm")
        publish(site.home, site.home.declare("busy"), range(6))
        site.start(_names("calm", "busy", "missing"))
        site.worker("busy")
        site.wait_for("busy", waiting=5)
        command = [harness.BUILD / "src/cli/harbinger", "status", "--http", f"127.0.0.1:{site.port('http')}"]
        lines = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
        equal([line.split()[0] for line in lines[:4]], ["queue", "missing", "busy", "calm"])
        equal(lines[2].split()[-2:], ["5", "1"], "waiting jobs and workers")
        one = subprocess.run([*command, "--queue", "busy"], capture_output=True, text=True, check=True).stdout
        assert f"busy in vhost {site.home.name}" in one and "calm" not in one, one


def a_missing_or_refused_queue_delays_no_other():
    with Site() as site:
        closed = site.vhost()
        closed.declare("jobs")
        site.home.declare("good")
        publish(site.home, site.home.declare("secret"), range(5))
        user = site.home.user(".*", ".*", r"^(good|late|harbinger\..*)$")
        daemon = site.start([*_names("late", "secret", "good"), {"name": "jobs", "vhost": closed.name}],
                            uri=site.home.uri(user))
        worker = site.worker("good")
        site.wait_holding("good")  # until then RabbitMQ delivers
        publish(site.home, "good", range(5))
        worker.run(5)
        equal(site.status("good")["broker"]["proxy"]["delivered"], 5)
        equal([daemon.http("/readyz")[0], site.ask("/readyz", "late")[0], site.ask("/readyz", "jobs", closed)[0]],
              [200, 503, 200], "readiness; the proxy passes the workers of a vhost that refuses the daemon")
        equal([name for name in site.home.queues() if "late" in name], [], "queues that were made for a missing one")
        site.worker("secret").run(5)  # RabbitMQ serves what the daemon may not read
        publish(closed, "jobs", ["direct"])
        equal(site.worker("jobs", vhost=closed).run(1), [("jobs", "direct")])
        site.home.declare("late")
        site.wait_for("late", ready=True)


def a_worker_on_several_queues_gets_a_share_of_each():
    """A queue skips its turns while RabbitMQ is late with an answer, as a slow queue does on plain RabbitMQ. The exact turns are
    a matter for test_proxy_queues.c."""
    with Site() as site:
        for name in "a", "empty", "b":
            site.home.declare(name)
        site.start(_names("a", "empty", "b"))
        worker = site.worker("empty", "a", "b", shared=True)
        for name in "a", "b":
            publish(site.home, name, range(100))
        wait_until(lambda: sum(site.summary(name)["waiting"] for name in "ab") == 199, what="both backlogs")
        shares = collections.Counter(queue for queue, _ in worker.run(100))
        worker.run(100)
        publish(site.home, "empty", ["late"])
        equal(worker.run(1), [("empty", "late")])
        assert shares["a"] > 0 and shares["b"] > 0, shares


def a_flood_stays_within_the_memory_budget():
    limit, names = 2 << 20, ("flood1", "flood2", "flood3", "calm")
    with Site() as site:
        for name in names:
            site.home.declare(name)
        site.start(_names(*names), {"memory.limit": "2MiB"})
        for name in names[:3]:
            site.worker(name)
            publish(site.home, name, ["x" * 20000] * 150)
        wait_until(lambda: all(site.summary(name)["waiting"] >= 10 for name in names[:3]), what="the floods")
        publish(site.home, "calm", range(20))
        site.worker("calm").run(20)
        held = sum(one["held_bytes"] for one in site.queues().values())
        assert limit / 4 < held <= limit, held


def many_queues_get_further_connections():
    names = [f"q{n}" for n in range(25)]
    with Site() as site:
        for name in names:
            publish(site.home, site.home.declare(name), [name])
        daemon = site.start(_names(*names))
        for name in names:
            site.wait_for(name, ready=True)
        equal(sorted(site.worker(*names).run(len(names))), sorted(zip(names, names)))
        assert "no channel number left" not in daemon.log()
        assert "replicas.joined" not in daemon.log(), "the daemon has met itself"


def grpc_calls_choose_a_queue():
    rpc.need()
    with Site() as site:
        for name in "first", "zweite/ä":
            publish(site.home, site.home.declare(name), [name])
        site.start(_names("first", "zweite/ä"), {"rpc.listen": "127.0.0.1:0"})
        address = f"127.0.0.1:{site.port('rpc')}"
        for wanted, metadata in ("zweite/ä", [("harbinger-queue", "zweite/%C3%A4")]), ("first", None):
            with rpc.Client(address, metadata=metadata) as client:
                message = wait_until(client.register().pull, what="a job")
                equal(message.payload.decode(), wanted)
                client.ack(message)
        with rpc.Client(address, metadata=[("harbinger-queue", "third")]) as client:
            equal(rpc.refused(client.register)[0], "NOT_FOUND")


def the_c_client_selects_a_queue():
    odd = " 50% ä"
    with Site() as site:
        for name in "first", odd:
            site.home.declare(name)
        site.start(_names("first", odd), {"rpc.listen": "127.0.0.1:0"})
        for verb, amount in ("submit", "count=2"), ("consume", "stop_after=2"):
            address = f"127.0.0.1:{site.port('rpc')}"
            subprocess.run([harness.BUILD / "tests/lib/rpc_client", verb, address, f"queue={odd}", amount],
                           capture_output=True, timeout=60, check=True)
        equal([site.status(name)["broker"]["acked"] for name in ("first", odd)], [0, 2])


def each_queue_of_the_sidecar_has_its_own_work_queue_and_reports():
    with Site() as site:
        for name in "orders", "media":
            publish(site.home, site.home.declare(name), [name], type="job")
        site.start(_names("orders", "media"), {"backend": "sidecar", "proxy.listen": ""})
        site.idle_workers("orders", "media")
        jobs = {name: site.home.get(f"harbinger.work.{name}") for name in ("orders", "media")}
        equal({name: body.decode() for name, (_, _, body) in jobs.items()}, {"orders": "orders", "media": "media"})
        for report in ({"id": jobs["orders"][1].headers["x-harbinger-id"]}, {"key": "/job", "queue": "media"}):
            site.home.channel.basic_publish("harbinger.reports", "", json.dumps({**report, "duration_ms": 5}))
        wait_until(lambda: site.status("media")["reports"]["messages"] == 1, what="the second report")
        for name in jobs:
            equal([site.status(name)["reports"][field] for field in ("messages", "learned", "other_queue")], [1, 1, 1], name)


def _has_connection_in_flow_control(vhost):
    return "flow" in harness.evaluate(
        "[S || C <- rabbit_networking:connections(), [{vhost, V}, {state, S}] <- [catch rabbit_reader:info(C, [vhost, state])], "
        f'V =:= <<"{vhost}">>].')


def _wait_forwarding(site, *names):
    site.idle_workers(*names)
    wait_until(lambda: all(site.status(name)["work"]["obstacle"] == "" for name in names), what="that the sidecar takes jobs")


def a_work_queue_that_does_not_confirm_holds_up_no_other():
    with Site() as site:
        for name in "stuck", "good":
            site.home.declare(name)
        # The default window is too small to bring the connection into flow control.
        site.start(_names("stuck", "good"),
                   {"backend": "sidecar", "proxy.listen": "", "amqp.confirm_timeout": "1h", "intake.window": 2000})
        _wait_forwarding(site, "stuck", "good")
        with harness.suspended_queue("harbinger.work.stuck", site.home.name):
            publish(site.home, "stuck", range(1500))
            wait_until(lambda: _has_connection_in_flow_control(site.home.name), what="a blocked connection")
            publish(site.home, "good", range(5))
            site.home.wait_depth("harbinger.work.good", 5)
        site.home.wait_depth("harbinger.work.stuck", 1500)
        site.reload(_names("good"))
        wait_until(lambda: len(site.queues()) == 1, what="the end of the removed queue")


def the_default_window_does_not_block_the_connection_that_the_queues_share():
    with Site() as site:
        for name in "stuck", "good":
            site.home.declare(name)
        site.start(_names("stuck", "good"), {"backend": "sidecar", "proxy.listen": "", "amqp.confirm_timeout": "1h"})
        _wait_forwarding(site, "stuck", "good")
        publish(site.home, "stuck", range(199))  # these leave the channel with the least credit
        site.home.wait_depth("harbinger.work.stuck", 199)
        with harness.suspended_queue("harbinger.work.stuck", site.home.name):
            publish(site.home, "stuck", range(1500))
            wait_until(lambda: site.status("stuck")["work"]["unconfirmed"] == 188, what="a full window")
            publish(site.home, "good", range(1000))
            site.home.wait_depth("harbinger.work.good", 1000)
        site.home.wait_depth("harbinger.work.stuck", 1699)


harness.main(globals())
