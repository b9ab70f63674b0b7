"""Parses and checks the settings. Pure."""
from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Literal, NamedTuple

MAX_NAME_BYTES = 255
MAX_PREFETCH = 65535


class Settings(NamedTuple):
    work_queues: Mapping[str, str]  # by the name of the intake
    prefetch: int | Literal["auto"]  # 0 means no limit
    reports: str
    is_only_short: bool


class _Setting:
    """An argument of instrument(), or else its variable."""

    def __init__(self, environment: Mapping[str, str], name: str, argument: object) -> None:
        variable = f"HARBINGER_WORKER_{name.upper()}"
        value = environment.get(variable) if argument is None else argument
        self.value = (value.strip() or None) if isinstance(value, str) else value
        self._source = variable if argument is None else f"The argument '{name}', which overrides {variable},"

    def error(self, advice: str) -> ValueError:
        return ValueError(f"{self._source} is {self.value!r}: {advice}")

    def check_name(self, name: str) -> None:
        try:
            size = len(name.encode())
        except UnicodeError:
            raise self.error("write the names in UTF-8") from None
        if size > MAX_NAME_BYTES:
            raise self.error(f"{name!r} has {size} bytes; use a name of at most {MAX_NAME_BYTES}")


def parse(environment: Mapping[str, str], queues: object = None, prefetch: object = None, reports: object = None,
          only: object = None) -> Settings:
    """Raises ValueError with the variable, its value and the fix."""
    return Settings(_work_queues(_Setting(environment, "queues", queues)),
                    _prefetch(_Setting(environment, "prefetch", prefetch)),
                    _reports(_Setting(environment, "reports", reports)),
                    parse_only(environment, only))


def parse_only(environment: Mapping[str, str], only: object = None) -> bool:
    """Returns whether this is a short worker."""
    setting = _Setting(environment, "only", only)
    if setting.value not in (None, "short"):
        raise setting.error("use short, or leave it unset")
    return setting.value is not None


def _entries(setting: _Setting) -> list[str]:
    if setting.value is None:
        return []
    given = setting.value.split(",") if isinstance(setting.value, str) else setting.value
    # Iterating over a mapping would silently drop its work queues.
    if isinstance(given, Iterable) and not isinstance(given, Mapping):
        entries = list(given)
        if all(isinstance(entry, str) for entry in entries):
            return [entry for entry in entries if entry.strip()]
    raise setting.error("use a list of strings, each QUEUE or QUEUE=WORK")


def _work_queues(setting: _Setting) -> dict[str, str]:
    work_queues: dict[str, str] = {}
    intakes: dict[str, str] = {}
    for entry in _entries(setting):
        queue, equals, work = (part.strip() for part in entry.partition("="))
        if not equals:
            work = f"harbinger.work.{queue}"
        if not queue or not work:
            raise setting.error(f"a name is missing in {entry!r}; write QUEUE or QUEUE=WORK")
        setting.check_name(queue)
        setting.check_name(work)
        if work_queues.setdefault(queue, work) != work:
            raise setting.error(f"{queue!r} has two work queues; list it once")
        if intakes.setdefault(work, queue) != queue:
            raise setting.error(f"{intakes[work]!r} and {queue!r} share the work queue {work!r}; give each its own")
    for work in intakes:
        if work in work_queues:
            raise setting.error(f"{work!r} is both a queue and a work queue; list only the queues that producers publish to")
    return work_queues


def _prefetch(setting: _Setting) -> int | Literal["auto"]:
    if setting.value is None:
        return 0
    if setting.value == "auto":
        return "auto"
    text = str(setting.value).lstrip("0")
    if not (text.isascii() and text.isdigit() and len(text) <= 5 and int(text) <= MAX_PREFETCH):
        raise setting.error(f"use auto or a whole number from 1 to {MAX_PREFETCH}, or leave it unset")
    return int(text)


def _reports(setting: _Setting) -> str:
    if setting.value is None:
        return "harbinger.reports"
    if not isinstance(setting.value, str):
        raise setting.error("use the name of an exchange")
    setting.check_name(setting.value)
    return setting.value
