"""The log, /status, the page, `top` and the metrics show the same problems."""
import json
import re
import signal
import subprocess

from secured import harness, url_of

from group import JOBS, Group

equal, wait_until = harness.equal, harness.wait_until


def _logged(daemon, queue):
    """The names of the problems that the log has begun and not ended, and the number on its latest line."""
    names, number = [], 0
    pattern = rf'event=problem\.(found|ended) (?:vhost="[^"]*" )?queue="{queue}" problem=(\w+) problems=(\d+)'
    for event, name, number in re.findall(pattern, daemon.log()):
        (names.append if event == "found" else names.remove)(name)
    return sorted(names), int(number)


def _expect(daemon, of_queue, of_daemon=()):
    def names(member):
        return [one["problem"] for one in daemon.status()[member]]
    wait_until(lambda: (names("problems"), names("daemon_problems")) == ([*of_queue, *of_daemon], list(of_daemon)),
               what=daemon.status)
    for queue, wanted in (JOBS, of_queue), ("", of_daemon):
        wait_until(lambda: _logged(daemon, queue) == (sorted(wanted), len(wanted)), what=daemon.log)

    status, overview, metrics = daemon.status(), json.loads(daemon.http("/overview")[1]), daemon.metrics()
    listed = [(one["what"], one["fix"], one["command"]) for one in status["problems"]]
    assert all(map(all, listed)), listed
    equal(sorted((one["what"], one["fix"], one["command"]) for one in overview["warnings"]), sorted(listed), "the page")
    equal([status["queues"][0]["warnings"], overview["queues"][0]["warnings"], metrics["harbinger_problems"]],
          [len(of_queue)] * 3)
    equal(metrics["harbinger_daemon_problems"], len(of_daemon))
    equal([status["queues"][0]["summary"], overview["queues"][0]["summary"]], [status["summary"]] * 2)
    top = subprocess.check_output([harness.BUILD / "src/cli/harbinger", "status", "--http", url_of(daemon)], text=True)
    equal(len(re.findall("^problem ", top, re.M)), len(listed), top)
    for what, fix, _ in listed:
        assert "".join(f"problem {what} fix {fix}".split()) in "".join(top.split()), top
    return status["summary"]["state"] if status["summary"]["tone"] in ("warning", "bad") else None


def _reload(daemon, config, text):
    config.write_text(text, encoding="ascii")
    daemon.signal(signal.SIGHUP)


def _play(backend, obstacle, condition):
    """A TTL without a dead-letter exchange is a finding, and a worker that Harbinger does not serve is an obstacle."""
    with Group({"x-message-ttl": 3_600_000}) as group:
        config = group.folder / "harbinger.yaml"
        config.write_text("{}", encoding="ascii")
        daemon = group.daemon({}, backend, config=config)
        if backend == "proxy":
            group.worker(daemon)
        wait_until(lambda: daemon.status()["check"] is not None, what="the check")
        findings = ["finding"] * len(daemon.status()["check"]["findings"])
        assert findings, daemon.status()["check"]
        equal(_expect(daemon, findings), None)

        tag = group.channel.basic_consume(JOBS, lambda *_: None)
        equal(_expect(daemon, [obstacle, *findings]), condition)
        _reload(daemon, config, "no_such_option: 1")
        _expect(daemon, [obstacle, *findings], ["reload_refused"])

        _reload(daemon, config, "{}")
        group.channel.basic_cancel(tag)
        equal(_expect(daemon, findings), None)


def all_views_of_a_sidecar_agree():
    _play("sidecar", "not_forwarding", "unordered")


def all_views_of_a_proxy_agree():
    _play("proxy", "passed_on", "passed on")


def a_snapshot_that_cannot_be_saved_is_a_problem_until_one_is():
    with Group() as group:
        folder = group.folder / "state"
        daemon = group.daemon({"snapshot.path": folder / "snapshot", "snapshot.interval": "1s"}, "proxy")
        for wanted in ["not_saved"], []:
            wait_until(lambda: [one["problem"] for one in daemon.status()["problems"]] == wanted, what=daemon.status)
            folder.mkdir(exist_ok=True)
        wait_until(lambda: _logged(daemon, JOBS) == ([], 0), what=daemon.log)


harness.main(globals())
