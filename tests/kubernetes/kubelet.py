"""A model of how the kubelet probes and kills a container. A real kubelet needs a container runtime."""
import signal
import subprocess
import time
import urllib.request

LEAST_GRACE_S = 2  # the kubelet allows this much after SIGTERM, whatever the grace period says


def _kill_times_s(container):
    """The preStop pause and the wait after SIGTERM, when the liveness probe has failed."""
    grace = container["livenessProbe"]["terminationGracePeriodSeconds"]
    pause = min(grace, container["lifecycle"]["preStop"]["sleep"]["seconds"]) if "lifecycle" in container else 0
    return pause, max(grace - pause, LEAST_GRACE_S)


def longest_freeze_s(container):
    """The time until SIGKILL, if the daemon freezes just after a probe. Probes do not overlap."""
    probe = container["livenessProbe"]
    period, timeout = probe["periodSeconds"], probe["timeoutSeconds"]
    return period + (probe["failureThreshold"] - 1) * max(period, timeout) + timeout + sum(_kill_times_s(container))


def passes(probe, daemon, timeout=60):
    try:
        with urllib.request.urlopen(f"http://{daemon.settings['http.listen']}{probe['httpGet']['path']}", timeout=timeout):
            return True
    except OSError:
        return False


def restart_when_not_live(container, daemon):
    """Probes until the threshold of failures is reached, and then replaces the process."""
    probe, failures, give_up = container["livenessProbe"], 0, time.monotonic() + 120
    due = time.monotonic()
    while failures < probe["failureThreshold"]:
        assert time.monotonic() < give_up, "the liveness probe does not fail"
        due += probe["periodSeconds"]
        time.sleep(max(0, due - time.monotonic()))
        failures = 0 if passes(probe, daemon, probe["timeoutSeconds"]) else failures + 1
    pause, grace = _kill_times_s(container)
    time.sleep(pause)
    daemon.signal(signal.SIGTERM)
    try:
        daemon.process.wait(grace)
    except subprocess.TimeoutExpired:
        daemon.kill()
    daemon.start(wait=False)
