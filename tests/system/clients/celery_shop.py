"""A Celery application and its worker, with the code of deploy/examples/celery/README.md."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import harness
import packaged
from harness import equal, wait_until

LIMIT = 60
QUEUE = "celery"
WORK, PARKED, REPORTS = (f"harbinger.{role}.{QUEUE}" for role in ("work", "parked", "reports"))
PAGE = harness.ROOT / "deploy/examples/celery/README.md"
SETTINGS, HANDLER = re.findall(r"^```python\n(.*?)^```$", PAGE.read_text(encoding="utf-8"), re.M | re.S)
APPLICATION = '''
import os, time, celery, kombu
app = celery.Celery("shop", broker=os.environ["SHOP_BROKER"], backend="rpc://")

@app.task(name="sleep")
def sleep(seconds, *_):
    time.sleep(seconds)
    return seconds

@app.task(name="note", bind=True)
def note(self, name, retry_in=None):
    with open("notes", "a") as file:
        print(name, "ordered" if self.request.get("x-harbinger-id") else "plain", file=file)
    if retry_in is not None and self.request.retries == 0:
        raise self.retry(countdown=retry_in)

@app.task(name="again", bind=True, max_retries=1)
def again(self, queue=None):
    if self.request.retries == 0:
        raise self.retry(countdown=0, **({"queue": queue, "exc": OSError()} if queue else {}))
    return [self.request.retries, self.request.delivery_info["priority"]]
'''


def celery_5_6():
    """The path of a Python that has it."""
    return harness.from_conda("Celery 5.6", "conda-celery")


class Shop:
    """The application in a folder of its own, and its worker. `changes`: the lines that the page adds to it."""

    def __init__(self, changes="", python="/usr/bin/python3"):
        harness.delete_topology()
        harness.delete_queues(QUEUE, WORK, PARKED, REPORTS)
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="harbinger-shop."))
        (self.dir / "shop.py").write_text(APPLICATION + changes, encoding="ascii")
        (self.dir / "reports.py").write_text(HANDLER, encoding="ascii")
        for package in "harbinger_celery", "harbinger_worker":
            (self.dir / package).symlink_to(packaged.PACKAGE / package)
        self.python = python
        self.process = None
        self._stack = contextlib.ExitStack()

    def run(self, code):
        """What a producer prints as JSON, that does this with the tasks."""
        done = subprocess.run(
            [self.python, "-c", f"import celery, json; from shop import *; print(json.dumps({code}))"],
            cwd=self.dir, env={**os.environ, "SHOP_BROKER": harness.AMQP}, stdout=subprocess.PIPE, text=True, check=True,
            timeout=LIMIT)
        return json.loads(done.stdout)

    def work(self, uri, *arguments, until=b"ready."):
        log = self.dir / "log"
        with open(log, "wb") as out:
            self.process = subprocess.Popen(
                [self.python, "-m", "celery", "-A", "shop", "-b", uri, "worker", "-c", "1", "-l", "INFO", *arguments],
                stdin=subprocess.DEVNULL, stdout=out, stderr=out, cwd=self.dir, env={**os.environ, "SHOP_BROKER": uri})
        wait_until(lambda: until in log.read_bytes() or self.process.poll() is not None, LIMIT, "a worker that is ready")
        equal(self.process.poll(), None, "the worker's exit code")

    def notes(self):
        """A line for each run of the task `note`: its name, and whether it has passed Harbinger."""
        path = self.dir / "notes"
        return path.read_text(encoding="ascii").splitlines() if path.exists() else []

    def longest_s(self):
        """What the longest task took, as Celery says."""
        return max(map(float, re.findall(r"succeeded in ([\d.e-]+)s:", (self.dir / "log").read_text(errors="replace"))))

    def __enter__(self):
        self._stack.enter_context(harness.permitted("transient_nonexcl_queues"))  # for results over rpc://, and for Celery 5.2
        return self

    def __exit__(self, kind, *_):
        if self.process is not None:
            # Plain Celery 5.2 can hang after a SIGTERM, depending on the line that it interrupts. The pool dies with its parent.
            self.process.kill()
            self.process.wait()
            if kind is not None:
                print("# " + (self.dir / "log").read_text(encoding="utf-8")[-4000:].replace("\n", "\n# "), file=sys.stderr)
        shutil.rmtree(self.dir, ignore_errors=True)
        self._stack.close()
