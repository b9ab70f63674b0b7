"""Gives each figure one of four grades. The module is pure.

    right     A count is within 10 % of the truth, a time within a factor of 1.5, and a row of `gain` within 15 points.
    bounded   It is marked as a bound, with a reason, and the truth is on that side of it, with the same tolerance.
    absent    There is a reason instead, and an event has happened. `gain` may also decline if callers wait or jobs have
              expired, because the two orders then do not serve the same jobs.
    wrong     Anything else.
"""
import collections
import math
import typing

from . import said
from .latencies import Latencies, points, range_of
from .record import Answer, Record
from .said import Comparison, Figure
from .truth import Range, Truths

COUNT_SHARE, TIME_FACTOR, GAIN_POINTS = 0.1, 1.5, 15
WORDS = ("right", "bounded", "absent", "wrong")
_TIMES = ("oldest", "work", "done_in", "latency")


class Grade(typing.NamedTuple):
    word: str
    figure: Figure
    truth: Range
    answer: Answer

    def __str__(self) -> str:
        figure = self.figure
        value = "absent" if figure.value is None else f"{figure.mark.replace('_', ' ')} {figure.value:.1f}".lstrip()
        return (f"{self.answer.label}, {self.answer.source}: {figure.name} of {figure.queue} {figure.kind}".rstrip()
                + f" is {value}{f' ({figure.reason})' if figure.reason else ''}, and the truth is {self.truth}")


def _tolerated(what: str, truth: Range) -> Range:
    if what == "change":
        return Range(truth.low - GAIN_POINTS, truth.high + GAIN_POINTS)
    if what in _TIMES:
        return Range(truth.low / TIME_FACTOR, truth.high * TIME_FACTOR)
    return Range(truth.low * (1 - COUNT_SHARE), truth.high * (1 + COUNT_SHARE))


def word_for(figure: Figure, truth: Range, is_steady: bool) -> str:
    if figure.mark and not figure.reason:
        return "wrong"
    if figure.value is None:
        if figure.mark:
            return "wrong" if is_steady else "absent"
        return "right" if figure.what in _TIMES and truth.low == 0 else "wrong"
    low, high = _tolerated(figure.what, truth)
    holds = {"": low <= figure.value <= high, "at_least": figure.value <= high, "at_most": low <= figure.value}
    return "wrong" if not holds.get(figure.mark) else "bounded" if figure.mark else "right"


def _of_backlog(record: Record, answer: Answer) -> typing.Iterator[Grade]:
    """Left out are a forecast whose truth is unknown, and the many zeros that are right because there are no such jobs."""
    truths, is_steady = Truths(record, answer), not record.events_before(answer.answered_at)
    figures = (said.of_jobs(answer.text, sorted({entry.job.kind for entry in record.own})) if answer.source == "jobs"
               else said.of_metrics(answer.text, record.scenario.worker.intakes))
    for figure in figures:
        truth = truths.of(figure.what, figure.queue, figure.kind)
        is_trivial = (figure.kind or figure.what == "expired") and not figure.value and not figure.mark and truth.low == 0
        if not is_trivial and (figure.value is None or truth.high < math.inf):
            yield Grade(word_for(figure, truth, is_steady), figure, truth, answer)


def _claims(row: said.Row, comparison: Comparison) -> list[tuple[float, str, str]]:
    """The row's change with its mark and reason. A range is two bounds."""
    if comparison.is_upper_bound:
        return [(row.luck[0] if row.luck else points(row), "at_least", comparison.verdict)]
    if row.luck:
        return [(row.luck[0], "at_least", "random turns"), (row.luck[1], "at_most", "random turns")]
    return [(points(row), "", "")]


def _figures_of(comparison: Comparison, latencies: Latencies, is_forecast: bool) -> typing.Iterator[tuple[Figure, Range]]:
    queues = "+".join(comparison.queues)
    for name, count, truth in (("failed", comparison.n_failed, latencies.n_failed()),
                               ("expired", comparison.n_expired, latencies.n_expired())):
        if count or (truth.high and comparison.n_jobs):
            is_bound = name == "expired" and comparison.may_have_more_expired
            yield Figure(name, name, queues, "", count, *(("at_least", "more may expire unseen") if is_bound else ())), truth
    if comparison.rows:
        yield Figure("jobs", "jobs", queues, "", comparison.n_jobs), latencies.n_jobs()
    else:
        yield Figure("change", "change", queues, "", None, "unknown", comparison.verdict), Range(-math.inf, math.inf)
    for row in comparison.rows:
        if means := latencies.means(row):
            part = "slow." if row.is_slow_part else "kinds." if row.kind else ""
            place = row.queue or queues, row.kind
            for claim in _claims(row, comparison):
                yield Figure("change", f"{part}change", *place, *claim), range_of(map(points, means))
            measured = "fifo_s" if is_forecast else "ordered_s"
            yield (Figure("latency", f"{part}measured", *place, getattr(row, measured)),
                   range_of(getattr(one, measured) for one in means))


def _of_gain(record: Record, answer: Answer) -> typing.Iterator[Grade]:
    """Until the mode changes, both runs have the same order, so there is no control."""
    scenario, events = record.scenario, record.events_before(answer.answered_at)
    if scenario.mode in scenario.events and scenario.mode not in (event.name for event in events):
        return
    has_expired = any(not entry.has_run and entry.expires_at < answer.answered_at for entry in record.own + record.control)
    is_steady = not events and not has_expired and scenario.producers != "waiting"
    for comparison in said.of_gain(answer.text):
        for figure, truth in _figures_of(comparison, Latencies(record, answer, comparison), scenario.modes[1] == "shadow"):
            yield Grade(word_for(figure, truth, is_steady), figure, truth, answer)


def grade_all(record: Record) -> list[Grade]:
    return [grade for answer in record.answers
            for grade in (_of_gain if answer.source == "gain" else _of_backlog)(record, answer)]


def shares(grades: list[Grade]) -> typing.Iterator[str]:
    """A line for each source, and one for all."""
    for source in "jobs", "metrics", "gain", "all":
        counts = collections.Counter(grade.word for grade in grades if source in ("all", grade.answer.source))
        if counts:
            parts = ", ".join(f"{100 * counts[word] / counts.total():.1f} % {word}" for word in WORDS)
            yield f"{source}: {counts.total()} figures, {parts}"
