"""Runs Python processes with the package, for test_start.py and test_start_frameworks.py."""
import os
import re
import subprocess
import sys

import packaged
from harness import equal
from packaged import PACKAGE


def run(*command, queues="jobs", path="", **more):
    done = subprocess.run(command, capture_output=True, text=True, timeout=60,
                          env={**os.environ, "HARBINGER_WORKER_QUEUES": queues, "PYTHONPATH": str(path), **more})
    return done.returncode, done.stdout.strip(), done.stderr.strip()


def run_installed(source, **options):
    with packaged.installed() as (base, _):
        return run(sys.executable, "-c", source, PYTHONUSERBASE=base, **options)


def _consume_unlisted(steps, first_line=""):
    source = f"""{first_line}
import functools, os, time
from harbinger_worker import _log, _settings, _unlisted
consume = functools.partial(_unlisted.note_consumer, settings=lambda: _settings.parse(os.environ))
def judge(): _unlisted._processes[os.getpid()]._judge()
def await_warning():
    while not _log._warned: time.sleep(0.01)
    judge()
    for thread in __import__("threading").enumerate():
        if thread.name.endswith("timer"): thread.join()
_unlisted.PATIENCE_SECONDS = 600
{steps}"""
    code, _, said = run(sys.executable, "-c", source, path=PACKAGE)
    equal(code, 0, said)
    return [re.fullmatch("harbinger-worker: this process consumes (.*), but HARBINGER_WORKER_QUEUES .* 'jobs', .*", line)[1]
            for line in said.splitlines()]


def check_unlisted(first_line=""):
    for steps, warnings in [("consume('a')", []),  # the timer does not delay the exit
                            ("consume('a'); consume('jobs'); judge()", []),
                            ("consume('a'); consume('b'); consume('a'); judge(); judge()", ["'a', 'b'"]),
                            ("consume('jobs'); _unlisted.PATIENCE_SECONDS = 0.01\n"
                             "if os.fork(): os.wait()\nelse: consume('c'); await_warning()", ["'c'"])]:
        equal(_consume_unlisted(steps, first_line), warnings, steps)
