"""times.py SINCE TABLE STEP TESTLOG.JSON: appends the times of a step's test programs to TABLE.
times.py TABLE: prints the ten programs of TABLE that took the most CPU time, and the ten that took the longest.

TESTLOG.JSON is meson's log of a run with tests/lib/with-cpu-time as the wrapper. It is ignored if it is older than the Unix time
SINCE. TABLE has a line for each program, with tabs between the CPU seconds, RabbitMQ's part of them, the elapsed seconds, the
step and the name.
"""
import json
import pathlib
import re
import sys
from typing import Iterator, NamedTuple

CPU_LINE = re.compile(r"# CPU seconds: ([\d.]+) own, ([\d.]+) RabbitMQ$", re.M)
SHOWN = 10


class Times(NamedTuple):
    cpu: float
    rabbitmq: float
    elapsed: float
    step: str
    name: str


def from_log(step: str, log: pathlib.Path) -> Iterator[Times]:
    """A program that meson had to kill has left no CPU time, and gets 0."""
    for line in log.read_text(encoding="utf-8").splitlines():
        test = json.loads(line)
        own, rabbitmq = map(float, [("0", "0"), *CPU_LINE.findall(test.get("stderr", ""))][-1])
        yield Times(own + rabbitmq, rabbitmq, test["duration"], step, test["name"].split(" / ", 1)[-1])


def record(since: float, table: pathlib.Path, step: str, log: pathlib.Path) -> None:
    if not log.exists() or log.stat().st_mtime < since:
        return
    lines = [f"{t.cpu:.2f}\t{t.rabbitmq:.2f}\t{t.elapsed:.2f}\t{t.step}\t{t.name}\n" for t in from_log(step, log)]
    with table.open("a", encoding="utf-8") as file:
        file.write("".join(lines))


def report(table: pathlib.Path) -> None:
    rows = [line.split("\t") for line in table.read_text(encoding="utf-8").splitlines()]
    programs = [Times(float(cpu), float(rabbitmq), float(elapsed), step, name) for cpu, rabbitmq, elapsed, step, name in rows]
    print(f"== {len(programs)} test programs used {sum(t.cpu for t in programs):.0f} CPU seconds, "
          f"{sum(t.rabbitmq for t in programs):.0f} of them in RabbitMQ; {table} lists them all")
    for title, column in ("the most CPU time", 0), ("the longest", 2):
        print(f"     CPU  RabbitMQ  elapsed  {title}")
        for t in sorted(programs, key=lambda t: t[column], reverse=True)[:SHOWN]:
            print(f"{t.cpu:8.1f}{t.rabbitmq:10.1f}{t.elapsed:9.1f}  {t.name} ({t.step})")


def main(arguments: list[str]) -> None:
    if len(arguments) == 4:
        record(float(arguments[0]), pathlib.Path(arguments[1]), arguments[2], pathlib.Path(arguments[3]))
    elif len(arguments) == 1:
        report(pathlib.Path(arguments[0]))
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1:])
