"""The offline models of the feature-signal study. Each is fitted to earlier jobs, and estimates later ones."""
import collections
import math
import statistics
from typing import Callable, Hashable, Sequence

from study_jobs import Arrival, Job, signed_log, size_bin

TRAIN_SHARE = 0.6
MIN_GROUP = 20  # a group with fewer jobs gets its key's median
MAX_CATEGORIES = 250  # scikit-learn takes at most 255 values of a text feature


def split(jobs: Sequence[Job]) -> tuple[list[Job], int]:
    """Returns the training jobs and the index of the first test job. Jobs that have not ended by then are left out."""
    cut = int(len(jobs) * TRAIN_SHARE)
    return [job for job in jobs[:cut] if job.ended_ms < jobs[cut].arrival.at_ms], cut


def medians(train: Sequence[Job], group_of: Callable[[Arrival], Hashable], least: int) -> dict[Hashable, float]:
    groups = collections.defaultdict(list)
    for job in train:
        groups[group_of(job.arrival)].append(job.duration_ms)
    return {group: statistics.median(durations) for group, durations in groups.items() if len(durations) >= least}


def global_median(train: Sequence[Job], test: Sequence[Arrival]) -> list[float]:
    return [statistics.median(job.duration_ms for job in train)] * len(test)


def key_median(train: Sequence[Job], test: Sequence[Arrival]) -> list[float]:
    known = medians(train, lambda arrival: arrival.key, 1)
    return [known.get(arrival.key, fallback) for arrival, fallback in zip(test, global_median(train, test))]


def key_and_field_median(train: Sequence[Job], test: Sequence[Arrival], field: str) -> list[float]:
    """Splits each key by the field: a number by its power of two, and a text by its value."""
    def group_of(arrival: Arrival) -> Hashable:
        value = arrival.features.get(field)
        return arrival.key, size_bin(value) if isinstance(value, float) else value
    known = medians(train, group_of, MIN_GROUP)
    return [known.get(group_of(arrival), fallback) for arrival, fallback in zip(test, key_median(train, test))]


def category_column(train: Sequence[Job], value_of: Callable[[Arrival], Hashable]) -> Callable[[Arrival], float]:
    counts = collections.Counter(value_of(job.arrival) for job in train)
    codes = {value: float(i) for i, (value, _) in enumerate(counts.most_common(MAX_CATEGORIES))}
    return lambda arrival: codes.get(value_of(arrival), math.nan)


def text_of(field: str) -> Callable[[Arrival], Hashable]:
    return lambda arrival: value if isinstance(value := arrival.features.get(field), str) else None


def number_column(field: str) -> Callable[[Arrival], float]:
    return lambda arrival: signed_log(value) if isinstance(value := arrival.features.get(field), float) else math.nan


def fields_of(jobs: Sequence[Job], kind: type = object) -> list[str]:
    return sorted({name for job in jobs for name, value in job.arrival.features.items() if isinstance(value, kind)})


def boosting(train: Sequence[Job], test: Sequence[Arrival]) -> list[float]:
    """Gradient boosting on the key and all fields, with log(1 + duration) as the target."""
    import numpy
    from sklearn.ensemble import HistGradientBoostingRegressor
    categories = [category_column(train, lambda arrival: arrival.key),
                  *(category_column(train, text_of(field)) for field in fields_of(train, str))]
    columns = [*categories, *map(number_column, fields_of(train, float))]
    model = HistGradientBoostingRegressor(max_iter=300, random_state=0, categorical_features=list(range(len(categories))))
    known, asked = (numpy.array([[column(arrival) for column in columns] for arrival in arrivals])
                    for arrivals in ([job.arrival for job in train], test))
    model.fit(known, [math.log1p(job.duration_ms) for job in train])
    return [math.expm1(value) for value in model.predict(asked)]
