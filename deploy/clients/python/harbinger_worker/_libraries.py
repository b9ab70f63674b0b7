"""Holds the process's settings, and wraps each library when the application imports it.

Until then, even `threading`, `socket` and `logging` stay unimported, because gevent must patch them first.
"""
from __future__ import annotations

import functools
import importlib
import importlib.machinery
import importlib.util
import os
import sys

from ._imports import when_imported
from ._settings import Settings, parse

_settings = parse({})
_wrapped: set[str] = set()


def configure(settings: Settings) -> None:
    global _settings
    _settings = settings
    if not settings.work_queues:
        return
    for library in "pika", "aiormq":
        when_imported(library, functools.partial(_wrap, library))
    # Not celery.worker, which harbinger_celery imports itself. The command line also covers `celery purge`.
    for module in "celery.apps.worker", "celery.bin.celery":
        when_imported(module, _wrap_celery)


def _wrap(library: str) -> None:
    if library in _wrapped:
        return
    _wrapped.add(library)
    try:
        importlib.import_module(f"._{library}", __package__).install(lambda: _settings)
    except Exception as error:
        _give_up(library, error)


def _wrap_celery() -> None:
    try:
        if not importlib.util.find_spec("harbinger_celery"):
            _load_sibling("harbinger_celery")
        importlib.import_module("harbinger_celery").use_work_queues_everywhere(dict(_settings.work_queues))
    except Exception as error:
        _give_up("celery", error)


def _load_sibling(name: str) -> None:
    """Imports another module of this wheel, for a worker that runs in another virtual environment than the command."""
    spec = importlib.machinery.PathFinder.find_spec(name, [os.path.dirname(os.path.dirname(__file__))])
    if spec and spec.loader:
        module = sys.modules[name] = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(module)


def _give_up(library: str, error: Exception) -> None:
    from ._log import warn_once
    queues = ", ".join(map(repr, _settings.work_queues))
    warn_once("library", library, f"this version of {library} is not recognised ({error}), so it is left alone "
                                  f"and the jobs of {queues} are not ordered.")
