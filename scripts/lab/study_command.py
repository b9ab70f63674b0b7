"""What the commands of the studies share: options, optional libraries, calls of `harbinger`, tables and errors."""
import argparse
import importlib.util
import os
import pathlib
import shutil
import subprocess
import sys
from typing import Callable, Iterable, Sequence

HERE = pathlib.Path(__file__).resolve().parent
PACKAGES = {"river": "River", "sklearn": "scikit-learn", "PIL": "Pillow"}  # by the name of the module
INSTALL = """Install the studies' libraries from conda-forge, and name their Python:
    micromamba create -y -p ~/studies --override-channels -c conda-forge river=0.13 scikit-learn pillow python=3.11
    export HARBINGER_PYTHON=~/studies/bin/python
In the source tree, `scripts/deps studies` is enough."""


class StudyError(Exception):
    """A message for the user."""


def cli() -> str:
    built = HERE / "../../build/src/cli/harbinger"
    path = os.environ.get("HARBINGER_CLI") or (str(built) if built.exists() else shutil.which("harbinger"))
    if not path:
        raise StudyError("the program harbinger was not found; set HARBINGER_CLI to its path")
    return path


def call(*words: object, given: str = "") -> str:
    """Runs a program with `given` on its standard input, and returns its output."""
    done = subprocess.run(list(map(str, words)), input=given, capture_output=True, encoding="utf-8", errors="replace",
                          check=False)
    if done.returncode != 0:
        raise StudyError(done.stderr.strip().removeprefix("harbinger: ") or f"{words[0]} ended with code {done.returncode}")
    return done.stdout


def conda_python() -> str:
    """The Python that scripts/deps has installed, or "". Only the source tree has the script that finds it."""
    script = HERE / "../lib/conda-studies"
    return subprocess.run([script], stdout=subprocess.PIPE, text=True, check=False).stdout.strip() if script.exists() else ""


def require(*modules: str) -> None:
    """Returns if the modules can be imported. Otherwise it restarts the program, once, in the Python of the studies."""
    missing = [PACKAGES[name] for name in modules if importlib.util.find_spec(name) is None]
    if not missing:
        return
    if "HARBINGER_RESTARTED" not in os.environ and (python := os.environ.get("HARBINGER_PYTHON") or conda_python()):
        try:
            os.execvpe(python, [python, *sys.argv], {**os.environ, "HARBINGER_RESTARTED": "1"})
        except OSError as error:
            raise StudyError(f"cannot run {python}: {error.strerror}. {INSTALL}") from None
    raise StudyError(f"{sys.executable} lacks {' and '.join(missing)}. {INSTALL}")


def number(low: float, high: float) -> Callable[[str], float]:
    def convert(text: str) -> float:
        try:
            if low <= float(text) <= high:
                return float(text)
        except ValueError:
            pass
        raise argparse.ArgumentTypeError(f"'{text}' is not a number from {low:g} to {high:,.10g}")
    return convert


def whole_number(low: int, high: int) -> Callable[[str], int]:
    def convert(text: str) -> int:
        if not (text.isdecimal() and low <= int(text) <= high):
            raise argparse.ArgumentTypeError(f"'{text}' is not a whole number from {low} to {high:,}")
        return int(text)
    return convert


def parser_of(name: str, description: str | None) -> argparse.ArgumentParser:
    """A parser with the options of all studies. src/cli/lab/lab_studies.c has their help."""
    parser = argparse.ArgumentParser(prog=f"harbinger lab {name}", description=description, usage="%(prog)s [JOBS] [OPTION]...",
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("input", nargs="?", type=pathlib.Path, metavar="JOBS")
    parser.add_argument("--queue")
    parser.add_argument("--vhost")
    parser.add_argument("--json", action="store_true")
    return parser


def printable(text: str) -> str:
    """Names come from messages, so they must not control the terminal."""
    return "".join(character if character.isprintable() else ascii(character)[1:-1] for character in text)


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Aligns the first column to the left, and the others to the right."""
    lines = [[printable(cell) for cell in row] for row in (head, *rows)]
    widths = [max(map(len, column)) for column in zip(*lines)]
    return "\n".join("  ".join([line[0].ljust(widths[0]), *map(str.rjust, line[1:], widths[1:])]).rstrip() for line in lines)


def run(name: str, main: Callable[[], None]) -> None:
    try:
        main()
    except (StudyError, OSError) as error:
        sys.exit(f"lab {name}: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
