"""The tables and the targets of `scripts/bench apps`. A row is made of one result for each seed. The module is pure."""
import statistics
from typing import Any, Optional

from bench_apps_shapes import BACKLOGS, SHAPES

MOST_LATENCY, HALF, MOST_ERROR = 0.0, -50.0, 15.0
MOST_LONGEST_WAIT = 1.25
SHAPES_HEADER = f"""\
{'':<42}{'tasks':^26}{'workflows':^26}{'through-':>9}{'gain says':^20}
{'shape':<42}{'plain, s':>9}{'change':>17}{'plain, s':>9}{'change':>17}{'put':>9}{'tasks':>10}{'workflows':>10}"""
BACKLOGS_HEADER = f"""\
{'':<34}{'mean latency':^43}{'share of that gain':^25}{'longest wait':^16}{'':>7}{'gain':>6}
{'backlog':<34}{'plain, s':>9}{'change':>17}{'durations known':>17}{'reached':>17}{'wanted':>8}{'ratio':>8}{'wanted':>8}\
{'passes':>7}{'says':>6}"""


def mean_of(results: list[dict[str, Any]], figure: str) -> Optional[float]:
    values = [result[figure] for result in results]
    return None if None in values else round(float(statistics.fmean(values)), 3)


def shape_targets(shape: str, results: list[dict[str, Any]]) -> list[dict[str, Any]]:
    most, least = HALF if SHAPES[shape].must_halve else MOST_LATENCY, SHAPES[shape].least_throughput
    tasks, throughput = mean_of(results, "tasks"), mean_of(results, "throughput")
    error = max((abs(each[f"gain_{what}"] - each[what]) for each in results for what in ("tasks", "workflows")
                 if None not in (each[f"gain_{what}"], each[what])), default=0.0)
    assert tasks is not None and throughput is not None
    return [{"what": f"{shape}, {what}", "value": value, "wanted": wanted, "met": met} for what, value, wanted, met in (
        ("change of the tasks' mean latency, %", tasks, f"<= {most}", tasks <= most),
        ("throughput", throughput, f">= {least}", throughput >= least),
        ("largest error of gain, points", round(error, 1), f"<= {MOST_ERROR}", error <= MOST_ERROR))]


def shape_row(shape: str, results: list[dict[str, Any]]) -> str:
    def measured(figure: str, mean: str) -> str:
        changes = [result[figure] for result in results]
        if None in changes:
            return " " * 26
        plain = statistics.fmean(result["plain"][mean] for result in results)
        return f"{plain:>9.1f}{f'{statistics.fmean(changes):+.0f} ({min(changes):+.0f}..{max(changes):+.0f})':>17}"

    def said(figure: str) -> str:
        change = mean_of(results, f"gain_{figure}")
        return f"{'' if change is None else f'{change:+.0f}':>10}"
    return (f"{SHAPES[shape].title:<42}{measured('tasks', 'task_s')}{measured('workflows', 'workflow_s')}"
            f"{mean_of(results, 'throughput'):>9.3f}{said('tasks')}{said('workflows')}")


def share_reached(results: list[dict[str, Any]]) -> Optional[float]:
    """In per cent of the gain with known durations, or None if that arm has gained nothing."""
    tasks, known = mean_of(results, "tasks"), mean_of(results, "tasks_known")
    assert tasks is not None and known is not None
    return round(100 * tasks / known, 1) if known < 0 else None


def backlog_targets(name: str, results: list[dict[str, Any]]) -> list[dict[str, Any]]:
    share, least = share_reached(results), round(100 * BACKLOGS[name].least_share)
    longest = max(result["longest_wait"] for result in results)
    return [{"what": f"{name}, {what}", "value": value, "wanted": wanted, "met": met} for what, value, wanted, met in (
        ("share of the gain with known durations, %", share, f">= {least}", share is not None and share >= least),
        ("longest wait against plain RabbitMQ's", longest, f"<= {MOST_LONGEST_WAIT}", longest <= MOST_LONGEST_WAIT))]


def backlog_row(name: str, results: list[dict[str, Any]]) -> str:
    def change(figure: str) -> str:
        changes = [result[figure] for result in results]
        return f"{statistics.fmean(changes):+.0f} ({min(changes):+.0f}..{max(changes):+.0f})"

    share, longest = backlog_targets(name, results)
    shares = [each for result in results if (each := share_reached([result])) is not None]
    reached = "" if share["value"] is None else f"{share['value']:.0f} ({min(shares):.0f}..{max(shares):.0f})"
    plain, said = statistics.fmean(result["plain"]["task_s"] for result in results), mean_of(results, "gain_tasks")
    return (f"{BACKLOGS[name].title:<34}{plain:>9.1f}{change('tasks'):>17}{change('tasks_known'):>17}{reached:>17}"
            f"{share['wanted']:>8}{longest['value']:>8.2f}{longest['wanted']:>8}{mean_of(results, 'passes'):>7.1f}"
            f"{'' if said is None else f'{said:+.0f}':>6}")


def targets(results: dict[str, list[dict[str, Any]]]) -> list[dict[str, Any]]:
    return [target for name, seeds in results.items()
            for target in (backlog_targets if name in BACKLOGS else shape_targets)(name, seeds)]


def tables(results: dict[str, list[dict[str, Any]]]) -> list[str]:
    lines = []
    if rows := [shape_row(name, seeds) for name, seeds in results.items() if name in SHAPES]:
        lines += ["", SHAPES_HEADER, *rows]
    if rows := [backlog_row(name, seeds) for name, seeds in results.items() if name in BACKLOGS]:
        lines += ["", BACKLOGS_HEADER, *rows, "", "The longest wait is a ratio to plain RabbitMQ's, in the worst seed."]
    return [*lines, "", "Changes are in per cent, as the mean of the seeds and their range.",
            "`gain` is left out where it says not to rely on it."]
