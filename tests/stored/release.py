"""The data that the releases stored, and how a build's reading of it is compared with theirs."""
import json
import math
import pathlib

FOLDER = pathlib.Path(__file__).resolve().parent
OWN = "stored"  # replaces that word in the JSON files; a job's id from 0.7.0 has a hash of the resulting name
# Members whose value depends on the clock or on an estimate that a later version may improve.
MAY_CHANGE = {"age_s", "estimate_ms", "level", "class", "cap_ms", "boundaries_ms", "other_level", "other_estimate",
              "first_other_line"}


def document(name):
    return json.loads((FOLDER / name).read_text(encoding="utf-8").replace("OWN", OWN))


def names(folder, pattern):
    """The names of the files that a test reads, so that a new file cannot stay unread."""
    found = sorted(path.name for path in (FOLDER / folder).glob(pattern))
    assert found, f"tests/stored/{folder} has no {pattern}"
    return found


def assert_read_as_before(name, present):
    """`present` agrees with that entry of expected.json, except for new members and the values of those in MAY_CHANGE."""
    found = list(_differences(document("expected.json")[name], present, ""))
    assert not found, f"{name} is read differently:\n  " + "\n  ".join(found)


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
    elif {type(old), type(new)} in ({float}, {int, float}):
        if not math.isclose(old, new, rel_tol=1e-6, abs_tol=1e-9):
            yield f"{path} is {new!r}, was {old!r}"
    elif old != new:
        yield f"{path} is {new!r}, was {old!r}"
