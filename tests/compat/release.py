"""What the releases left behind, and how a build is compared with it.

The folder named for a release holds files that the release wrote, its public headers, and lists of its public names,
one per line. README.md describes them. They are never regenerated: if a test fails, fix the build.
"""
import json
import math
import pathlib

# Members whose value depends on the clock or on an estimate that a later version may improve.
MAY_CHANGE = {"age_s", "estimate_ms", "level", "class", "cap_ms", "boundaries_ms", "other_level", "other_estimate",
              "first_other_line"}


class Release:
    def __init__(self, version):
        self.version = version
        self.folder = pathlib.Path(__file__).resolve().parent / version

    def has(self, name):
        return (self.folder / name).exists()

    def text(self, name):
        return (self.folder / name).read_text(encoding="utf-8")

    def lines(self, name, prefix=""):
        """The lines of a list that begin with `prefix`, without it."""
        return {line.removeprefix(prefix) for line in self.text(name).splitlines() if line.startswith(prefix)}

    def shown_by(self, name, setup):
        """The names that one set-up shows. The first word of each line lists the set-ups, or is "all"."""
        rows = (line.split(" ", 1) for line in self.lines(name))
        return {rest for setups, rest in rows if setups == "all" or setup in setups.split(",")}

    def document(self, name):
        """A JSON file. OWN stands for the first word of the names of queues and exchanges; the tests use the default."""
        return json.loads(self.text(name).replace("OWN", "harbinger"))

    def expected(self, what):
        """What the release itself read from one of its files or messages."""
        return self.document("expected.json")[what]


V0_1, V0_2 = RELEASES = Release("0.1.0"), Release("0.2.0")
# Their folders have only what each release added, so they have no headers, symbols or sample configuration.
V0_3, V0_4, V0_5, V0_6 = LATER_RELEASES = Release("0.3.0"), Release("0.4.0"), Release("0.5.0"), Release("0.6.0")


def of_all_releases(name):
    """The lines of a list that has the same form in each release that has it."""
    return {line for release in (*RELEASES, *LATER_RELEASES) if release.has(name) for line in release.lines(name)}


def shown_by(name, setup, releases=(V0_2, V0_3, V0_4)):
    """The names that one set-up of tour.py shows in any of `releases`. From 0.5.0 on, "all" means only two set-ups."""
    return {line for release in releases if release.has(name) for line in release.shown_by(name, setup)}


def assert_kept(released, present):
    """Every name of the release is still present. New names are allowed."""
    assert released, "the release's list is empty"
    missing = sorted(set(released) - set(present))
    assert not missing, "released, but removed or changed since:\n  " + "\n  ".join(missing)


def assert_same(released, present, may_change=MAY_CHANGE):
    """Two JSON values agree, except for new members and the values of those in `may_change`."""
    found = list(_differences(released, present, "", may_change))
    assert not found, "different from the release:\n  " + "\n  ".join(found)


def _differences(old, new, path, may_change):
    if isinstance(old, dict) and isinstance(new, dict):
        for key in old:
            if key not in new:
                yield f"{path}.{key} is missing"
            elif key not in may_change:
                yield from _differences(old[key], new[key], f"{path}.{key}", may_change)
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, pair in enumerate(zip(old, new)):
            yield from _differences(*pair, f"{path}[{index}]", may_change)
    elif {type(old), type(new)} in ({float}, {int, float}):
        if not math.isclose(old, new, rel_tol=1e-6, abs_tol=1e-9):
            yield f"{path} is {new!r}, was {old!r}"
    elif old != new:
        yield f"{path} is {new!r}, was {old!r}"
