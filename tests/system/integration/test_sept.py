"""Policy sept on real servers: what it learns, whom it serves first, and what it says about it."""
import itertools
import json
import pathlib
import re
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import pika  # noqa: E402
import rpc  # noqa: E402
from harness import Daemon, equal, wait_until  # noqa: E402
from oracle import INTAKE, WORK  # noqa: E402

CLI = harness.BUILD / "src/cli/harbinger"
MS = {"quick": 4, "slow": 700}


def _publish(channel, kinds):
    for kind in kinds:
        channel.basic_publish("", INTAKE, kind.encode(), pika.BasicProperties(headers={"job_type": kind}, app_id="shop"))


def _cli(daemon, *words, code=0):
    address = re.findall(r"event=http.up address=(\S+)", daemon.log())[-1]
    done = subprocess.run([str(CLI), words[0], "--http", address, *words[1:]], text=True, check=False, timeout=60,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    equal(done.returncode, code, f"exit code of {words} ({done.stderr})")
    return done.stderr if code else done.stdout


def _priorities(channel, count):
    wait_until(lambda: harness.ready_count(channel, WORK) == count, what="the messages in the work queue")
    return harness.get_all(channel, WORK)


@harness.idle_workers()
def rabbitmq_gets_priorities_once_estimates_order_the_work():
    harness.delete_topology()
    with Daemon({"policy": "sept"}) as daemon, harness.connect() as connection:
        channel = connection.channel()
        kinds = (["quick"] * 9 + ["slow"]) * 10
        reported = 0
        for _ in range(4):
            _publish(channel, kinds)
            for _, properties, body in _priorities(channel, len(kinds)):
                if reported == 0:
                    equal((properties.priority, properties.headers["x-harbinger-reason"]), (0, "unready"), "at first")
                report = {"id": properties.headers["x-harbinger-id"], "duration_ms": MS[body.decode()]}
                channel.basic_publish("harbinger.reports", "", json.dumps(report).encode())
                reported += 1
            wait_until(lambda: daemon.status()["reports"]["messages"] == reported, what="the reports")
        _publish(channel, ["slow", "quick", "slow", "quick"])
        served = _priorities(channel, 4)
        equal([body.decode() for _, _, body in served], ["quick", "quick", "slow", "slow"], "order of service")
        equal([properties.priority for _, properties, _ in served][2:], [0, 0], "priority of the large ones")
        policy = daemon.status()["policy"]
        equal((policy["name"], policy["order"], policy["work_ratio"], policy["min_dial"], policy["budget"]),
              ("sept", "priorities", 1.5, 0.5, None))
        said = _cli(daemon, "why", "shop/slow")
        assert said.startswith("shop/slow: level 2\n") and "Harbinger trusts the estimates\n" in said, said
        said = _cli(daemon, "keys", "--export", "static")  # "shop/" is no kind of work
        assert re.fullmatch(r'static:\n  "quick": [01]\n  "slow": 2\n', said), said
        assert policy["dial"] > 0.6 and 4 < policy["cap_ms"] <= 700, policy
        assert 0.6 < daemon.metrics()["harbinger_sept_dial"] <= 1
        # A stranger is as its producer's latest; one of a strange producer as all.
        assert json.loads(_cli(daemon, "why", "--json", "shop/new"))["reason"] == "family"
        assert json.loads(_cli(daemon, "why", "--json", "other/new"))["reason"] == "pooled"
        equal(json.loads(_cli(daemon, "why", "-/new", "--json"))["key"], "-/new", "a key without a producer")
        equal(daemon.stop(), 0, "exit code")


def the_proxy_serves_the_short_ones_within_the_budget():
    if rpc.grpc is None:
        raise harness.Missing("python3-grpcio is not installed")
    harness.delete_topology()
    settings = {"policy": "sept", "backend": "proxy", "rpc.listen": "127.0.0.1:0", "sept.grace": "200ms",
                "sept.own_share": "0", "intake.per_worker": "65535", "rpc.max_pull_wait": "60s", "intake.idle_after": "0"}
    with Daemon(settings) as daemon, harness.connect() as connection:
        channel = connection.channel()
        address = wait_until(lambda: re.findall(r"event=rpc.up address=(\S+)", daemon.log()), what="rpc.up")[-1]
        with rpc.Client(address).register() as worker:
            for _ in range(4):
                _publish(channel, (["quick"] * 9 + ["slow"]) * 10)
                for _ in range(100):
                    message = worker.pull()
                    worker.ack(message, MS[message.headers["job_type"]])
            assert daemon.status()["policy"]["dial"] > 0.6, daemon.status()["policy"]

            began, overtakers = time.monotonic(), 0
            for kinds, waiting in ((["slow"], 1), (["quick"] * 400, 401)):  # the intake has several channels: each its order
                _publish(channel, kinds)
                wait_until(lambda wanted=waiting: daemon.status()["broker"]["waiting"] == wanted, what="all in the broker")
            while True:
                message = worker.pull()
                kind = message.headers["job_type"]
                worker.ack(message, MS[kind])
                if kind == "slow":
                    break
                overtakers += 1
            # Each counts 4 ms. The budget is 200 ms and a fifth of the wait, or 0.45 of the backlog, whose estimates
            # can be a quarter too long.
            waited = 1000 * (time.monotonic() - began)
            backlog = 1.25 * (MS["slow"] + MS["quick"] * (400 - overtakers))
            assert 25 <= overtakers <= max(200 + waited / 5, 0.45 * backlog) / 4 + 10, (overtakers, waited)
            _publish(channel, ["quick"])  # only a waiting job has a budget, and after a long wait all 400 may have overtaken
            wait_until(lambda: daemon.status()["broker"]["waiting"] == 401 - overtakers, what="one more in the broker")
            budget = daemon.status()["policy"]["budget"]
            equal(budget["workers"], 1, "workers that it counts with")
            assert budget["oldest_waited_ms"] > 0, budget
            equal(daemon.metrics()["harbinger_sept_overtaken_seconds"], 0, "delay of the next one")
            # By keys no level matters, but the size class: 4 ms are between 1.5^3 and 1.5^4.
            said = _cli(daemon, "why", "shop/quick")
            assert said.startswith("shop/quick: class 4\n") and "class       4: 3.375 to 5.062 ms" in said, said
            rows = [line.split() for line in _cli(daemon, "keys", "--sort", "median").splitlines()]
            equal([row[0] for row in rows[1:]], ["shop/slow", "shop/", "shop/quick"], "keys")
            equal((rows[0][-2], rows[3][-2]), ("class", "4"), "class in the list of keys")
            assert re.search("^key, by work .* class$", _cli(daemon, "status"), re.M), "class in the picture"
            assert "levels" not in said and "dial" in said and "cap" in said and "budget" in said, said
            for _ in range(401 - overtakers):
                worker.ack(worker.pull(), 4)
        equal(daemon.stop(), 0, "exit code")


def _serve_through(port, count, prefetch):
    """The kinds in the order in which an AMQP worker gets them."""
    served = []
    with harness.connect(f"amqp://guest:guest@127.0.0.1:{port}/%2f") as worker:
        consumer = worker.channel()
        consumer.basic_qos(prefetch_count=prefetch)
        for method, _, body in itertools.islice(consumer.consume(INTAKE, inactivity_timeout=60), count):
            time.sleep(0.003)  # below 1 ms it would be taken for an early ack
            served.append(body.decode())
            consumer.basic_ack(method.delivery_tag)
    return served


def amqp_workers_get_the_short_ones_first():
    """Reports teach, and the worker takes all at once: so no pause of the machine makes a quick job a slow one."""
    harness.delete_topology()
    settings = {"policy": "sept", "backend": "proxy", "rpc.listen": "", "proxy.listen": "127.0.0.1:0",
                "intake.idle_after": "0", "sept.grace": "1h"}
    with Daemon(settings) as daemon, harness.connect() as connection:
        channel = connection.channel()
        port = wait_until(lambda: re.findall(r"event=proxy.up address=\S*:(\d+)", daemon.log()), what="proxy.up")[-1]
        wait_until(lambda: daemon.status()["reports"]["consuming"], what="the reports queue")
        reports = [{"key": f"shop/{kind}", "duration_ms": MS[kind]} for kind in (["quick"] * 4 + ["slow"]) * 40]
        channel.basic_publish("harbinger.reports", "", json.dumps(reports).encode())
        wait_until(lambda: daemon.status()["predictor"]["learned"] == len(reports), what="the durations")
        _publish(channel, ["slow"] + ["quick"] * 40 + ["slow"])
        wait_until(lambda: daemon.status()["broker"]["waiting"] == 42, what="all in the broker")
        equal(_serve_through(port, 42, prefetch=42), ["quick"] * 40 + ["slow"] * 2, "order of service")
        wait_until(lambda: daemon.status()["broker"]["acked"] == 42, what="all acks")
        learned = daemon.status()["predictor"]["learned"]
        _publish(channel, ["quick"] * 5)
        _serve_through(port, 5, prefetch=1)
        wait_until(lambda: daemon.status()["predictor"]["learned"] == learned + 5, what="what acks teach")
        equal(daemon.stop(), 0, "exit code")


def shadow_mode_keeps_the_order_of_arrival():
    if rpc.grpc is None:
        raise harness.Missing("python3-grpcio is not installed")
    harness.delete_topology()
    settings = {"policy": "sept", "backend": "proxy", "rpc.listen": "127.0.0.1:0", "mode": "shadow",
                "intake.channels": "1", "intake.idle_after": "0", "intake.hold": "always"}
    with Daemon(settings) as daemon, harness.connect() as connection:
        channel = connection.channel()
        address = wait_until(lambda: re.findall(r"event=rpc.up address=(\S+)", daemon.log()), what="rpc.up")[-1]
        with rpc.Client(address).register() as worker:
            for _ in range(3):
                kinds = ["slow", "quick", "quick", "slow", "quick"] * 20
                _publish(channel, kinds)
                wait_until(lambda: daemon.status()["broker"]["waiting"] == 100, what="all in the broker")
                served = []
                for _ in range(100):
                    message = worker.pull()
                    served.append(message.headers["job_type"])
                    worker.ack(message, MS[served[-1]])
                equal(served, kinds, "order of service")
        assert daemon.status()["policy"]["dial"] > 0.6, daemon.status()["policy"]
        equal(daemon.stop(), 0, "exit code")


def keys_and_why_say_what_is_known_under_policy_paper():
    harness.delete_topology()
    with Daemon({"policy": "paper"}) as daemon, harness.connect() as connection:
        channel = connection.channel()
        for kind, ms in MS.items():
            for _ in range(60):
                report = {"key": f"shop/{kind}", "duration_ms": ms}
                channel.basic_publish("harbinger.reports", "", json.dumps(report).encode())
        wait_until(lambda: daemon.status()["predictor"]["learned"] == 120, what="the durations")
        lines = _cli(daemon, "keys", "--sort", "median").splitlines()
        equal([line.split()[:2] for line in lines[1:]], [["shop/slow", "60"], ["shop/quick", "60"]], "rows")
        lines = _cli(daemon, "keys", "--sort", "key", "--limit", "1").splitlines()
        equal((lines[1].split()[0], lines[2]), ("shop/slow", "and 1 more"), "the key with the most work")
        for field, first in (("class", "shop/slow"), ("reason", "shop/quick")):  # one reason for both: by key
            equal(_cli(daemon, "keys", "--sort", field).splitlines()[1].split()[0], first, f"by {field}")
        (status, text), wrong = daemon.http("/keys?limit=1"), daemon.http("/keys?limit=x")
        equal((status, json.loads(text)["total"], len(json.loads(text)["keys"]), wrong[0]), (200, 2, 1, 400))
        keys = json.loads(_cli(daemon, "keys", "--json", "--sort", "key"))
        equal([(k["key"], k["reason"], k["samples"]) for k in keys],
              [("shop/quick", "predicted", 60), ("shop/slow", "predicted", 60)])
        levels = {k["key"]: k["level"] for k in keys}
        equal(_cli(daemon, "keys", "--export", "static"),
              f'static:\n  "quick": {levels["shop/quick"]}\n  "slow": {levels["shop/slow"]}\n')
        said = _cli(daemon, "why", "shop/slow")
        assert said.startswith("shop/slow: level ") and "from its own durations (predicted)" in said, said
        assert "durations   60, mean" in said and "dial" not in said, said
        said = _cli(daemon, "why", "shop/never")
        assert "too few durations of this key are known (cold_key)" in said, said
        assert "this is not a valid key" in _cli(daemon, "why", "a/b%00", code=1)
        assert "--sort: 'x' is not one of" in _cli(daemon, "keys", "--sort", "x", code=2)
        status, body = daemon.http("/why")
        assert status == 400 and "name a key" in body, (status, body)
        equal(daemon.stop(), 0, "exit code")
        assert "check that harbingerd is running" in _cli(daemon, "keys", code=3)


def why_says_what_the_mode_makes_of_it():
    harness.delete_topology()
    with Daemon({"mode": "static", "static.slow": "2"}) as daemon:
        said = _cli(daemon, "why", "shop/slow")
        assert said.startswith("shop/slow: level 2\nmode        static: "), said
        equal(json.loads(_cli(daemon, "why", "shop/slow", "--json"))["served"], {"level": 2, "reason": "static"})
    with Daemon({"mode": "shadow"}) as daemon:
        said = _cli(daemon, "why", "shop/slow")
        assert "\nmode        shadow: it waits in order of arrival" in said, said


def options_that_would_be_ignored_are_refused():
    for settings, text in (({"predictor.min_samples": "5"}, "predictor.min_samples: has no meaning with policy: sept"),
                           ({"broker.aging_threshold": "1s"}, "broker.aging_threshold: has no meaning"),
                           ({"backend": "proxy", "mode": "static"}, "mode: static gives no estimates"),
                           ({"backend": "proxy", "work.respect_priority": "always"}, "priorities set levels"),
                           ({"sept.work_ratio": "0.5"}, "work_ratio must be 1..1000")):
        sets = [f"--set={name}={value}" for name, value in {"policy": "sept", **harness.listing(), **settings}.items()]
        done = subprocess.run([str(harness.BUILD / "src/daemon/harbingerd"), "--check", *sets], text=True, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=60)
        assert done.returncode != 0 and text in done.stderr, (settings, done.stderr)


harness.main(globals())
