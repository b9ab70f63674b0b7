"""What the tests of /jobs and /scale share. Reports teach the durations, so that no figure depends on the machine."""
import json
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "replicas"), str(HERE.parent / "web")]
from group import JOBS, Group, harness, meet, wait_for  # noqa: E402, F401
from secured import address_of  # noqa: E402

equal, wait_until = harness.equal, harness.wait_until

# The mean job takes 18 s.
MILLISECONDS = {"short": 6000, "long": 30000}


def teach(group, daemon, durations=None):
    learned = daemon.status()["predictor"]["learned"]
    reports = [{"key": f"p/{kind}", "duration_ms": ms} for _ in range(20) for kind, ms in (durations or MILLISECONDS).items()]
    group.channel.basic_publish("harbinger.reports", "", json.dumps(reports))
    wait_for(daemon, "predictor.learned", learned + len(reports))


def jobs(daemon):
    return json.loads(daemon.http("/jobs")[1])["queues"][0]


def counts(daemon):
    """{kind: (waiting, running)}, and {place: waiting} for the jobs of unknown kinds."""
    now = jobs(daemon)
    return {**{kind["name"]: (kind["waiting"], kind["running"]) for kind in now["kinds"]},
            **{pile["place"]: pile["waiting"] for pile in now["elsewhere"]}}


def wait_counts(daemon, wanted):
    wait_until(lambda: counts(daemon) == wanted, what=lambda: f"{wanted}, not {jobs(daemon)}")


def wait_slots(daemon, wanted):
    """/scale and the metric must agree on it. A mean of many durations fades a little, so the figure is not exact."""
    def is_right():
        status, text = daemon.http("/scale")
        figures = json.loads(text).get("wanted_slots"), daemon.metrics().get("harbinger_wanted_slots")
        return status == 200 and all(one is not None and abs(one - wanted) <= 0.02 for one in figures)
    wait_until(is_right, what=lambda: f"{wanted} wanted slots, not {daemon.http('/scale')}: {jobs(daemon)}")


def printed(daemon, *words):
    return subprocess.run([harness.BUILD / "src/cli/harbinger", "jobs", "--http", address_of(daemon), *words],
                          text=True, capture_output=True, check=True).stdout
