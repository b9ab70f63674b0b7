"""Connects an unchanged pika, aio-pika or Celery worker to Harbinger's sidecar. Use one of these:

    HARBINGER_WORKER_QUEUES=jobs python worker.py
    import harbinger_worker; harbinger_worker.instrument(["jobs"])

The application's consumer stays on its queue, the intake. A hidden twin consumes Harbinger's work queue on the same channel.
"""
from __future__ import annotations

import os
from collections.abc import Iterable

from . import _libraries, _settings

__all__ = ["instrument"]
__version__ = "0.8.0"


def instrument(queues: str | Iterable[str] | None = None, prefetch: int | str | None = None,
               reports: str | None = None, only: str | None = None) -> None:
    """Wraps the consumers of `queues`. Call it before the worker opens its channels; the order of imports does not matter.

    queues:   entries of the form QUEUE or QUEUE=WORK, as a list or separated by commas
    prefetch: a prefetch limit for those queues, or "auto" for one that follows the jobs
    reports:  the exchange that receives the jobs' durations
    only:     "short" for a worker that takes only short jobs whenever the daemon offers it some

    An omitted argument comes from its variable, such as HARBINGER_WORKER_QUEUES or HARBINGER_WORKER_ONLY. Another call
    replaces the settings for channels that are opened after it. Raises ValueError if a setting is wrong.
    """
    _libraries.configure(_settings.parse(os.environ, queues, prefetch, reports, only))
