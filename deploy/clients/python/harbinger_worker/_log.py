"""Warnings, and silence for the package's own connections."""
import logging
import os
import threading

THREAD_PREFIX = "harbinger-worker-"
PROBE_MARK = "_harbinger_probe"  # an attribute of a channel that probes on the application's thread

_warned: dict[tuple[int, str, str], object] = {}


def warn_once(cause: str, name: str, text: str) -> None:
    """Warns once for each process, cause, and queue or exchange."""
    claim = object()
    if _warned.setdefault((os.getpid(), cause, name), claim) is claim:  # atomic, so there is no lock for a fork to inherit
        # The logger is created late, because logging.config disables those that already exist.
        logging.getLogger("harbinger_worker").warning("harbinger-worker: %s", text)


def silence_own_threads(library: str) -> None:
    """The libraries log every refused probe, which would look like a fault of the application."""
    for name in list(logging.Logger.manager.loggerDict):
        if name.partition(".")[0] == library:
            logging.getLogger(name).addFilter(_is_from_application)


def _is_from_application(record: logging.LogRecord) -> bool:
    if any(hasattr(argument, PROBE_MARK) for argument in record.args or ()):
        return False
    return not threading.current_thread().name.startswith(THREAD_PREFIX)
