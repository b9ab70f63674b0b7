"""Reads the figures out of the daemon's answers. All times become seconds. The module is pure."""
import json
import re
import typing

Json = dict[str, typing.Any]


class Figure(typing.NamedTuple):
    """`what` names its truth in truth.py, and `name` is the JSON member or the metric. Without a kind it covers the whole queue.

    `mark` is "at_least", "at_most", "unknown", or "" if the figure claims to be right. None without a mark means no job.
    """
    what: str
    name: str
    queue: str
    kind: str
    value: float | None
    mark: str = ""
    reason: str = ""


_OF_QUEUE = {"waiting_jobs": "waiting", "running_jobs": "running", "busy_slots": "busy", "slots": "slots",
             "oldest_ms": "oldest", "waiting_work_ms": "work", "done_in_ms": "done_in"}
_OF_KIND = {"waiting": "waiting", "oldest_ms": "oldest", "work_ms": "work", "done_in_ms": "done_in"}
_METRICS_OF_QUEUE = {"harbinger_backlog_jobs": "backlog", "harbinger_running_jobs": "running",
                     "harbinger_oldest_wait_seconds": "oldest", "harbinger_waiting_work_seconds": "work",
                     "harbinger_work_expired_total": "expired"}
_METRICS_OF_KIND = {"harbinger_kind_waiting_jobs": "waiting", "harbinger_kind_oldest_wait_seconds": "oldest"}


def kind_of(name: str) -> str:
    return name.rpartition("/")[2]


def _mark(inexact: Json) -> tuple[str, str]:
    return inexact.get("is", ""), inexact.get("why", "")


def _members(row: Json, members: dict[str, str], queue: str, kind: str = "") -> typing.Iterator[Figure]:
    for member, what in members.items():
        value, inexact = row[member], row["inexact"].get(member, {})
        if value is not None and member.endswith("_ms"):
            value /= 1000
        name = f"kinds.{member}" if kind else member
        yield Figure(what, name, queue, kind, value, *_mark(inexact))


def of_jobs(text: str, kinds: list[str]) -> typing.Iterator[Figure]:
    """A kind without a row has no waiting job, unless the answer has jobs of unknown kinds, lacks their number, or marks
    the table."""
    for answer in json.loads(text)["queues"]:
        queue, rows = answer["queue"], {kind_of(row["name"]): row for row in answer["kinds"]}
        yield from _members(answer, _OF_QUEUE, queue)
        for kind in kinds:
            if kind in rows:
                yield from _members(rows[kind], _OF_KIND, queue, kind)
            elif not answer["elsewhere"] and "waiting_jobs" not in answer["inexact"]:
                yield Figure("waiting", "kinds.waiting", queue, kind, 0, *_mark(answer["inexact"].get("kinds", {})))
        failed = {kind_of(row["name"]): row for row in answer["failed_kinds"]}
        for kind in kinds:
            row = failed.get(kind, {"failures": 0})
            inexact = row.get("inexact", {}).get("failures") or answer["inexact"].get("failed_kinds", {})
            if kind in failed or kind == "broken":
                yield Figure("failures", "failed_kinds.failures", queue, kind, row["failures"], *_mark(inexact))


def of_metrics(text: str, queues: list[str]) -> typing.Iterator[Figure]:
    values: dict[tuple[str, str, str], float] = {}
    marks: dict[tuple[str, str, str], tuple[str, str]] = {}
    for name, label_text, value in re.findall(r"^(\w+)\{(.*)\} (\S+)$", text, re.M):
        labels = dict(re.findall(r'(\w+)="([^"]*)"', label_text))
        place = labels.get("queue", ""), kind_of(labels.get("kind", ""))
        if name == "harbinger_inexact":
            marks[labels["metric"], *place] = labels["is"], labels["reason"]
        else:
            values[name, *place] = float(value)
    keys = {(name, queue, "") for name in _METRICS_OF_QUEUE for queue in queues}
    keys.update(key for key in (*values, *marks) if key[0] in _METRICS_OF_KIND)
    for key in sorted(keys):
        yield Figure((_METRICS_OF_QUEUE | _METRICS_OF_KIND)[key[0]], *key, values.get(key), *marks.get(key, ()))


class Row(typing.NamedTuple):
    """The mean latencies in a row of `harbinger gain`. An empty queue or kind stands for all."""
    queue: str
    kind: str
    is_slow_part: bool
    fifo_s: float
    ordered_s: float
    luck: tuple[float, float] | None = None  # the least and the most change in percent, if the row gives those instead of one


class Comparison(typing.NamedTuple):
    """What `harbinger gain` says. Without a table it has no rows, and `verdict` is the reason."""
    queues: list[str]
    n_jobs: int
    n_failed: int
    n_expired: int
    may_have_more_expired: bool
    is_upper_bound: bool  # of the cut
    age_s: float
    rows: list[Row]
    verdict: str


def _rows(answer: Json) -> typing.Iterator[Row]:
    """A split kind without a row for its slow part claims that this part fares like the rest."""
    def row(of: Json, queue: str = "", kind: str = "", is_slow_part: bool = False) -> Row:
        luck = (100 * of["luck"]["least"], 100 * of["luck"]["most"]) if of.get("luck") else None
        return Row(queue, kind, is_slow_part, of["fifo"]["mean_ms"] / 1000, of["harbinger"]["mean_ms"] / 1000, luck)

    yield row(answer)
    for kind in answer["kinds"]:
        place = kind.get("queue") or "", kind_of(kind["name"])
        yield row(kind, *place)
        if kind["field"]:
            yield row(kind["slow"] or kind, *place, is_slow_part=True)


def of_gain(text: str) -> typing.Iterator[Comparison]:
    """Queues that are compared together have the same table, which counts once."""
    answers = json.loads(text)["queues"]
    together = [answer for answer in answers if answer["compared_queues"] == len(answers)]
    for answer in together[:1] + [answer for answer in answers if answer not in together]:
        yield Comparison([one["queue"] for one in (answers if answer in together else [answer])], answer["jobs"],
                         answer["failed"], answer["expired"], answer["expired_at_least"], answer["upper_bound"],
                         (answer["age_ms"] or 0) / 1000, list(_rows(answer)) if answer["fifo"] else [], answer["verdict"])
