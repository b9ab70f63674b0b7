"""The paper's eight online learners, with its parameters. The last five need River."""
import collections
import math
from typing import Any, Callable, Sequence

from study_jobs import Arrival, signed_log
from study_replay import Learner

MIN_LABELS = 20  # until a key has this many durations, it gets the mean of all jobs
EWMA_GAIN = 0.05
VOCABULARY = 16  # values of a text feature that get an indicator of their own; keys get twice as many
MAX_LOG = 50  # keeps expm1() finite when a linear model diverges


class GlobalMean:
    def __init__(self) -> None:
        self.n, self.mean = 0, 0.0

    def predict(self, arrival: Arrival) -> float:
        return self.mean

    def learn(self, arrival: Arrival, duration_ms: float) -> None:
        self.n += 1
        self.mean += (duration_ms - self.mean) / self.n


class KeyAverage:
    """The mean of each key, or with `gain` its exponentially weighted average."""

    def __init__(self, gain: float | None = None) -> None:
        self.gain, self.fallback = gain, GlobalMean()
        self.keys: dict[tuple[str, str], tuple[int, float]] = {}

    def predict(self, arrival: Arrival) -> float:
        n, average = self.keys.get(arrival.key, (0, 0.0))
        return average if n >= MIN_LABELS else self.fallback.predict(arrival)

    def learn(self, arrival: Arrival, duration_ms: float) -> None:
        n, average = self.keys.get(arrival.key, (0, duration_ms))
        self.keys[arrival.key] = n + 1, average + (duration_ms - average) * (self.gain or 1 / (n + 1))
        self.fallback.learn(arrival, duration_ms)


class Encoder:
    """Turns an arrival into numbers. The most frequent keys and texts of `sample` get indicators, and the others share one."""

    def __init__(self, sample: Sequence[Arrival]) -> None:
        seen: dict[str, collections.Counter[object]] = collections.defaultdict(collections.Counter)
        for arrival in sample:
            for name, value in self.texts(arrival).items():
                seen[name][value] += 1
        self.columns = {name: {value: f"{name} {i}" for i, (value, _) in
                               enumerate(counts.most_common(VOCABULARY * (2 if name == "key" else 1)))}
                        for name, counts in seen.items()}
        self.zeros = {column: 0.0 for name, known in self.columns.items() for column in (*known.values(), f"{name} other")}

    @staticmethod
    def texts(arrival: Arrival) -> dict[str, object]:
        return {"key": arrival.key, **{f"text {name}": v for name, v in arrival.features.items() if isinstance(v, str)}}

    def indicators(self, arrival: Arrival) -> dict[str, float]:
        return self.zeros | {self.columns[name].get(value, f"{name} other"): 1.0
                             for name, value in self.texts(arrival).items() if name in self.columns}

    @staticmethod
    def numbers(arrival: Arrival, logarithmic: bool) -> dict[str, float]:
        return {f"number {name}": signed_log(value) if logarithmic else value
                for name, value in arrival.features.items() if isinstance(value, float)}


class RiverLearner:
    """A regressor of River. If `logarithmic`, it learns log(1 + duration) from the logarithms of the numeric features."""

    def __init__(self, model: Any, encoder: Encoder, logarithmic: bool) -> None:
        self.model, self.encoder, self.logarithmic = model, encoder, logarithmic

    def encode(self, arrival: Arrival) -> dict[str, float]:
        return self.encoder.indicators(arrival) | self.encoder.numbers(arrival, self.logarithmic)

    def target(self, duration_ms: float) -> float:
        return math.log1p(duration_ms) if self.logarithmic else float(duration_ms)

    def predict(self, arrival: Arrival) -> float:
        value = max(0.0, float(self.model.predict_one(self.encode(arrival)) or 0))
        return math.expm1(min(value, MAX_LOG)) if self.logarithmic else value

    def learn(self, arrival: Arrival, duration_ms: float) -> None:
        self.model.learn_one(self.encode(arrival), self.target(duration_ms))


class LinearLearner(RiverLearner):
    """Linear regression by stochastic gradient descent. Numeric features are standardised, and indicators stay 0 or 1."""

    def __init__(self, encoder: Encoder, logarithmic: bool) -> None:
        from river import linear_model, optim, preprocessing
        model = linear_model.LinearRegression(optimizer=optim.SGD(0.01), intercept_lr=0.01, l2=1e-4, clip_gradient=10)
        super().__init__(model, encoder, logarithmic)
        self.scaler = preprocessing.StandardScaler()

    def encode(self, arrival: Arrival) -> dict[str, float]:
        return self.encoder.indicators(arrival) | self.scaler.transform_one(self.encoder.numbers(arrival, self.logarithmic))

    def learn(self, arrival: Arrival, duration_ms: float) -> None:
        """A batch of one job takes the same step as learn_one(), which raises a TypeError in conda-forge's River 0.13."""
        import numpy
        import pandas
        self.scaler.learn_one(self.encoder.numbers(arrival, self.logarithmic))
        features = self.encode(arrival)
        self.model.learn_many(pandas.DataFrame(numpy.array([list(features.values())]), columns=list(features)),
                              pandas.Series([self.target(duration_ms)]))


def hoeffding_tree(encoder: Encoder, logarithmic: bool, adaptive: bool = False) -> Learner:
    from river import drift, tree
    shape = {"grace_period": 100, "max_depth": 4, "delta": 1e-7, "tau": 0.05, "leaf_prediction": "mean",
             "min_samples_split": 20, "binary_split": True, "max_size": 8, "memory_estimate_period": 100}
    if not adaptive:
        return RiverLearner(tree.HoeffdingTreeRegressor(**shape), encoder, logarithmic)
    model = tree.HoeffdingAdaptiveTreeRegressor(**shape, bootstrap_sampling=False, drift_window_threshold=100,
                                                drift_detector=drift.ADWIN(delta=0.002), switch_significance=0.05, seed=42)
    return RiverLearner(model, encoder, logarithmic)


STATISTICS: dict[str, Callable[[Encoder], Learner]] = {
    "global_mean": lambda _: GlobalMean(),
    "job_mean": lambda _: KeyAverage(),
    "job_ewma": lambda _: KeyAverage(EWMA_GAIN),
}
MODELS: dict[str, Callable[[Encoder], Learner]] = {
    "linear_raw": lambda encoder: LinearLearner(encoder, False),
    "linear_log": lambda encoder: LinearLearner(encoder, True),
    "tree_raw": lambda encoder: hoeffding_tree(encoder, False),
    "tree_log": lambda encoder: hoeffding_tree(encoder, True),
    "adaptive_tree_raw": lambda encoder: hoeffding_tree(encoder, False, adaptive=True),
}
LEARNERS = STATISTICS | MODELS
