"""A private Prometheus on loopback."""
import contextlib
import json
import pathlib
import subprocess
import tempfile
import urllib.parse
import urllib.request

import yaml

from chart import harness, workers


def job(name, addresses, labels=None, **options):
    return {"job_name": name, "static_configs": [{"targets": addresses, "labels": labels or {}}], **options}


class Prometheus(contextlib.ExitStack):
    """Scrapes these jobs and evaluates these groups of rules, once a second."""

    def __init__(self, jobs, groups=()):
        super().__init__()
        folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="harbinger-prometheus.")))
        (folder / "rules.yaml").write_text(yaml.safe_dump({"groups": list(groups)}), encoding="utf-8")
        (folder / "config.yaml").write_text(yaml.safe_dump({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "rule_files": ["rules.yaml"],
            "scrape_configs": jobs}), encoding="utf-8")
        self.address = workers.free_address()
        self.process = self.enter_context(subprocess.Popen(
            ["prometheus", f"--config.file={folder}/config.yaml", f"--storage.tsdb.path={folder}/data", "--log.level=error",
             f"--web.listen-address={self.address}"], stdin=subprocess.DEVNULL))
        self.callback(self.process.kill)

    def _get(self, path):
        """Returns None while Prometheus starts."""
        harness.equal(self.process.poll(), None, "the exit code of Prometheus")
        try:
            with urllib.request.urlopen(f"http://{self.address}/api/v1/{path}", timeout=60) as answer:
                return json.load(answer)["data"]
        except OSError:
            return None

    def query(self, expression):
        """The values of all series."""
        data = self._get("query?" + urllib.parse.urlencode({"query": expression}))
        return [float(series["value"][1]) for series in data["result"]] if data else []

    def wait_for(self, expression):
        return harness.wait_until(lambda: self.query(expression), what=expression)

    def firing(self):
        """{name: alert}"""
        data = self._get("alerts") or {"alerts": []}
        return {alert["labels"]["alertname"]: alert for alert in data["alerts"] if alert["state"] == "firing"}
