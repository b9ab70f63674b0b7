#!/usr/bin/python3
"""recording.py HARBINGER: trace, simulate and advise on recordings, among them the frozen ones of format 1."""
import gzip
import json
import pathlib
import random
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import harness  # noqa: E402
import recordings  # noqa: E402

equal = harness.equal
HARBINGER = sys.argv.pop(1)
FROZEN = harness.ROOT / "tests/stored/recordings/version-1"
EDGES = FROZEN / "edges"
_TEMPORARY = tempfile.TemporaryDirectory()
WORK = pathlib.Path(_TEMPORARY.name)
OFF = "key: {fields: off}\n"


def _run(*words):
    return subprocess.run([HARBINGER, *map(str, words)], stdin=subprocess.DEVNULL, capture_output=True, encoding="utf-8",
                          timeout=200, check=False)


def _json(*words):
    done = _run(*words, "--json")
    equal(done.returncode, 0, done.stderr)
    return json.loads(done.stdout)


def _refused(message, *words):
    done = _run(*words)
    assert done.returncode in (1, 2) and message in done.stderr and not done.stdout, (done.returncode, done.stderr)


def _made(make, count=3000):
    """`make` gets the random source and the job's number, and returns the duration and the other members of a job."""
    rng, at_ms, jobs = random.Random(1), 0.0, []
    for number in range(count):
        at_ms += rng.expovariate(1 / 100)
        duration_ms, members = make(rng, number)
        members = {"kind": "job", "fields": {}, **members}
        members["fields"] |= {"header:noise": rng.choice("abcde"), "header:id": f"x{number}", "json:n": number}
        jobs.append(recordings.Job(at_ms, duration_ms * rng.uniform(0.8, 1.2), **members))
    return recordings.write(WORK / "made.jsonl", jobs)


def _mean_ms(recording, config):
    (WORK / "config.yaml").write_text("mode: predictive\nintake: {queue: jobs}\n" + config, encoding="utf-8")
    return _json("simulate", recording, "-c", WORK / "config.yaml", "--arms", "daemon", "--workers", "2",
                 "--load", "0.8")["runs"][0]["all"]["mean_ms"]


def _advice_while_off(recording):
    (WORK / "off.yaml").write_text(OFF, encoding="ascii")
    return _json("advise", recording, "-c", WORK / "off.yaml")


def _assert_split(recording, fields):
    """The daemon needs no advice. With key.fields off, the advised lines are valid, and simulate shows their gain too."""
    advice = _json("advise", recording)
    equal((advice["result"], advice["config"], [split["field"] for split in advice["splits"]]), ("no_gain", "", fields))
    advice = _advice_while_off(recording)
    equal((advice["result"], advice["config"]), ("change", "key:\n  fields: auto\n"), advice["verdict"])
    assert _mean_ms(recording, advice["config"]) < 0.9 * _mean_ms(recording, OFF)
    return advice


# --- reading ---

def format_1_as_the_daemon_wrote_it_is_read():
    info = _json("trace", "info", FROZEN / "daemon", "--strict")
    equal((info["jobs"], info["keys"], info["producers"], info["work_s"]), (6, 1, 1, 0.075))
    equal(_json("trace", "info", FROZEN / "daemon", "--key", "header:tenant,json:job.pages")["keys"], 6)


def outcomes_are_joined_across_attempts_and_files():
    info = _json("trace", "info", EDGES, "--queue", "jobs", "--strict")
    equal((info["jobs"], info["keys"], info["span_s"], info["work_s"]), (5, 3, 4, 0.31))  # 10 + 20 + 40 + 80 + 160 ms
    equal(info["rows"]["left_out"], {"cut": 1, "no_duration": 1, "withdrawn": 1})


def a_recording_converts_to_a_trace_with_other_keys():
    made = _json("trace", "convert", EDGES, "--queue", "jobs", "--key", "header:tenant", "--producer", "kind",
                 "--size", "json:pages", "--out", WORK / "t.hbt")
    equal((made["jobs"], made["keys"], made["producers"]), (5, 4, 3))
    equal(_json("trace", "info", WORK / "t.hbt")["work_s"], 0.31)
    _refused("no field 'json:x'; it has producer, kind, size, header:tenant, json:pages",
             "trace", "info", EDGES, "--queue", "jobs", "--key", "json:x")


def one_queue_must_be_chosen():
    _refused("choose one with --queue: 'jobs' in vhost '/', 'other' in vhost '/'", "simulate", EDGES)
    _refused("choose one with --vhost", "trace", "info", EDGES, "--queue", "other")
    _refused("has no such queue; it has 'jobs'", "advise", EDGES, "--queue", "x")
    equal(_json("trace", "info", EDGES, "--queue", "other", "--vhost", "eu")["work_s"], 0.006)
    equal(len(_json("simulate", EDGES, "--queue", "jobs")["runs"]), 2)


def damage_costs_only_its_lines():
    lines = next((FROZEN / "daemon").iterdir()).read_bytes().splitlines(keepends=True)
    (WORK / "damaged.jsonl.gz").write_bytes(gzip.compress(b"".join([*lines[:3], bytes(200000), b"\n{]\n", *lines[3:]])))
    info = _json("trace", "info", WORK / "damaged.jsonl.gz")
    equal((info["jobs"], info["rows"]["bad"]), (6, {"damaged": 2}))
    _refused("damaged.jsonl.gz:4: not a line of a recording", "trace", "info", WORK / "damaged.jsonl.gz", "--strict")


def what_cannot_be_read_is_refused_with_the_reason():
    (WORK / "empty").mkdir()
    (WORK / "later.jsonl").write_text('{"v":2,"event":"arrival","at_ms":1}\n', encoding="ascii")
    _refused("has no file *.jsonl", "simulate", WORK / "empty")
    _refused("the recording has version 2", "simulate", WORK / "later.jsonl")
    _refused("the line has no end", "trace", "info", "--format", "recording", "/dev/zero")
    _refused("is not a recording", "advise", harness.ROOT / "README.md")
    _refused("at least 600 jobs", "advise", FROZEN / "daemon")
    _refused("a recording does not take --start", "simulate", FROZEN / "daemon", "--start", "x")
    _refused("name the recording", "advise")


# --- advice ---

def a_field_that_tells_is_named():
    def make(rng, _):
        op = rng.choices(["ping", "dump"], [9, 1])[0]
        return {"ping": 10, "dump": 900}[op], {"fields": {"header:it's, op": op}}
    recording = _made(make)
    advice = _assert_split(recording, ["header:it's, op"])
    equal([field["name"] for field in advice["fields"] if field["not_simulated"] is None], ["header:it's, op"])
    assert _run("advise", recording, "-c", WORK / "off.yaml").stdout.endswith(advice["config"])


def each_kind_gets_its_own_estimates():
    def make(rng, _):
        kind, tenant = rng.choice("ab"), rng.choice("uvwxyz")
        return 900 if kind + tenant in ("au", "bv") else 10, {"kind": kind, "fields": {"header:tenant": tenant}}
    _assert_split(_made(make), ["header:tenant"] * 2)


def a_number_tells_by_its_size():
    def make(rng, _):
        pages = int(1000 * 2 ** rng.uniform(0, 10))
        return pages / 1500, {"fields": {"json:pages": pages}}
    _assert_split(_made(make), ["size of json:pages"])


def noise_and_ids_are_not_advised():
    def make(rng, _):
        kind = rng.choices("ab", [9, 1])[0]
        return {"a": 10, "b": 900}[kind] * rng.expovariate(1), {"kind": kind}
    advice = _json("advise", _made(make))
    equal((advice["result"], advice["config"], advice["advised"]), ("no_candidate", "", advice["current"]))


def a_field_that_fails_on_the_held_out_jobs_is_not_advised():
    def make(rng, number):
        is_long = rng.random() < 0.1
        return 900 if is_long else 10, {"fields": {"header:op": "report" if is_long and number < 2000 else "ping"}}
    advice = _advice_while_off(_made(make))
    equal((advice["result"], advice["config"]), ("not_confirmed", ""))


def nothing_is_advised_where_nothing_waits():
    def make(rng, _):
        op = rng.choice("ab")
        return {"a": 10, "b": 200}[op], {"fields": {"header:op": op}}
    equal(_json("advise", _made(make), "--workers", "50")["result"], "nothing_waits")


harness.main(globals())
