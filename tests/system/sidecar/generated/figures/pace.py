"""Gives the jobs of one run the times that they would have had at the pace of another. The module is pure.

A run's progress is the planned work that its slots have done. A job then ends when the other run had made as much progress, so
only the order of the jobs still tells the two runs apart.
"""
import bisect

from .ledger import Attempt, Entry


def _progress(entries: list[Entry]) -> tuple[list[float], list[float]]:
    """The times at which a job began or ended, and the progress at each."""
    changes = sorted((moment, sign * entry.job.seconds / (entry.ended_at - entry.began_at)) for entry in entries if entry.has_run
                     for moment, sign in ((entry.began_at, 1), (entry.ended_at, -1)))
    times, progress, speed = [changes[0][0]], [0.0], 0.0
    for moment, change in changes:
        progress.append(progress[-1] + max(speed, 0) * (moment - times[-1]))
        times.append(moment)
        speed += change
    return times, progress


def _interpolate(xs: list[float], ys: list[float], x: float) -> float:
    after = bisect.bisect_left(xs, x)
    if after in (0, len(xs)):
        return ys[min(after, len(xs) - 1)]
    return ys[after - 1] + (ys[after] - ys[after - 1]) * (x - xs[after - 1]) / (xs[after] - xs[after - 1])


def at_pace_of(model: list[Entry], entries: list[Entry], have_callers: bool) -> list[Entry]:
    """A job is sent when the model has sent it. But a caller sends when another job ends, so that time moves like the ends."""
    (times, progress), (model_times, model_progress) = _progress(entries), _progress(model)
    sent_in_model = {entry.job.name: entry.sent_at for entry in model}

    def moved(moment: float) -> float:
        done = _interpolate(times, progress, moment) - 1e-6  # so that rounding cannot move an end behind a pause
        return _interpolate(model_progress, model_times, done)

    def paced(entry: Entry) -> Entry:
        job = entry.job
        sent_at = moved(entry.sent_at) if have_callers and not job.is_of_warm_up else sent_in_model[job.name]
        if not entry.has_run:
            return Entry(job, sent_at)
        ended_at = max(moved(entry.ended_at), sent_at + job.seconds)
        return Entry(job, sent_at, [Attempt(ended_at - job.seconds, ended_at, is_whole=True)])
    return list(map(paced, entries[:len(model)]))
