"""Plays generated scenarios on plain RabbitMQ and with the sidecar, and compares the two.

The set `rules` varies the queue's rules, and compares each job's fate and properties. The set `workers` varies the workers, and
counts what they hold and start. The set `figures` compares what Harbinger says with a ledger that the jobs write.

Without arguments it plays a fixed sample of the first two sets. A failure prints the command that repeats its scenario. The node
needs the plugin rabbitmq_management; the script `compare` beside this file starts one.
"""
import argparse
import concurrent.futures
import contextlib
import functools
import os
import pathlib
import signal
import sys
import tempfile
import threading
import time
import traceback

from generated import broker, differences, play, scenarios, short_play
from generated.comparison import Comparison
from generated.figures import judge, play as figures_play, scenarios as figures
from generated.workers import play as workers_play, promises, scenarios as workers
from rig import drivers, harness

SETS = {"rules": scenarios, "workers": workers, "figures": figures}
SAMPLE_SEED = 1
MOST_FINDINGS = 12  # that are printed for a scenario
MOST_MIB = 256  # eight times intake.window_bytes


class Libraries(contextlib.ExitStack):
    """Installs each library's package when a scenario first needs it."""

    def __init__(self):
        super().__init__()
        self._lock, self._install = threading.Lock(), functools.cache(self._new_driver)

    def _new_driver(self, library):
        folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="harbinger-package.")))
        return {**drivers.INSTALLERS, "celery": drivers.celery}[library](folder)

    def driver(self, library):
        with self._lock:
            return self._install(library)


def compare_rules(scenario, driver):
    """Returns the differences that the table does not explain, and prints the daemons' log if there are any."""
    new_run = short_play.ShortRun if scenario.has_short_worker else play.Run
    with new_run(scenario, driver, is_plain=True) as run:
        controls = run.first_backlog(), run.second_backlog()
    with new_run(scenario, driver, is_plain=False) as run:
        first = Comparison(scenario, controls[0], run.first_backlog(), is_first=True, later=controls[1])
        second = Comparison(scenario, controls[1], run.second_backlog(), is_first=False)
        of_daemon = []
        if harness.PLAIN and run.peak_mib() > MOST_MIB:
            of_daemon.append(f"the daemon has used {run.peak_mib()} MiB")
        try:
            if second.sidecar.obstacle:
                run.follow_advice()
        except AssertionError as error:
            of_daemon.append(str(error))
        log = run.log()
    if scenario.time != "before" and differences.findings(first):
        with new_run(scenario, driver, is_plain=True) as run:
            first.unchanged = run.first_backlog(with_change=False)
    found = of_daemon + differences.findings(first) + differences.findings(second)
    if found:
        print(f"# the daemons' log of {scenario}:\n{log}", file=sys.stderr, flush=True)
    return found


def compare_workers(scenario, driver):
    """Does what compare_rules does. Both runs mostly wait, so they play at the same time."""
    def play_once(is_plain):
        with workers_play.Run(scenario, driver, is_plain) as run:
            return run.play(), run.log()

    if scenario.is_quorum and harness.rabbitmq_major() < 4:
        raise harness.Skip("a quorum queue of RabbitMQ 3 has no priorities")
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        (plain, _), (sidecar, log) = pool.map(play_once, (True, False))
    found = promises.findings(plain, sidecar)
    print(f"# {scenario}: plain: {promises.figures(plain)}; sidecar: {promises.figures(sidecar)}", file=sys.stderr, flush=True)
    if found:
        print(f"# the logs of {scenario}:\n{log}", file=sys.stderr, flush=True)
    return found


def compare_figures(scenario, driver, grades):
    """Does what compare_rules does, and adds the grade of each figure to the list `grades`."""
    with figures_play.Story(scenario, driver) as story:
        own = judge.grade_all(story.play())
        log = story.log()
    grades += own
    found = [str(grade) for grade in own if grade.word == "wrong"]
    if found:
        for answer in {grade.answer for grade in own if grade.word == "wrong" and grade.answer.source != "metrics"}:
            print(f"# {answer.label}, {answer.source}:", *answer.text.split(), file=sys.stderr, flush=True)
        print(f"# the logs of {scenario}:\n{log}", file=sys.stderr, flush=True)
    return found


def verdict(scenario, libraries, grades):
    """The scenario's lines in TAP, with {} in place of its number."""
    started = time.monotonic()
    try:
        compare = {scenarios.Scenario: compare_rules, workers.Scenario: compare_workers,
                   figures.Scenario: functools.partial(compare_figures, grades=grades)}[type(scenario)]
        found = compare(scenario, libraries.driver(scenario.library))
    except harness.Skip as reason:
        return [f"ok {{}} {scenario} # SKIP {reason}"]
    except Exception as error:  # pylint: disable=broad-except
        traceback.print_exc()
        found = [f"{type(error).__name__}: {' '.join(str(error).split())}"]
    print(f"# {scenario}: {time.monotonic() - started:.1f} s", file=sys.stderr, flush=True)
    if not found:
        return [f"ok {{}} {scenario}"]
    more = [f"# and {len(found) - MOST_FINDINGS} more"] * (len(found) > MOST_FINDINGS)
    root = os.environ.get("HARBINGER_RABBITMQ_ROOT")
    command = f"{f'HARBINGER_RABBITMQ_ROOT={root} ' if root else ''}tests/system/sidecar/compare {scenario}"
    return [f"not ok {{}} {scenario}", *(f"# because: {one}" for one in found[:MOST_FINDINGS]), *more, f"# repeat: {command}"]


def generate(seed, only):
    """The whole set of this seed, or the sample if it is None."""
    if seed is None and only == "figures":
        sys.exit("the set `figures` has no sample: add --whole SEED")
    return [scenario for name, module in SETS.items() if only in (None, name) and (seed is not None or module is not figures)
            for scenario in (module.sample(SAMPLE_SEED) if seed is None else module.whole(seed))]


def chosen():
    """The scenarios that the command line asks for, and how many to play at once."""
    def scenario(text):
        try:
            first = text.split(",")[0]
            return (workers if first in workers.LIBRARIES else figures if first in figures.PRODUCERS else scenarios).parse(text)
        except ValueError as error:
            raise argparse.ArgumentTypeError(str(error)) from error

    parser = argparse.ArgumentParser(prog="compare", description=__doc__)
    parser.add_argument("scenarios", nargs="*", type=scenario, metavar="SCENARIO",
                        help=f"a value of each row: {','.join(scenarios.ROWS)}; or {','.join(workers.CELERY.rows)}; "
                             f"or {','.join(figures.TABLE.rows)}")
    parser.add_argument("--only", choices=SETS, help="leave the other sets out")
    parser.add_argument("--whole", type=int, metavar="SEED", help="play the whole set, as this seed generates it")
    parser.add_argument("--list", action="store_true", help="print the scenarios, and play none")
    parser.add_argument("--at-once", type=int, default=12, metavar="N", help="play so many side by side (default: %(default)s)")
    options = parser.parse_args()
    if options.scenarios and (options.whole is not None or options.only):
        parser.error("name either scenarios, or --whole and --only")
    todo = options.scenarios or generate(options.whole, options.only)
    if options.list:
        print(*todo, sep="\n")
        sys.exit()
    return todo, max(options.at_once, 1)


def main():
    todo, at_once = chosen()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # by an exception, so that all is cleaned up
    broker.hurry_the_node()
    print(f"1..{len(todo)}", flush=True)
    n_failed, grades = 0, []
    with Libraries() as libraries, contextlib.ExitStack() as stack:
        if not all(isinstance(scenario, scenarios.Scenario) for scenario in todo):
            stack.enter_context(harness.permitted("global_qos"))  # each scenario's tap can deny it
        pool = concurrent.futures.ThreadPoolExecutor(at_once)
        stack.callback(pool.shutdown, cancel_futures=True)
        futures = [pool.submit(verdict, scenario, libraries, grades) for scenario in todo]
        for number, future in enumerate(concurrent.futures.as_completed(futures), 1):
            result, *comments = future.result()
            n_failed += result.startswith("not")
            print(result.replace("{}", str(number), 1), *comments, sep="\n", flush=True)
    for line in judge.shares(grades):
        print(f"# {line}")
    sys.exit(1 if n_failed else 0)


main()
