"""Chooses scenarios that together have every wanted combination of values. The module is pure."""
import dataclasses
import itertools
import random
import typing


@dataclasses.dataclass(frozen=True)
class Table:
    """A scenario has one value from each of the `rows`, and `scenario` is its type.

    objection(values) says why some values cannot be combined, or returns "". Its argument may lack rows. A group is a dictionary
    of the rows whose values are to be combined, each with those values.
    """
    scenario: type
    rows: dict[str, tuple[str, ...]]
    objection: typing.Callable[[dict], str]

    def group(self, *rows, **narrowed):
        return {row: narrowed.get(row, self.rows[row]) for row in rows}

    def singles(self):
        return tuple(map(self.group, self.rows))

    def pairs(self):
        return tuple(self.group(*pair) for pair in itertools.combinations(self.rows, 2))

    def parse(self, text):
        """The inverse of str(scenario). Raises ValueError with the reason."""
        words = text.split(",")
        if len(words) != len(self.rows):
            raise ValueError(f"a scenario has {len(self.rows)} values, not {len(words)}: {','.join(self.rows)}")
        for word, (row, values) in zip(words, self.rows.items()):
            if word not in values:
                raise ValueError(f"{word!r} is no value of the row {row}: {', '.join(values)}")
        if reason := self.objection(dict(zip(self.rows, words))):
            raise ValueError(reason)
        return self.scenario(*words)

    def _combinations(self, groups):
        """Every possible combination of the values of each group, as tuples of (row, value)."""
        return [combination for group in groups for values in itertools.product(*group.values())
                if not self.objection(dict(combination := tuple(zip(group, values))))]

    def _complete(self, values, groups, open_ones, rng):
        """Fills the other rows, each with the value that covers the most open combinations."""
        for row in rng.sample(list(self.rows), len(self.rows)):
            if row not in values:
                own = [group for group in groups if row in group]
                choices = [{**values, row: value} for value in rng.sample(self.rows[row], len(self.rows[row]))]
                values = max((one for one in choices if not self.objection(one)),
                             key=lambda one: len(_covered(one, own) & open_ones))
        return values

    def cover(self, groups, seed):
        """Scenarios that together have every combination of each group. The search is greedy, with five tries for each."""
        rng = random.Random(seed)
        wanted = self._combinations(groups)
        rng.shuffle(wanted)
        open_ones, scenarios = set(wanted), []
        for combination in sorted(wanted, key=len, reverse=True):
            if combination in open_ones:
                tries = [self._complete(dict(combination), groups, open_ones, rng) for _ in range(5)]
                best = max(tries, key=lambda values: len(_covered(values, groups) & open_ones))
                open_ones -= _covered(best, groups)
                scenarios.append(self.scenario(**best))
        return scenarios


def _covered(values, groups):
    """The combinations that these values have."""
    return {tuple((row, values[row]) for row in group) for group in groups if all(row in values for row in group)}
