"""What the page and the commands say of a sidecar means what a newcomer takes it to mean."""
import json
import re
import subprocess
from typing import Any

import pika
from browser import Page
from secured import harness, url_of

from group import JOBS, Group, wait_for

equal, wait_until = harness.equal, harness.wait_until

WORK = harness.WORK


def _words(daemon: Any, *command: str) -> list[str]:
    return [str(harness.BUILD / "src/cli/harbinger"), *command, "--http", url_of(daemon)]


def _cli(daemon: Any, *command: str) -> str:
    return subprocess.check_output(_words(daemon, *command), text=True)


def _expect(daemon: Any, command: str, line: str) -> None:
    text = _cli(daemon, *command.split())
    assert re.search(f"^{line}$", text, re.M), f"{line} in {text}"


def _run(group: Group, kind: str, n_jobs: int, n_failing: int) -> None:
    """Takes the jobs from the work queue, and reports them as a worker does."""
    group.publish(n_jobs, kind)
    wait_until(lambda: group.ready(WORK) == n_jobs, what="the jobs in the work queue")
    reports = []
    for number in range(n_jobs):
        job_id, _, key = group.channel.basic_get(WORK, auto_ack=True)[1].headers["x-harbinger-id"].partition("/")
        reports.append({"id": job_id, "key": key, "duration_ms": 1, **({"outcome": "error"} if number < n_failing else {})})
    group.channel.basic_publish("harbinger.reports", "", json.dumps(reports))


def a_task_of_three_seconds_takes_three_seconds() -> None:
    with Group() as group:
        daemon = group.daemon(backend="sidecar")
        group.channel.basic_publish("harbinger.reports", "", json.dumps([{"key": "p/export", "duration_ms": 3000}] * 20))
        wait_for(daemon, "predictor.learned", 20)
        _expect(daemon, "keys", r"p/export +20 +3\.0 s +<4\.4 s .*")
        _expect(daemon, "status", r"p/export .* 3\.0 s +<4\.4 s .*")
        _expect(daemon, "why p/export", r"durations   20, mean 3000 ms, median <4\.4 s, p99 <4\.4 s")
        with Page(daemon) as page:
            equal(page.wait_row("#kinds", "p/export", "Mean duration", "p99 duration"), ["3 s", "< 4.4 s"])


def idle_slots_do_not_run() -> None:
    status = json.dumps({"name": "w", "queues": [{"queue": JOBS, "slots": 4, "busy": 1, "running": []}]})
    properties = pika.BasicProperties(headers={"x-harbinger-worker": status}, expiration="5000")
    with Group() as group:
        daemon = group.daemon(backend="sidecar")
        group.channel.basic_consume(WORK, lambda *_: None)

        def is_told(text: str) -> bool:
            group.channel.basic_publish("harbinger.reports", "", "[]", properties)
            return "1 of 4 busy, 1 wanted" in text
        wait_until(lambda: is_told(_cli(daemon, "jobs")), what=lambda: _cli(daemon, "jobs"))
        with Page(daemon) as page:
            wait_until(lambda: is_told(page.text("#tiles")), what=lambda: page.text("#tiles"))


def failures_have_a_rate_and_a_time_and_many_are_a_warning() -> None:
    ago = r"[\d.]+ (ms|s|min) ago"
    with harness.idle_workers(), Group() as group:
        daemon = group.daemon(backend="sidecar")
        with Page(daemon) as page:
            page.wait_text("#queues", JOBS)
            assert "Failures" not in page.text("#queues")
            _run(group, "mail", 50, 2)
            failures, last = page.wait_row("#queues", JOBS, "Failures", "Last failure")
            assert failures == "2" and re.fullmatch(ago, last), (failures, last)
            _run(group, "charge", 97, 28)
            page.wait_text("#warnings", "the kind p/charge keeps failing")
            assert "p/mail" not in page.text("#warnings")
            failures, share, last = page.wait_row("#kinds", "p/charge", "Failures", "Failed jobs", "Last failure")
            assert (failures, share) == ("28", "29 %") and re.fullmatch(ago, last), (failures, share, last)
            page.check_looks("failures")
        sentence = f"28 of 97 jobs failed \\(29 %\\), last {ago}"
        _expect(daemon, "keys", f"p/charge .*\n  {sentence}")
        _expect(daemon, "why p/charge", f"failures    {sentence}")
        _expect(daemon, "status", f"failures    p/charge: {sentence}\nfailures    p/mail: 2 of 50 .*")
        _expect(daemon, "jobs", "kind, since the start +failures +failed jobs +last failure\n"
                                f"p/charge +28 +29 % +{ago}\np/mail +2 +4 % .*")


def the_first_screen_of_top_has_rates() -> None:
    with harness.idle_workers(), Group() as group:
        daemon = group.daemon(backend="sidecar")

        def first_rate() -> float:
            """Jobs arrive until the screen is there. It has no rate only if RabbitMQ pauses for the whole measurement."""
            screen = group.folder / "screen"
            with screen.open("w") as out, subprocess.Popen(_words(daemon, "top", "--interval", "3600"), stdout=out) as top:
                try:
                    def find_rate() -> re.Match[str] | None:
                        group.publish(1, "mail")
                        return re.search(r"^jobs/s +in (\S+),", screen.read_text(), re.M)
                    return float(wait_until(find_rate, what="a screen")[1].replace("-", "0"))
                finally:
                    top.terminate()
        wait_until(first_rate, what="a rate above 0")


def a_second_without_a_job_is_no_rate_of_zero() -> None:
    """Tasks of a few seconds leave such gaps although all workers are busy. The screens say how long they have measured."""
    with harness.idle_workers(), Group() as group:
        daemon = group.daemon(backend="sidecar")
        with subprocess.Popen(_words(daemon, "top"), stdout=subprocess.PIPE, text=True) as top:
            assert top.stdout is not None
            try:
                for line in (line for line in top.stdout if line.startswith("jobs/s")):
                    found = re.fullmatch(r"jobs/s +in (\S+), forwarded \1, learned \1, over the last (\d+) s\n", line)
                    assert found, line
                    equal(found[1], "-" if int(found[2]) < 5 else "0.0", line)
                    if found[1] == "0.0":
                        return
            finally:
                top.terminate()
        raise AssertionError("top has ended")


def a_sidecar_holds_nothing_and_shows_parked_jobs_only_if_there_are_some() -> None:
    with Group() as group:
        daemon = group.daemon(backend="sidecar")
        assert "held" not in _cli(daemon, "status")
        with Page(daemon) as page:
            page.wait_text("#kinds", "No job has arrived yet")
            assert not re.search("parked|held", page.text("main"), re.I), page.text("main")
            group.channel.queue_declare(harness.PARKED, durable=True)
            group.channel.basic_publish("", harness.PARKED, "left by an earlier daemon")
            page.wait_text("#parked-depth", "holds 1 job.")


harness.main(globals())
