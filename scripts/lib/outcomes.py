"""outcomes.py counts|failures|skips SINCE TESTLOG.JSON: reports on the single tests of a run of `meson test`.

    counts    the numbers of passed, failed and skipped tests
    failures  each failed test with its assertion, and the command that repeats it; the exit status is 1 if there is any
    skips     each skipped test with its reason

TESTLOG.JSON is meson's log. It is ignored if it is older than the Unix time SINCE. A test that was skipped for a missing
requirement counts as failed, because scripts/test has installed the requirements of all that it runs.
"""
import collections
import json
import pathlib
import re
import shlex
import sys
from typing import Any, Iterable, Iterator, Literal, NamedTuple

Program = dict[str, Any]  # a line of meson's log

# A result in TAP, or the plan of a skipped program, with the comments that follow it.
TAP_RESULT = re.compile(r"^(ok|not ok|1\.\.0)\b[ \d]*(?:- )?(.*?)(?: ?# SKIP ?(.*))?$((?:\n#.*)*)", re.M)
# What the wrappers add to a program's standard error: RabbitMQ's log and the CPU time.
WRAPPERS_OUTPUT = re.compile(r"^with-[\w-]+: exit code \d+; |# CPU seconds: ", re.M)
SANITIZER_FINDING = re.compile(r"^SUMMARY: \w+Sanitizer.*|^.*: runtime error: .*", re.M)
MISSING = "missing requirement:"  # from tests/lib/needs and harness.Missing
# The variables with which the scripts change how a test runs.
SETTINGS = "HARBINGER_RABBITMQ_ROOT", "HARBINGER_TEST_LONG", "RABBIT_NODE_ERL_ARGS", "ASAN_OPTIONS", "UBSAN_OPTIONS"
SHOWN_TESTS, SHOWN_LINES, WIDTH = 5, 20, 1200  # for each program, for each test, of each line


class Outcome(NamedTuple):
    result: Literal["passed", "failed", "skipped"]
    test: str  # empty for a whole program
    reason: list[str]


def name_of(program: Program) -> str:
    """Meson logs "SUITES / NAME"."""
    return str(program["name"]).split(" / ", 1)[-1]


def last_words(program: Program) -> list[str]:
    streams = program["stdout"], WRAPPERS_OUTPUT.split(program.get("stderr", ""))[0]
    lines = [line for text in streams for line in text.splitlines() if not re.match(r"(not )?ok\b|1\.\.\d|$", line)]
    return lines[-SHOWN_LINES:]


def tap_outcomes(program: Program) -> Iterator[Outcome]:
    for match in TAP_RESULT.finditer(program["stdout"]):
        word, test, skip_reason, comments = match.groups()
        if word == "not ok":
            yield Outcome("failed", test, comments.splitlines()[1:SHOWN_LINES + 1] or last_words(program))
        elif skip_reason is not None:
            yield Outcome("failed" if skip_reason.startswith(MISSING) else "skipped", test, [skip_reason])
        elif word == "ok":
            yield Outcome("passed", test, [])


def outcomes(program: Program) -> list[Outcome]:
    """A program counts as a test itself if it does not speak TAP, timed out, or failed although none of its tests did."""
    found, result = list(tap_outcomes(program)), program["result"]
    if result == "OK":
        return found or [Outcome("passed", "", [])]
    if result == "SKIP":
        return found or [Outcome("skipped", "", last_words(program))]
    if result == "TIMEOUT" or not any(outcome.result == "failed" for outcome in found):
        ending = f"{result} after {program['duration']:.0f} s and {len(found)} tests, with exit code {program['returncode']}"
        found.append(Outcome("failed", "", [ending, *last_words(program)]))
    return found


def repeat_command(build: pathlib.Path, program: Program, outcome: Outcome) -> str:
    settings = [f"{name}={shlex.quote(program['env'][name])}" for name in SETTINGS if program["env"].get(name)]
    words = ["meson", "test", "-C", str(build), "--setup", "all", "-v", name_of(program)]
    if program["env"].get("HARBINGER_HIDDEN"):  # a rebuild would not find ccache
        words = ["scripts/lib/with-test-packages", str(build), *words, "--no-rebuild"]
    if program["env"].get("HARBINGER_TEST_LONG"):
        words.append("--timeout-multiplier=0")
    if re.search(rf"^# {re.escape(outcome.test)}: [\d.]+ s$", program.get("stderr", ""), re.M):
        words += ["--test-args", shlex.quote(outcome.test)]  # that line is from harness.main, which selects tests by name
    return " ".join([*settings, shlex.join(words)])


def title(program: Program, outcome: Outcome) -> str:
    return f"{name_of(program)}: {outcome.test}" if outcome.test else name_of(program)


def shortened(line: str) -> str:
    """Cuts out the middle, because a message that quotes a traceback or a log has the cause at its end."""
    return line if len(line) <= WIDTH else f"{line[:WIDTH // 2]} [...] {line[-WIDTH // 2:]}"


def failures(build: pathlib.Path, program: Program) -> Iterator[str]:
    failed = [outcome for outcome in outcomes(program) if outcome.result == "failed"]
    findings = SANITIZER_FINDING.findall(program.get("stderr", ""))[:1]
    for outcome in failed[:SHOWN_TESTS]:
        yield f"FAILED {title(program, outcome)}"
        for line in outcome.reason + [finding for finding in findings if finding not in outcome.reason]:
            yield f"    {shortened(line.removeprefix('# '))}"
        yield f"    repeat it: {repeat_command(build, program, outcome)}"
    if len(failed) > SHOWN_TESTS:
        yield f"FAILED {name_of(program)}: {len(failed) - SHOWN_TESTS} more tests"


def skips(program: Program) -> Iterator[str]:
    for outcome in outcomes(program):
        if outcome.result == "skipped":
            yield f"skipped {title(program, outcome)} ({' '.join(outcome.reason)})"


def read(log: pathlib.Path, since: float) -> list[Program]:
    if not log.exists() or log.stat().st_mtime < since:
        return []
    return [json.loads(line) for line in log.read_text(encoding="utf-8").splitlines()]


def write(lines: Iterable[str]) -> None:
    sys.stdout.buffer.writelines(f"{line}\n".encode(errors="replace") for line in lines)


def main(arguments: list[str]) -> None:
    if len(arguments) != 3 or arguments[0] not in ("counts", "failures", "skips"):
        sys.exit(__doc__)
    log = pathlib.Path(arguments[2])
    programs = read(log, float(arguments[1]))
    counts = collections.Counter(outcome.result for program in programs for outcome in outcomes(program))
    if arguments[0] == "counts":
        print(counts["passed"], counts["failed"], counts["skipped"])
    elif arguments[0] == "skips":
        write(line for program in programs for line in skips(program))
    elif counts["failed"]:
        write(line for program in programs for line in failures(log.parents[1], program))
        write([f"The whole output, with the logs of the daemon and of RabbitMQ, is in {log.with_suffix('.txt')}"])
        sys.exit(1)


if __name__ == "__main__":
    main(sys.argv[1:])
