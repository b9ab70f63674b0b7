"""Both backends measure waits, and `harbinger gain` compares the two orders on a backlog that one worker clears."""
import contextlib
import json
import re
import signal
import subprocess
import tempfile
import time
import urllib.parse
from collections.abc import Iterator
from typing import Any

import pika
from vhost import INTAKE, WORK, Daemon, Vhost, harness

equal = harness.equal
BACKENDS = ({"backend": "sidecar"}, {"backend": "proxy", "proxy.listen": "127.0.0.1:0"})
LONG = "Billing::" + "VeryLong" * 10 + "<b>"
SECONDS = {"short": 0.005, LONG: 0.11}
FIGURES = ["longest_wait_ms", "mean_ms", "median_ms", "p99_ms"]


def _cli(daemon: Daemon, *words: str, code: int = 0) -> str:
    address = re.findall(r"event=http.up address=(\S+)", daemon.log())[-1]
    done = subprocess.run([str(harness.BUILD / "src/cli/harbinger"), *words, "--http", address], encoding="utf-8", check=False,
                          timeout=90, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    equal(done.returncode, code, done.stdout)
    return done.stdout


def _gain(daemon: Daemon, *words: str) -> Any:
    return json.loads(_cli(daemon, "gain", "--json", *words))["queues"]


def _counts(daemon: Daemon, what: str) -> dict[str, float]:
    """The number of jobs in a histogram, by size class."""
    prefix = f"harbinger_job_{what}_seconds_count"
    return {name.split('"')[1]: n for name, n in daemon.metrics().items() if name.startswith(prefix)}


@contextlib.contextmanager
def _worker(v: Vhost, daemon: Daemon) -> Iterator[Any]:
    """A channel that takes one job at a time."""
    if "proxy.listen" in daemon.settings:
        daemon.wait_log("event=proxy.up")
    ports = re.findall(r"event=proxy.up address=\S*:(\d+)", daemon.log())
    with harness.connect(v.uri(port=ports[-1] if ports else None)) as connection:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=1)
        yield channel


def _report(v: Vhost, daemon: Daemon, reports: list[Any]) -> None:
    if "proxy.listen" in daemon.settings:  # the proxy reads reports once it has seen a worker
        with _worker(v, daemon) as channel:
            channel.basic_consume(INTAKE, lambda *_: None)
            harness.wait_until(lambda: daemon.status()["reports"]["consuming"], what=daemon.status)
    v.channel.basic_publish(harness.REPORTS_EXCHANGE, "", json.dumps(reports))
    harness.wait_until(lambda: daemon.status()["predictor"]["learned"] == len(reports), 20, "the durations")


def _teach(v: Vhost, daemon: Daemon) -> None:
    """Enough durations for the daemon to trust its estimates."""
    reports = [{"key": f"shop/{urllib.parse.quote(kind)}", "duration_ms": 1000 * SECONDS[kind]} for kind in SECONDS]
    _report(v, daemon, reports * 200)


def _publish(v: Vhost, kinds: list[str]) -> None:
    for kind in kinds:
        v.channel.basic_publish("", INTAKE, b"", pika.BasicProperties(app_id="shop", type=kind))


def _clear_backlog(v: Vhost, daemon: Daemon, channel: Any, kinds: list[str], n_earlier: int = 0) -> None:
    """Publishes the jobs, works them off with those that wait already, and waits until the daemon has counted them."""
    before = sum(_counts(daemon, "latency").values()) + n_earlier
    _publish(v, kinds)
    jobs = channel.consume(INTAKE if "proxy.listen" in daemon.settings else WORK, inactivity_timeout=20)
    for _ in range(n_earlier + len(kinds)):
        method, properties, _ = next(jobs)
        time.sleep(SECONDS[properties.type])
        if "proxy.listen" not in daemon.settings:
            report = {"id": properties.headers["x-harbinger-id"], "duration_ms": 1000 * SECONDS[properties.type]}
            channel.basic_publish(harness.REPORTS_EXCHANGE, "", json.dumps(report))
        channel.basic_ack(method.delivery_tag)
    harness.wait_until(lambda: sum(_counts(daemon, "latency").values()) == before + len(kinds), 20, daemon.metrics)


def _check_gain(daemon: Daemon, measured: str, n_jobs: int) -> None:
    """In either order the work is the same, so only the direction is certain: the short jobs gain."""
    [queue] = _gain(daemon)
    equal((queue["queue"], queue["measured"], queue["jobs"], queue["pending"]), (INTAKE, measured, n_jobs, False))
    equal((sorted(queue["fifo"]), sorted(queue["harbinger"])), (FIGURES, FIGURES))
    kinds = {kind["name"]: kind for kind in queue["kinds"]}
    equal((sorted(kinds), sum(kind["jobs"] for kind in kinds.values())), ([f"shop/{LONG}", "shop/short"], n_jobs))
    assert kinds["shop/short"]["harbinger"]["mean_ms"] < kinds["shop/short"]["fifo"]["mean_ms"], queue
    said = _cli(daemon, "gain")
    assert ("FIFO (measured)" if measured == "fifo" else "Harbinger (measured)") in said, said
    assert max(map(len, said.splitlines())) <= 80, said


def _check_waits(daemon: Daemon, n_jobs: int) -> None:
    n_timed = sum(_counts(daemon, "wait").values())
    equal(n_timed + _counts(daemon, "latency").get("unknown", 0), n_jobs, "jobs with a wait or without a duration")
    waits = json.loads(daemon.http("/waits")[1])
    equal((waits["step_s"], sum(point[group]["jobs"] for point in waits["points"] for group in ("short", "long"))), (10, n_timed))
    assert abs(waits["points"][-1]["at"] - time.time()) < 3600, waits
    short = json.loads(_cli(daemon, "why", "--json", "shop/short"))
    assert 0 < short["wait_median_ms"] <= short["wait_p99_ms"] and short["latency_median_ms"] > 0, short
    median = re.search(r"\nwaits +median (.*?),", _cli(daemon, "why", "shop/short"))[1]
    assert re.search(rf"^shop/short .* {median} +\d+ \w+$", _cli(daemon, "keys", "--sort", "wait"), re.M)
    picture = _cli(daemon, "status")
    assert re.search(r"^shop/short .* %( +[\d.]+)( +<?[\d.]+ m?s){4} +\d+$", picture, re.M), picture
    assert "\nshop/Bi...ongVeryLong<b> " in picture and max(map(len, picture.splitlines())) <= 80, picture


def shadow_mode_foretells_and_predictive_mode_looks_back() -> None:
    backlog = [LONG, "short", "short", "short"] * 10 + [LONG] * 6 + ["short"] * 18
    for backend in BACKENDS:
        with Vhost() as v, tempfile.NamedTemporaryFile("w", suffix=".yaml", encoding="utf-8", buffering=1) as config:
            config.write("mode: shadow\n")
            with Daemon(backend, uri=v.uri(), config=config.name, queue=INTAKE) as daemon, _worker(v, daemon) as channel:
                _teach(v, daemon)
                _clear_backlog(v, daemon, channel, backlog)
                _check_gain(daemon, "fifo", len(backlog))
                _check_waits(daemon, len(backlog))
                config.seek(0)
                config.write("mode: predictive\n")
                daemon.signal(signal.SIGHUP)
                harness.wait_until(lambda: daemon.status()["mode"] == "predictive", 20, "the reload")
                if "proxy.listen" in backend:  # a job that passes before the switch is not in Harbinger's order
                    daemon.wait_log("event=queue.holds")
                equal([(queue["jobs"], queue["fifo"]) for queue in _gain(daemon)], [(0, None)], "after the change of mode")
                _clear_backlog(v, daemon, channel, backlog)
                _check_gain(daemon, "harbinger", len(backlog))


def the_jobs_that_waited_when_ordering_was_turned_on_are_compared_too() -> None:
    with Vhost() as v, tempfile.NamedTemporaryFile("w", suffix=".yaml", encoding="utf-8", buffering=1) as config:
        config.write("mode: shadow\n")
        with Daemon(BACKENDS[0], uri=v.uri(), config=config.name, queue=INTAKE) as daemon, _worker(v, daemon) as channel:
            _teach(v, daemon)
            _clear_backlog(v, daemon, channel, ["short"])  # the worker stays subscribed, and will hold the next job
            _publish(v, ["short"] * 40)
            harness.wait_until(lambda: any(point["backlog"] >= 39 for point in json.loads(daemon.http("/waits")[1])["points"]),
                               20, "the backlog")
            config.seek(0)
            config.write("mode: predictive\n")
            daemon.signal(signal.SIGHUP)
            harness.wait_until(lambda: daemon.status()["mode"] == "predictive", 20, "the reload")
            _clear_backlog(v, daemon, channel, [LONG] * 3 + ["short"] * 27, n_earlier=40)
            [queue] = _gain(daemon)
            equal(queue["jobs"], 70)


def expired_jobs_are_counted() -> None:
    with Vhost() as v, Daemon(BACKENDS[0], uri=v.uri()) as daemon, _worker(v, daemon) as channel:
        _clear_backlog(v, daemon, channel, ["short"])  # the worker stays subscribed, and will hold the next job
        _publish(v, ["short"])
        for _ in range(10):
            v.channel.basic_publish("", INTAKE, b"", pika.BasicProperties(type="short", expiration="1000"))
        harness.wait_until(lambda: _count_expired(daemon) == 10, what=daemon.metrics)
        [queue] = _gain(daemon)
        equal((queue["expired"], queue["fifo"]), (daemon.status()["work"]["expired"], None))
        assert " expired." in _cli(daemon, "gain")


def _count_expired(daemon: Daemon) -> float:
    return sum(daemon.metrics()[f"harbinger_{place}_expired_total"] for place in ("intake", "work"))


def there_is_no_figure_while_a_worker_bypasses_the_proxy() -> None:
    def answer() -> Any:
        return _gain(daemon)[0]

    with Vhost() as v, Daemon({**BACKENDS[1], "mode": "shadow"}, uri=v.uri()) as daemon, _worker(v, daemon) as channel:
        _clear_backlog(v, daemon, channel, ["short"] * 40)
        equal(answer()["jobs"], 40)
        tag = v.channel.basic_consume(INTAKE, lambda *_: None)
        harness.wait_until(lambda: "connect every worker to the proxy" in answer()["verdict"], what=answer)
        equal((answer()["fifo"], answer()["harbinger"]), (None, None), "the figures")
        v.channel.basic_cancel(tag)
        harness.wait_until(lambda: "too early to tell" in answer()["verdict"], what=answer)


def a_reserved_slot_takes_only_short_jobs_and_counts_as_idle() -> None:
    """One worker stays at a long job. The other is offered a short one each time, although long ones have waited longer."""
    def publish(kind: str) -> None:
        v.channel.basic_publish("", INTAKE, b"", pika.BasicProperties(app_id="shop", type=kind))

    def serve_short_job() -> Any:
        publish("short")
        method, properties, _ = next(jobs)
        equal(properties.type, "short")
        time.sleep(SECONDS["short"])
        free.basic_ack(method.delivery_tag)
        return _gain(daemon)[0]

    with Vhost() as v, tempfile.NamedTemporaryFile("w", suffix=".yaml", encoding="utf-8", buffering=1) as config:
        config.write("sept: {reserve: 1}\n")
        with (Daemon(BACKENDS[1], uri=v.uri(), config=config.name, queue=INTAKE) as daemon, _worker(v, daemon) as busy,
              _worker(v, daemon) as free):
            _report(v, daemon, [{"key": "shop/short", "duration_ms": 5}, {"key": "shop/hour", "duration_ms": 3_600_000}] * 200)
            busy.basic_consume(INTAKE, lambda *_: None)
            harness.wait_until(lambda: daemon.status()["policy"]["reserve"]["state"] == "few_slots", what=daemon.status)
            publish("hour")
            harness.wait_until(lambda: daemon.status()["broker"]["in_flight"] == 1, what=daemon.status)
            jobs = free.consume(INTAKE, inactivity_timeout=0.1)
            next(jobs)
            jobs = (job for job in jobs if job[0] is not None)
            harness.wait_until(lambda: daemon.metrics()["harbinger_sept_reserve_slots"] == 1, what=daemon.status)
            assert "\nreserve     1 of 2 slots" in _cli(daemon, "why", "shop/short")
            publish("hour")
            harness.wait_until(lambda: serve_short_job()["idle_share"] > 0, 60, "idle time")
            reserve = _gain(daemon)[0]["reserve"]
            equal((reserve["setting"], reserve["configured"]), ("1", True))
            said = _cli(daemon, "gain")
            assert "\nsept.reserve: 1 " in said and max(map(len, said.splitlines())) <= 80, said
            config.seek(0)
            config.write("sept: {reserve: 0}\n")
            daemon.signal(signal.SIGHUP)
            equal(next(jobs)[1].type, "hour", "the job after the reload")


def each_queue_of_a_list_has_its_answer() -> None:
    with Vhost() as v, tempfile.NamedTemporaryFile("w", suffix=".yaml", encoding="utf-8", buffering=1) as config:
        config.write(f"queues: [{{name: {v.declare('a')}}}, {{name: {v.declare('b')}, mode: shadow}}]\n")
        with Daemon(BACKENDS[1], uri=v.uri(), config=config.name) as daemon:
            equal([(queue["queue"], queue["measured"], queue["harbinger"], queue["kinds"]) for queue in _gain(daemon)],
                  [("a", "harbinger", None, []), ("b", "fifo", None, [])])
            equal([queue["queue"] for queue in _gain(daemon, "--queue", "b")], ["b"])
            equal(_cli(daemon, "gain").count("It is too early to tell"), 2)
            assert "no such queue" in _cli(daemon, "gain", "--queue", "c", code=1)
            equal(json.loads(daemon.http("/waits?queue=b")[1])["points"], [])
            equal([daemon.http(path)[0] for path in ("/waits?queue=c", "/gain?max_age_ms=-1", "/gain?max_age_ms=99999999999")],
                  [404, 400, 400])


if __name__ == "__main__":
    harness.main(globals())
