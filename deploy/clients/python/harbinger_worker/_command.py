"""The command harbinger-worker."""
import os
import signal
import sys

from . import __version__, _settings

USAGE = "usage: harbinger-worker COMMAND [ARGUMENT...]"
HELP = f"""{USAGE}

Runs a pika, aio-pika or Celery worker, and its child processes, with Harbinger's sidecar.

options:
  -h, --help  show this help
  --version   show the version

environment:
  HARBINGER_WORKER_QUEUES    comma-separated QUEUE or QUEUE=WORK, as `harbinger init` prints it;
                             the default work queue is harbinger.work.QUEUE
  HARBINGER_WORKER_PREFETCH  an optional prefetch limit for those queues: a number, or auto
  HARBINGER_WORKER_REPORTS   the reports exchange (default: harbinger.reports)

examples:
  HARBINGER_WORKER_QUEUES=jobs harbinger-worker python worker.py
  HARBINGER_WORKER_QUEUES=celery harbinger-worker celery -A shop worker"""


def main() -> int:
    """Replaces this process with the command, which therefore receives its signals and sets its exit status."""
    command = sys.argv[1:]
    option = command.pop(0) if command and command[0].startswith("-") else "--"
    if option in ("-h", "--help", "--version"):
        print(f"harbinger-worker {__version__}" if option == "--version" else HELP)
        return 0
    if option != "--":
        _say(f"unknown option {option!r}\n{USAGE}")
        return 2
    if not command or not command[0]:
        _say(f"the worker's command is missing\n{USAGE}")
        return 2
    try:
        settings = _settings.parse(os.environ)
    except ValueError as error:
        _say(str(error))
        return 2
    if settings.work_queues:
        boot = os.path.join(os.path.dirname(os.path.abspath(__file__)), "_boot")
        os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [boot, os.environ.get("PYTHONPATH")]))
    else:
        _say("HARBINGER_WORKER_QUEUES names no queue, so the command runs unchanged and its jobs are not ordered. "
             "Set it to the value that `harbinger init` prints.")
    return _execute(command)


def _execute(command: list[str]) -> int:
    """Returns only on failure, with the status that a shell would give."""
    for name in "SIGPIPE", "SIGXFSZ":  # Python ignores these, and the command would inherit that
        if hasattr(signal, name):
            signal.signal(getattr(signal, name), signal.SIG_DFL)
    try:
        os.execvp(command[0], command)
    except OSError as error:
        hint = f"; try: harbinger-worker python {command[0]}" if command[0].endswith(".py") else ""
        _say(f"cannot run {command[0]!r}: {error.strerror}{hint}")
        return 127 if isinstance(error, FileNotFoundError) else 126


def _say(text: str) -> None:
    print(f"harbinger-worker: {text}", file=sys.stderr, flush=True)
