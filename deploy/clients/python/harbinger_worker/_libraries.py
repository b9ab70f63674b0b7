"""Holds the process's settings, and wraps each library when the application imports it.

Until then, even `threading`, `socket` and `logging` stay unimported, because gevent must patch them first.
"""
from __future__ import annotations

import functools
import importlib
import os
import sys

from ._imports import when_imported
from ._settings import Settings, parse, parse_only

_settings = parse({})
_is_configured = False
_mistake: str | None = None  # in the variables that start() has read
_wrapped: set[str] = set()
_given_to_celery: list[str] = []


def start() -> None:
    """The .pth or .start file calls this in every Python process that has the variable, including pip and the producers.

    So a wrong setting stops only a process that goes on to consume, and has not replaced it by calling instrument().
    """
    global _mistake
    if _is_configured:  # site.addsitedir() can run the file again at any time
        return
    try:
        configure(parse(os.environ))
    except ValueError as error:
        _mistake = str(error)
        _await_imports()


def configure(settings: Settings) -> None:
    global _settings, _is_configured, _mistake
    _settings, _is_configured, _mistake = settings, True, None
    if settings.work_queues or _given_to_celery:
        _await_imports()


def stop_at_mistake() -> None:
    """An exception would end only a thread or a task, or be swallowed by the worker's reconnect loop."""
    if _mistake:
        try:
            print("harbinger-worker:", _mistake, file=sys.stderr, flush=True)
            sys.stdout.flush()
        finally:
            os._exit(2)


def is_only_short() -> bool:
    """For a Celery worker that is starting. Its application may have named the queues itself, so that nothing is configured."""
    global _mistake
    try:
        return _settings.is_only_short if _is_configured else parse_only(os.environ)
    except ValueError as error:
        _mistake = str(error)
        stop_at_mistake()
        raise


def _await_imports() -> None:
    for library in "pika", "aiormq":
        when_imported(library, functools.partial(_wrap, library))
    # Not celery.worker, which harbinger_celery imports itself. The command line also covers `celery purge`.
    when_imported("celery.apps.worker", _wrap_celery_worker)
    when_imported("celery.bin.celery", _wrap_celery)


def _wrap(library: str) -> None:
    if library in _wrapped or not (_settings.work_queues or _mistake):
        return
    _wrapped.add(library)
    try:
        importlib.import_module(f"._{library}", __package__).install(lambda: _settings)
    except Exception as error:
        _give_up(library, error)


def _wrap_celery_worker() -> None:
    stop_at_mistake()
    _wrap_celery()


def _wrap_celery() -> None:
    if not _settings.work_queues and "harbinger_celery" not in sys.modules:
        return
    try:
        module = importlib.import_module("harbinger_celery")
        for queue in _given_to_celery:  # instrument() has replaced the variable since
            module._everywhere.pop(queue, None)
        _given_to_celery[:] = _settings.work_queues
        module.use_work_queues_everywhere(dict(_settings.work_queues))
    except Exception as error:
        _give_up("celery", error)


def _give_up(library: str, error: Exception) -> None:
    from ._log import warn_once
    stop_at_mistake()
    queues = ", ".join(map(repr, _settings.work_queues))
    warn_once("library", library, f"this version of {library} is not recognised ({error}), so it is left alone "
                                  f"and the jobs of {queues} are not ordered.")
