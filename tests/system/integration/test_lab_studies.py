"""harbinger lab learners and lab signal find a planted signal, find none in noise, and never use a duration too early."""
import dataclasses
import gzip
import json
import os
import pathlib
import random
import subprocess
import sys
import tempfile

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[3] / folder) for folder in ("tests/lib", "scripts/lab")]
import harness  # noqa: E402
import study_recordings as recordings  # noqa: E402
import study_cells  # noqa: E402
import study_jobs  # noqa: E402
import study_replay  # noqa: E402
import study_signal  # noqa: E402
from harness import equal  # noqa: E402
from study_command import StudyError  # noqa: E402

CLI = os.environ["HARBINGER_CLI"] = str(harness.BUILD / "src/cli/harbinger")
SCRATCH = tempfile.TemporaryDirectory()
WORK = pathlib.Path(SCRATCH.name)


def _harbinger(*words, code=0, given="", **env):
    done = subprocess.run([CLI, *map(str, words)], input=given, capture_output=True, text=True, check=False,
                          env={**os.environ, **env})
    equal(done.returncode, code, f"the exit code of {words} ({done.stderr})")
    assert "Traceback" not in done.stderr, done.stderr
    return done.stdout if code == 0 else done.stderr


def _need_libraries():
    harness.from_conda("River and scikit-learn", "conda-studies")


def _study(*words):
    _need_libraries()
    return json.loads(_harbinger("lab", *words, "--json"))


def _recording(name, cost, n_jobs=2000):
    """Two kinds with a size, a tenant and a number of pages. `cost` turns those into a factor of the duration."""
    draw, jobs = random.Random(name), []
    for _ in range(n_jobs):
        kind, base_ms = draw.choice([("mail", 5), ("report", 40)])
        size, tenant, pages = int(2 ** draw.uniform(7, 13)), draw.choice("abc"), draw.randint(1, 64)
        duration_ms = base_ms * cost(size, tenant, pages) * draw.lognormvariate(0, 0.2)
        jobs.append((kind, size, {"header:tenant": tenant, "header:pages": str(pages)}, round(duration_ms, 3)))
    return recordings.write(WORK / name, recordings.lines_of(jobs))


def _noise():
    """The durations are skewed and widely spread, and no field says anything about them."""
    draw = random.Random(1)
    return _recording("noise", lambda *_: draw.lognormvariate(0, 1.5))


def _overlapping_jobs(seed):
    """Times are small whole numbers, so that many arrivals and ends coincide."""
    draw, jobs, at_ms = random.Random(seed), [], 0
    for i in range(300):
        at_ms += draw.randrange(3)
        duration_ms = draw.choice([0, 1, 2, 30])
        arrival = study_jobs.Arrival(at_ms, "shop", draw.choice("ab"), {"number": float(i)})
        jobs.append(study_jobs.Job(arrival, duration_ms, at_ms + duration_ms + draw.randrange(20)))
    return jobs


def a_learner_knows_exactly_the_jobs_that_have_ended():
    class Spy:
        def __init__(self):
            self.known = set()

        def learn(self, arrival, _duration_ms):
            self.known.add(arrival.features["number"])

        def predict(self, _arrival):
            return set(self.known)

    for seed, delay_ms in (1, 0), (2, 0), (3, 10):
        jobs = _overlapping_jobs(seed)
        for job, known in zip(jobs, study_replay.estimates_of(Spy(), jobs, delay_ms)):
            equal(known, {i for i, other in enumerate(jobs) if other.ended_ms + delay_ms < job.arrival.at_ms})


def a_duration_changes_harbingers_estimates_only_after_its_job_has_ended():
    jobs = _overlapping_jobs(4)
    before = study_replay.harbinger_estimates(jobs, delay_ms=5)
    for changed in 50, 150, 200:
        other = [dataclasses.replace(job, duration_ms=1e5) if i == changed else job for i, job in enumerate(jobs)]
        after = study_replay.harbinger_estimates(other, delay_ms=5)
        first = next(i for i, job in enumerate(jobs)
                     if job.arrival.at_ms > jobs[changed].ended_ms + 5 and job.arrival.key == jobs[changed].arrival.key)
        early = sum(job.arrival.at_ms <= jobs[changed].ended_ms + 5 for job in jobs)
        equal(after[:early], before[:early])
        assert after[first] > before[first], (changed, first)


def offline_models_learn_only_from_jobs_that_ended_before_the_test():
    jobs = _overlapping_jobs(5)
    train, cut = study_signal.split(jobs)
    assert cut / 2 < len(train) < cut and max(job.ended_ms for job in train) < jobs[cut].arrival.at_ms


def the_papers_workloads_have_a_signal_only_where_they_should():
    result = json.loads(_harbinger("lab", "learners", "--learners", "job_ewma", "--seeds", "11", "--json"))
    error = {cell: {name: each["mae_ms"] for name, each in scores.items()} for cell, scores in result["cells"].items()}
    equal(list(error), list(study_cells.CELLS))
    for cell in "uniform", "bimodal", "heavy":
        assert max(error[cell]["job_mean"], error[cell]["harbinger"]) < 0.7 * error[cell]["global_mean"], error[cell]
    for cell in "bimodal-control", "heavy-control":
        assert abs(error[cell]["job_mean"] / error[cell]["global_mean"] - 1) < 0.02, error[cell]
    assert error["heavy-shift"]["job_ewma"] < 0.8 * error["heavy-shift"]["job_mean"], error["heavy-shift"]


def learners_find_a_planted_signal():
    result = _study("learners", _recording("learnable", lambda size, tenant, _: size / 100 * (8 if tenant == "a" else 1)))
    equal(len(result["cells"]["jobs"]), 10, "the eight learners and Harbinger's two")
    assert {"linear_log", "tree_raw"} <= set(result["beat_harbinger"]), result
    assert not {"global_mean", "job_mean", "job_ewma"} & set(result["beat_harbinger"]), result


def learners_find_nothing_in_noise():
    result = _study("learners", _noise())
    equal(result["beat_harbinger"], [])
    error = {name: each["mean_octaves"] for name, each in result["cells"]["jobs"].items()}
    assert error["harbinger_median"] < error["harbinger"] < error["job_mean"], error


def the_signal_study_finds_a_planted_size():
    result = _study("signal", _recording("sized", lambda size, *_: size / 100))
    equal((result["size_is_worthwhile"], result["worthwhile_fields"], result["boosting_is_worthwhile"]), (True, ["size"], False))
    assert result["models"]["harbinger_chain"]["median_octaves"] < result["models"]["harbinger"]["median_octaves"] / 2, result


def the_signal_study_names_the_planted_field():
    result = _study("signal", _recording("tenants", lambda _, tenant, __: {"a": 1, "b": 5, "c": 25}[tenant]))
    equal((result["size_is_worthwhile"], result["worthwhile_fields"]), (False, ["header:tenant"]))


def boosting_wins_where_two_fields_act_together():
    folder = _recording("both", lambda size, _, pages: size * pages / 1000)
    result = _study("signal", folder, "--size", "header:pages")
    assert result["boosting_is_worthwhile"], result
    equal(result["models"]["key_and_size"], result["fields"]["header:pages"])


def the_signal_study_finds_nothing_in_noise():
    result = _study("signal", _noise())
    equal((result["size_is_worthwhile"], result["worthwhile_fields"], result["boosting_is_worthwhile"]), (False, [], False))


def the_signal_study_runs_its_own_handlers():
    _need_libraries()
    said = _harbinger("lab", "signal", "--jobs", 200)
    assert "120 jobs teach, and 80 later ones" in said and "\npixels " in said and "\nrows " in said, said


def a_trace_gives_the_same_jobs_as_its_log():
    log = 'key,arrival,duration,producer,size\n"a,""b""",0.000000,0.001500,"p",7\n"ü",2.000001,3.000000,"q",0\n'
    trace = WORK / "small.hbt.gz"
    _harbinger("trace", "convert", "--format", "csv", "--producer", "producer", "--size", "size", "--out", trace, given=log)
    equal(_harbinger("trace", "export", trace), log)
    equal(study_jobs.read_jobs(trace, 10),
          [study_jobs.Job(study_jobs.Arrival(0, "p", 'a,"b"', {"size": 7}), 1.5, 1.5),
           study_jobs.Job(study_jobs.Arrival(2000.001, "q", "ü", {"size": 0}), 3000, 2000.001 + 3000)])
    equal([job.arrival.kind for job in study_jobs.read_jobs(trace, 1)], ["ü"])
    _harbinger("trace", "convert", "--format", "csv", "--out", trace, given=log)
    equal(study_jobs.read_jobs(trace, 10)[0].arrival, study_jobs.Arrival(0, "", 'a,"b"', {}))


def a_recording_yields_the_successful_jobs_of_one_queue():
    arrival, success = recordings.lines_of([("retried", 5, {"json:n": 3, "header:x": "nan"}, 20)])
    failure = success.replace('"ok"', '"error"').replace('"duration_ms": 20', '"duration_ms": 999')
    unfinished = arrival.replace("orders-0", "orders-1")
    folder = recordings.write(WORK / "mixed", [arrival, failure, unfinished, success, success,
                                               *recordings.lines_of([("other", 1, {}, 1)], queue="media"), arrival[:40]])
    [job] = study_jobs.read_jobs(folder, 10, queue="orders")
    equal((job.arrival.key, job.duration_ms, job.ended_ms - job.arrival.at_ms), (("shop", "retried"), 20, 21))
    equal(job.arrival.features, {"size": 5, "json:n": 3, "header:x": "nan"})
    said = _harbinger("lab", "learners", folder, "--learners", "job_mean", code=1)
    assert "skipped: 1" in said and "--queue" in said and "'media' in vhost '/', 'orders'" in said, said


def the_daemons_own_recording_is_read():
    [segment] = (harness.ROOT / "tests/stored/recordings/version-1/daemon").glob("*.jsonl")
    events = [json.loads(line) for line in segment.read_bytes().splitlines()]
    durations = [event["duration_ms"] for event in events if event.get("outcome") == "ok" and event["duration_ms"] is not None]
    assert durations
    equal(sorted(job.duration_ms for job in study_jobs.read_jobs(segment.parent, 10000)), sorted(durations))


def segments_may_be_compressed_and_out_of_order():
    lines = recordings.lines_of([("mail", i, {}, 25) for i in range(10)])
    expected = study_jobs.read_jobs(recordings.write(WORK / "ordered", lines), 10)
    first = recordings.write(WORK / "reversed", lines[::-1]) / "000001.jsonl"
    packed = first.with_suffix(".jsonl.gz")
    packed.write_bytes(gzip.compress(first.read_bytes()))
    first.unlink()
    equal((len(expected), study_jobs.read_jobs(first.parent, 10)), (10, expected))
    packed.write_bytes(packed.read_bytes()[:-20])
    assert "not a whole gzip file" in _harbinger("lab", "learners", packed, "--learners", "job_mean", code=1)


def damaged_recordings_never_crash_the_reader():
    """A seeded fuzzer: it replaces members by odd values, and bytes by others."""
    draw = random.Random(6)
    good = recordings.lines_of([("mail", 5, {"json:n": 3}, 20)] * 3)
    odd = [None, True, -1, 1e308, 10 ** 400, float("nan"), "", "\ud800", [], [[1]], {"a": {}}, {"a": 10 ** 400}]
    n_read = 0
    for _ in range(3000):
        recording = study_jobs.Recording(10)
        try:
            for line in good:
                event = json.loads(line)
                if draw.random() < 0.3:
                    event[draw.choice(list(event))] = draw.choice(odd)
                data = bytearray(json.dumps(event).encode())
                if draw.random() < 0.1:
                    data[draw.randrange(len(data))] = draw.randrange(256)
                recording.take_line(bytes(data))
            jobs = recording.jobs_of(None, None)
        except StudyError:
            continue
        n_read += 1
        for job in jobs:
            assert job.duration_ms >= 0 and job.ended_ms >= job.arrival.at_ms + job.duration_ms, job
            assert all(isinstance(value, str) or study_jobs.is_number(value) for value in job.arrival.features.values()), job
    assert n_read > 2000, n_read


def bad_input_gets_a_message_with_the_fix():
    (WORK / "empty").mkdir()
    for name, text in ("jobs.csv", "key,arrival\n"), ("new.jsonl", '{"v": 2}\n'), ("endless.jsonl", "[" * 2000000):
        (WORK / name).write_text(text, encoding="ascii")
    _recording("few", lambda *_: 1, n_jobs=50)
    for name, expected in (("none", "there is no file or folder"), ("empty", "recorder.path"), ("jobs.csv", "trace convert"),
                           ("new.jsonl", "format version 2"), ("endless.jsonl", "a line of more than"),
                           ("few", "500 are needed")):
        said = _harbinger("lab", "learners", WORK / name, "--learners", "job_mean", code=1)
        assert expected in said, said
    assert "'forest' is not one of global_mean" in _harbinger("lab", "learners", "--learners", "forest", code=2)


def a_missing_library_gets_a_message_with_the_fix():
    """The option -S hides the libraries that this machine's Python may have."""
    bare = WORK / "bare-python"
    bare.write_text(f'#!/bin/sh\nexec {sys.executable} -S "$@"\n', encoding="utf-8")
    bare.chmod(0o755)
    for study, library in ("learners", "River"), ("signal", "scikit-learn"):
        done = subprocess.run([bare, harness.ROOT / f"scripts/lab/lab-{study}"], capture_output=True, text=True, check=False,
                              env={**os.environ, "HARBINGER_PYTHON": str(bare)})
        assert done.returncode == 1 and f"lacks {library}" in done.stderr and "-c conda-forge" in done.stderr, done.stderr


with SCRATCH:
    harness.main(globals())
