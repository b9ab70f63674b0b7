"""What a release left behind, and how a build is compared with it.

The folder named for the release holds files that the release wrote, its public headers, and lists of its public names,
one per line. README.md describes them. They are never regenerated: if a test fails, fix the build.
"""
import json
import math
import pathlib

FOLDER = pathlib.Path(__file__).resolve().parent / "0.1.0"

# Members whose value depends on the clock or on an estimate that a later version may improve.
MAY_CHANGE = {"age_s", "estimate_ms", "level", "class", "cap_ms", "boundaries_ms", "other_level", "other_estimate",
              "first_other_line"}


def lines(name, prefix=""):
    """The lines of a list that begin with `prefix`, without it."""
    text = (FOLDER / name).read_text(encoding="utf-8")
    return {line.removeprefix(prefix) for line in text.splitlines() if line.startswith(prefix)}


def document(name):
    return json.loads((FOLDER / name).read_text(encoding="utf-8"))


def assert_kept(released, present):
    """Every name of the release is still present. New names are allowed."""
    assert released, "the release's list is empty"
    missing = sorted(set(released) - set(present))
    assert not missing, f"in {FOLDER.name}, but removed or changed since:\n  " + "\n  ".join(missing)


def assert_same(released, present):
    """Two JSON values agree, except for new members and those in MAY_CHANGE."""
    found = list(_differences(released, present, ""))
    assert not found, f"different from {FOLDER.name}:\n  " + "\n  ".join(found)


def _differences(old, new, path):
    if isinstance(old, dict) and isinstance(new, dict):
        for key in old:
            if key not in new:
                yield f"{path}.{key} is missing"
            elif key not in MAY_CHANGE:
                yield from _differences(old[key], new[key], f"{path}.{key}")
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, pair in enumerate(zip(old, new)):
            yield from _differences(*pair, f"{path}[{index}]")
    elif type(old) in (int, float) and type(new) in (int, float):
        if not math.isclose(old, new, rel_tol=1e-6, abs_tol=1e-9):
            yield f"{path} is {new!r}, was {old!r}"
    elif old != new:
        yield f"{path} is {new!r}, was {old!r}"
