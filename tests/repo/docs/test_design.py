"""Every function, struct, constant and path on the design's pages exists, and a function is in the file that they give."""
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402


def _path(name: str) -> pathlib.Path:
    return harness.ROOT / ("" if name.startswith(("deploy/", "docs/", "include/", "src/", "tests/")) else "src") / name


def _code(*files: pathlib.Path) -> str:
    return re.sub(r"/\*.*?\*/", "", "".join(f.read_text(encoding="utf-8") for f in files if f.is_file()), flags=re.S)


def _functions(code: str) -> set[str]:
    """The functions and macros that the code declares or defines. Calls are indented, so they do not count."""
    return set(re.findall(r"^(?:#define |\w[^(\n]*[ *])?(\w+)\(", code, re.M))


def _missing(page: str) -> list[str]:
    code = _code(*harness.ROOT.glob("src/**/*.[ch]"), *harness.ROOT.glob("include/**/*.h"))
    functions, words = _functions(code), set(re.findall(r"\w+", code))
    placed = re.findall(r"`(\w+)\(\)`\s+in\s+`([\w/]+\.[ch])`", page)
    return [
        *(path for path in re.findall(r"`(\w[\w.-]*/[\w./-]*)`", page) if not _path(path).exists()),
        *(name for name in re.findall(r"`(\w+)\(\)`", page) if name not in functions),
        *(f"{name} in {path}" for name, path in placed if name not in _functions(_code(_path(path)))),
        *(name for name in re.findall(r"`((?:struct|enum) \w+)`", page) if f"{name} {{" not in code),
        *(name for name in re.findall(r"`([A-Z]+_[A-Z_]+)`", page) if name not in words),
    ]


def all_that_the_pages_name_exists() -> None:
    for page in "DESIGN.md", "src/proxy/proxy.h":
        equal(_missing((harness.ROOT / page).read_text(encoding="utf-8")), [], f"names in {page} that do not exist")


def wrong_names_are_found() -> None:
    page = ("`hold_step()` in `core/hold/hold.h`, `tests/lib/`, `/status`, `struct hold`, `HOLD_PASSING`, "
            "`core/gone.c`, `is_no_function()`, `hold_step()` in\n`proxy/steering.c`, `struct gone`, `HOLD_GONE`")
    equal(_missing(page), ["core/gone.c", "is_no_function", "hold_step in proxy/steering.c", "struct gone", "HOLD_GONE"])


harness.main(globals())
