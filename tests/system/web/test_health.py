"""A queue's state and health in /status, the metrics, the commands and the page. The times are tested in unit/core."""
import json
import pathlib
import re
import subprocess
from typing import Any

import pika
from browser import Page
from secured import harness, url_of

from group import JOBS, Group, value, wait_for
from proxy import Proxy
from scripted import Worker
from workers import free_address

equal, wait_until = harness.equal, harness.wait_until

STEP_S = 2  # a step that meets an open question must not exhaust the daemon's 5 s of patience with RabbitMQ
SHADOW = {"mode": "shadow"}
ODD_ID = b"<b>7\x1b[2J\xff" + b"x" * 100

# The daemon's answer gets a verdict that would take a quarter of an hour to come about.
WITH_PROBLEM = """
const [state] = arguments, real = window.realFetch ||= window.fetch.bind(window);
window.fetch = async (url, options) => {
  const answer = await real(url, options);
  if (!String(url).includes("overview")) return answer;
  const overview = await answer.json();
  Object.assign(overview.queues[0], {backlog: 12345, oldest_ms: 130000}).summary.state = state;
  return Response.json(overview);
};
dispatchEvent(new Event("hashchange"));
"""


class Scene(Group):  # type: ignore[misc]
    """A daemon whose clock can be put forward."""

    def clock(self) -> dict[str, str]:
        """Returns the daemon's environment."""
        harness.need("faketime")
        library, = pathlib.Path("/usr/lib").glob("*/faketime/libfaketime.so.1")
        self.skipped_s = 0
        (self.folder / "clock").write_text("+0", encoding="ascii")
        return {**harness.preload(library), "FAKETIME_TIMESTAMP_FILE": str(self.folder / "clock"), "FAKETIME_NO_CACHE": "1"}

    def start(self, settings: dict[str, Any], backend: str = "proxy", uri: str | None = None) -> Any:
        self.harbinger = self.daemon({"amqp.heartbeat": "1h", **settings}, backend, uri=uri, env=self.clock())
        return self.harbinger

    def start_with_glob(self, glob: str) -> Any:
        config = self.folder / "harbinger.yaml"
        config.write_text(f"queues: [{{match: '{glob}'}}]", encoding="ascii")
        settings = {"backend": "proxy", "proxy.listen": free_address(), "amqp.heartbeat": "1h"}
        self.harbinger = self.enter_context(harness.Daemon(settings, uri=self.vhost.uri(), env=self.clock(), config=config))
        return self.harbinger

    def skip(self, seconds: int) -> None:
        self.skipped_s += seconds
        (self.folder / "next").write_text(f"+{self.skipped_s}", encoding="ascii")
        (self.folder / "next").replace(self.folder / "clock")

    def skip_a_little(self, seconds: int = STEP_S) -> None:
        """After each step the daemon counts the jobs again, and the next one must not make RabbitMQ's answer seem late."""
        self.skip(seconds)
        wait_until(lambda: self.harbinger.http("/scale")[0] == 200, what="a count of the jobs")
        self.ready()  # a round trip to the same queue

    def wait_problem(self, problem: str, is_there: bool = True) -> None:
        def is_seen() -> bool:
            self.skip_a_little()
            return bool(value(self.harbinger, f"health.{problem}") == is_there)
        wait_until(is_seen, what=lambda: f"{problem} = {is_there}: {self.harbinger.status()['problems']}")
        equal(self.harbinger.metrics()[f'harbinger_health_problem{{problem="{problem}"}}'], int(is_there), "the metric")

    def cli(self, *command: str) -> str:
        words = [harness.BUILD / "src/cli/harbinger", *command, "--http", url_of(self.harbinger)]
        return subprocess.run(words, capture_output=True, text=True, check=True).stdout

    def wait_state(self, page: Page, state: str, colour: str) -> str:
        """The lists and the details of `status` and of the page must agree. Returns the text of `status`."""
        wait_for(self.harbinger, "summary.state", state)
        page.refresh()
        for place in "#queues", "#state":
            page.wait_text(f"{place} .pill.{colour}", state)
        equal(page.text("#health .good, #queues .good.pill"), "", "what is green")
        said = self.cli("status")
        equal(re.findall(rf"^{JOBS} +\S+ +([a-z ]+?)  ", said, re.M) + re.findall(r"^state +([a-z ]+)\.", said, re.M),
              [state] * 2, said)
        return said

    def failures(self) -> dict[str, tuple[int | None, int | None]]:
        return {row["name"]: (row["failures"], row["retries"]) for row in json.loads(self.harbinger.http("/keys")[1])["keys"]}


def the_state_follows_the_workers_before_any_alert() -> None:
    for backend in "sidecar", "proxy":
        with Scene() as scene, Page(scene.start({}, backend)) as page:
            said = scene.wait_state(page, "no workers", "muted")
            assert not re.search("learning|not ordering", said + page.text("main")), said
            worker = Worker(harness.connect(scene.vhost.uri()).channel(), [harness.WORK]) if backend == "sidecar" \
                else scene.worker(scene.harbinger)
            wait_for(scene.harbinger, "summary.state", "learning" if backend == "sidecar" else "ordering")
            scene.publish(20)
            worker.take()
            worker.close()
            scene.skip_a_little()
            said = scene.wait_state(page, "no workers", "warn")
            equal(page.text("#health .warn"), "1 queue: no workers")
            if backend == "sidecar":
                assert "\nfix         start workers" in said and "Fix: start workers" in page.text("#state"), said
                page.check_looks("workers-stopped")


def a_restore_without_room_is_not_said_to_move_jobs() -> None:
    with Scene({"x-max-length": 2, "x-overflow": "reject-publish"}) as scene:
        scene.vhost.declare(harness.WORK, {"x-max-priority": 2})
        scene.publish(20, queue=harness.WORK)
        with Worker(harness.connect(scene.vhost.uri()).channel(), [JOBS]):
            daemon = scene.start({}, "sidecar")
            wait_until(lambda: scene.skip_a_little() or scene.ready() > 0, what="a restored job that waits")
        with Page(daemon) as page:
            wait_for(daemon, "summary.text", lambda text: "stay there until workers" in text)
            assert "moving" not in scene.wait_state(page, "no workers", "warn") + page.text("#state")
            assert value(daemon, "work.restoring") and scene.ready(harness.WORK) > 15


def a_silent_rabbitmq_has_no_backlog_of_zero() -> None:
    with Proxy(harness.amqp_port()) as link, Scene() as scene:
        scene.publish(96)
        with Page(scene.start({}, "sidecar", scene.vhost.uri(port=link.port))) as page:
            backlog, oldest = page.wait_row("#queues", JOBS, "Backlog", "Oldest")
            assert backlog == "96" and oldest.startswith("≥"), (backlog, oldest)
            page.wait_text("#queues + .note", "Oldest: ")
            link("hold all both")
            wait_until(lambda: scene.skip(1) or value(scene.harbinger, "backlog") is None, what="an unknown backlog")
            said = scene.wait_state(page, "no answer", "bad")
            assert "\nbacklog     not known: " in said and re.search(r"no answer +\S+ +- +-$", said, re.M), said
            equal([page.column("#queues", column) for column in (3, 4, 5)], [["–"]] * 3, "backlog, oldest and workers")
            assert "Backlog, Oldest: " in page.text("#queues + .note") and "Not known: " in page.text("#waiting")
            assert not re.search(r"96|No job (waits|runs)", page.text("#tiles") + page.text(".pair.even")), page.text("#detail")
            page.check_looks("no-answer")
            link("resume all both")
            page.wait_column("#queues", ["96"], 3)


def jobs_without_a_worker_are_an_outage_until_one_comes() -> None:
    for backend, settings in ("proxy", SHADOW), ("sidecar", {}), ("proxy", {}):
        with Scene() as scene:
            daemon = scene.start(settings, backend)
            equal(value(daemon, "health.problems"), 0)
            assert not value(daemon, "health.hung")
            equal(daemon.metrics()["harbinger_overdue_jobs"], 0)
            scene.publish(200)
            scene.wait_problem("no_workers")
            assert "problem     jobs wait, and there is no worker" in scene.cli("status")
            assert "problem: no_workers" in scene.cli("jobs")
            if backend == "sidecar":
                _see_one_warning(scene)
                scene.channel.basic_qos(prefetch_count=1)
                scene.channel.basic_consume(harness.WORK, lambda *_: None)
            elif settings:
                scene.worker(daemon)
            else:
                _see_the_outage_on_the_page(daemon)
                scene.worker(daemon)
            scene.wait_problem("no_workers", False)


def _see_one_warning(scene: Scene) -> None:
    """The problems and the check are renewed once a minute. The check also finds jobs in the work queue, which workers left."""
    def is_renewed() -> bool:
        scene.publish(1, queue=harness.WORK)
        scene.skip_a_little()
        return scene.skipped_s > 70 and "has jobs and no consumer" in scene.harbinger.log()
    wait_until(is_renewed, what="the check's finding")
    scene.wait_problem("no_workers")
    overview = json.loads(scene.harbinger.http("/overview")[1])
    whats = [warning["what"] for warning in overview["warnings"] if "the same key" not in warning["what"]]
    equal(whats, ["jobs wait, and there is no worker"])
    equal(overview["queues"][0]["warnings"], len(overview["warnings"]))


def _see_the_outage_on_the_page(daemon: Any) -> None:
    with Page(daemon) as page:
        page.wait_text("#warnings", "there is no worker")
        equal((page.text("#health"), page.text("#pause")), ("1 queue: no workers", "Stop refreshing"))
        page.check_looks("no_workers")
        page.resize(375)
        equal(page.text("#queues thead").split(), ["Queue", "State", "Backlog", "Oldest", "Workers"], "on a phone")
        assert page.column("#queues", 4) != ["–"], "the oldest job's age"
        pills = {"failing": "jobs fail", "growing": "growing", "unordered": "unordered", "hung": "job hangs",
                 "node_down": "node down", "no_workers": "no workers"}
        equal({"problems", *pills}, set(value(daemon, "health")))
        for pill in *pills.values(), "not ordering":
            page.run(WITH_PROBLEM, pill)
            page.wait_column("#queues", [pill], 2)
            equal(page.text("#health .bad"), f"1 queue: {pill}")
            assert page.run("const e = document.querySelector('#queues'); return e.scrollWidth <= e.clientWidth"), pill


def a_worker_that_only_sends_its_status_does_not_hide_an_outage() -> None:
    status = json.dumps({"name": "stuck", "queues": [{"queue": JOBS, "slots": 1, "busy": 1}]})
    properties = pika.BasicProperties(headers={"x-harbinger-worker": status}, expiration="60000")
    with Scene() as scene:
        daemon = scene.start({}, "sidecar")
        scene.publish(20)

        def is_listed_in_an_outage() -> bool:
            scene.channel.basic_publish("harbinger.reports", "", "[]", properties)
            scene.skip_a_little()
            return bool(value(daemon, "health.no_workers") and "stuck" in scene.cli("jobs"))
        wait_until(is_listed_in_an_outage, what=lambda: scene.cli("jobs"))


def paused_jobs_need_no_worker() -> None:
    with Scene() as scene:
        daemon = scene.start({})
        worker = scene.worker(daemon)
        wait_for(daemon, "hold.state", "holding")
        scene.vhost.cli("pause", "export", settings={"backend": "proxy", **harness.listing(JOBS)})
        wait_until(lambda: daemon.metrics().get("harbinger_paused_kinds") == 1)
        scene.publish(20, "export")
        wait_until(lambda: daemon.metrics().get("harbinger_paused_jobs") == 20, what=lambda: value(daemon, "spill"))
        worker.close()
        for _ in range(90 // STEP_S):
            scene.skip_a_little()
            equal(value(daemon, "health.problems"), 0, str(value(daemon, "problems")))


def a_matched_queue_stays_while_its_jobs_lack_a_worker() -> None:
    with Scene() as scene:
        def names() -> list[str]:
            return sorted(queue["name"] for queue in daemon.status()["queues"])

        def has_one_left() -> bool:
            scene.skip_a_little(30)  # a late answer can interrupt the verdict, but not for ten minutes
            return "event=queue.removed" in daemon.log()
        daemon = scene.start_with_glob("jobs*")
        workers = [scene.worker(daemon, name) for name in (JOBS, scene.vhost.declare("jobs.empty"))]
        wait_until(lambda: [queue["ready"] for queue in daemon.status()["queues"]] == [True, True], what=names)
        for worker in workers:
            worker.close()
        scene.publish(5)
        wait_until(has_one_left, what="a queue that leaves after ten minutes")
        for _ in range(2):
            scene.skip_a_little(30)
        wait_until(lambda: names() == [JOBS], what=names)


def a_kind_that_workers_reject_is_named() -> None:
    for settings in SHADOW, {}:
        with Scene() as scene:
            daemon = scene.start(settings)
            worker = scene.worker(daemon)
            wait_for(daemon, "hold.state", "passing" if settings else "holding")
            scene.publish(3, "mail")
            for _ in range(3):
                worker.channel.basic_ack(worker.take()[1])
            scene.publish(40, "charge")
            for attempt in range(42):
                worker.channel.basic_nack(worker.take()[1], requeue=attempt < 2)
            worker.until(lambda: scene.failures().get("p/charge") == (42, 2), "42 failures, of which two were retried")
            equal(scene.failures()["p/mail"], (0, 0))
            scene.wait_problem("failing")
            assert ["p/charge", "42", "2", "100", "%"] in [line.split()[:5] for line in scene.cli("jobs").splitlines()]
            if settings:
                continue
            with Page(daemon) as page:
                page.wait_text("#warnings", "the kind p/charge keeps failing")
                assert "`" not in page.text("#warnings") + page.text("#state")
                page.sort("#kinds", "Failures")
                equal([page.column("#kinds", column) for column in (0, 2, 3)], [["p/charge", "p/mail"], ["42", "0"], ["2", "0"]])
                page.check_looks("failing")


def behind_a_work_queue_only_reports_tell_of_failures() -> None:
    with harness.idle_workers(), Scene() as scene:
        scene.start({}, "sidecar")
        scene.publish(40, "charge")
        wait_until(lambda: scene.ready(harness.WORK) == 40)
        equal(scene.failures()["p/charge"], (None, None))
        for _ in range(40):
            job_id, _, key = scene.channel.basic_get(harness.WORK, auto_ack=True)[1].headers["x-harbinger-id"].partition("/")
            report = {"id": job_id, "key": key, "duration_ms": 1, "outcome": "error"}
            scene.channel.basic_publish("harbinger.reports", "", json.dumps(report))
        wait_until(lambda: scene.failures()["p/charge"] == (40, None), what=scene.failures)
        scene.wait_problem("failing")


def a_job_that_hangs_is_listed_with_its_id() -> None:
    for settings in SHADOW, {}:
        with Scene() as scene:
            daemon = scene.start(settings)
            for _ in range(20):
                scene.channel.basic_publish("harbinger.reports", "", '{"key": "p/mail", "duration_ms": 40}')
            wait_for(daemon, "predictor.learned", 20)
            worker = scene.worker(daemon)
            wait_for(daemon, "hold.state", "passing" if settings else "holding")
            scene.channel.basic_publish("", JOBS, "0", pika.BasicProperties(type="mail", app_id="p", message_id=ODD_ID))
            tag = worker.take()[1]
            scene.wait_problem("hung")
            equal(daemon.metrics()["harbinger_overdue_jobs"], 1)
            equal(json.loads(daemon.http("/jobs")[1])["queues"][0]["running"][0]["id"], "<b>7\x1b[2J?" + "x" * 55)
            assert "  id <b>7" in scene.cli("jobs") and "\x1b" not in scene.cli("jobs")
            if not settings:
                with Page(daemon) as page:
                    page.wait_text("#warnings", "far longer than usual")
                    page.wait_text("#running", "<b>7\\u001b[2J?x")
                    page.check_looks("hung")
            worker.channel.basic_ack(tag)
            scene.wait_problem("hung", False)


harness.main(globals())
