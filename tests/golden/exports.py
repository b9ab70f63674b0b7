#!/usr/bin/python3
"""exports.py HARBINGER: each kind of log, in each log service's layout and in any order, gives the trace of the same jobs."""
import csv
import datetime
import gzip
import io
import itertools
import json
import random
import subprocess
import sys

EPOCH = 1796125170
# The pod, the class, the start and the duration. The reports overlap, so that only their pods tell them apart.
JOBS = [("a", "report", 0, 12), ("b", "report", 1, 4), ("b", "mail", 5, 1), ("b", "mail", 6, 0), ("a", "mail", 12, 2),
        ("a", "report", 30, 9)]
# A start and an end. Most have no time of their own.
LOGS = {
    "Celery": ("Task {key}[{id}] received", "Task {key}[{id}] succeeded in {s}s: 'a, \"b\"'"),
    "Symfony": ("Received message {key}", "{key} was handled successfully (acknowledging to transport)."),
    "Laravel 8": ("[{at}][{id}] Processing: {key}", "[{at}][{id}] Processed:  {key}"),
    "Laravel": ("  {at} {key} .... RUNNING", "  {at} {key} .... {s}s DONE"),
    "Sidekiq": ("pid=7 class={key} jid={id} INFO: start", "pid=7 class={key} jid={id} elapsed={s} INFO: done"),
    "Active Job": ("Performing {key} (Job ID: {id}) from Q(a)", "Performed {key} (Job ID: {id}) from Q(a) in {s}000ms"),
    "JSON": (None, '{{"task":"{key}","duration":{s}}}'),
    "logfmt": (None, 'task={key} note="a, b" took={s}s'),
}


def date(at, form="%Y-%m-%dT%H:%M:%S.000Z"):
    return datetime.datetime.fromtimestamp(at, datetime.timezone.utc).strftime(form)


def lines_of(log, jobs=JOBS):
    """(time, pod, text), oldest first."""
    return sorted(((at, pod, form.format(key=key, id=i, s=s, at=date(at, "%Y-%m-%d %H:%M:%S")))
                   for i, (pod, key, start, s) in enumerate(jobs)
                   for form, at in zip(LOGS[log], (EPOCH + start, EPOCH + start + s)) if form), key=lambda line: line[0])


def streams(lines):
    return [(pod, [(at, text) for at, own, text in lines if own == pod]) for pod in "ab"]


def table(header, rows, separator=","):
    out = io.StringIO()
    csv.writer(out, delimiter=separator).writerows([header, *rows])
    return out.getvalue()


def loki(lines):
    return {"status": "success", "data": {"resultType": "streams", "result": [
        {"stream": {"pod": pod}, "values": [[f"{at}000000000", text] for at, text in own]} for pod, own in streams(lines)],
        "stats": {"summary": {"execTime": 0.1}}}}


def otlp(lines, fields=lambda text: {"body": {"stringValue": text}}):
    return {"resourceLogs": [{
        "resource": {"attributes": [{"key": "k8s.pod.name", "value": {"stringValue": pod}}]},
        "scopeLogs": [{"scope": {"name": "app"}, "logRecords": [
            {"timeUnixNano": "0", "observedTimeUnixNano": f"{at}000000000", **fields(text)} for at, text in own]}]}
        for pod, own in streams(lines)]}


def datadog(lines, fields=lambda text: {"message": text}):
    return {"data": [{"id": "x", "type": "log", "attributes": {"host": pod, "timestamp": date(at), **fields(text)}}
                     for at, pod, text in lines], "meta": {"elapsed": 7, "page": {"after": "x"}}}


def multi_line(lines):
    return [{"time": at, "host": pod, "message": "\n".join(line[2] for line in group)}
            for (at, pod), group in itertools.groupby(lines, lambda line: line[:2])]


LAYOUTS = {
    "Loki": loki,
    "OpenTelemetry": otlp,
    "Datadog": datadog,
    "multi-line messages": multi_line,
    "CloudWatch": lambda lines: {"events": [
        {"logStreamName": pod, "timestamp": at * 1000, "message": text} for at, pod, text in lines],
        "searchedLogStreams": [{"logStreamName": "a"}], "nextToken": "x"},
    "CloudWatch subscription": lambda lines: "".join(json.dumps(
        {"logStream": pod, "subscriptionFilters": ["all"], "logEvents": [
            {"timestamp": at * 1000, "message": text} for at, text in own]}) for pod, own in streams(lines)),
    "Logs Insights": lambda lines: {"results": [
        [{"field": name, "value": value} for name, value in (("@timestamp", date(at)), ("@message", text), ("@logStream", pod))]
        for at, pod, text in lines], "statistics": {"recordsMatched": 1.0}, "status": "Complete"},
    "Elasticsearch": lambda lines: {"took": 3, "_shards": {"total": 1}, "hits": {"total": {"value": 1}, "hits": [
        {"_source": {"@timestamp": date(at), "message": text, "host": {"name": pod}}, "sort": [at]} for at, pod, text in lines]}},
    "Google Cloud": lambda lines: [
        {"resource": {"labels": {"pod_name": pod}}, "textPayload": text, "timestamp": date(at)} for at, pod, text in lines],
    "Azure": lambda lines: {"tables": [{
        "name": "PrimaryResult", "columns": [{"name": name} for name in ("TimeGenerated", "PodName", "LogMessage")],
        "rows": [[date(at), pod, text] for at, pod, text in lines]}]},
    "Splunk": lambda lines: "".join(
        json.dumps({"result": {"_raw": text, "_time": date(at), "host": pod}}) + "\n" for at, pod, text in lines),
    "CSV": lambda lines: table(["@message", "@timestamp", "@logStream"], [(text, date(at), pod) for at, pod, text in lines]),
    "Kibana CSV": lambda lines: table(["@timestamp", "host.name", "message"], [
        (date(at, "%b %d, %Y @ %H:%M:%S.000"), pod, text) for at, pod, text in lines], ";"),
    "docker compose": lambda lines: "".join(f"{pod}-1 | {date(at)} {text}\n" for at, pod, text in lines),
}


def text_of(page, indent=None):
    return page if isinstance(page, str) else json.dumps(page, indent=indent) + "\n"


def convert(log, *options):
    return subprocess.run([sys.argv[1], "trace", "convert", "-", "--out", "-", *options], capture_output=True,
                          input=log if isinstance(log, bytes) else text_of(log).encode(), check=False)


def trace_of(jobs):
    done = convert(table(["pod", "key", "arrival", "duration"], jobs))
    done.check_returncode()
    return done.stdout


def difference(want, log, *options):
    done = convert(log, *options)
    if done.returncode == 0 and done.stdout == want and b"rows" not in done.stderr:
        return ""
    return f"another result: {done.stderr.decode()}"


def says(status, words, log):
    done = convert(log)
    return "" if done.returncode == status and words in done.stderr.decode() else f"{done.returncode}: {done.stderr.decode()}"


def pairs(text):
    return [{"key": name, "value": {"stringValue" if name == "task" else "intValue": str(value)}}
            for name, value in json.loads(text).items()]


def later(lines):
    """The lines with times in milliseconds, as CloudWatch's JSON and as CSV."""
    return ({"events": [{"logStreamName": pod, "timestamp": at * 1000 + 250, "message": text} for at, pod, text in lines]},
            table(["@timestamp", "@logStream", "@message"],
                  [(date(at, "%Y-%m-%d %H:%M:%S.250"), pod, text) for at, pod, text in lines]))


def overlapping_exports():
    """An entry of an export counts as often as one page has it, whatever it holds."""
    jobs = [*JOBS, ("a", "mail", 40, 1), ("a", "mail", 40, 1), ("b", "mail", 50, 1)]
    for log, (i, layout) in itertools.product(("Symfony", "Laravel", "JSON", "logfmt"), enumerate(("JSON", "CSV"))):
        lines = lines_of(log, jobs)
        for name, pages in {"one entry": (lines[:3], lines[2:]), "identical jobs": (lines[:-1], lines[-3:]),
                            "all entries": (lines[::-1], lines[::-1])}.items():
            joined = "".join(text_of(later(page)[i]) for page in pages)
            yield f"{log} in {layout} pages that share {name}", difference(trace_of(jobs), joined)


def overlapping_rows():
    """Tables and records do not show their pages, so equal rows are copies only if no two jobs could have made them."""
    jobs = [("a", "report" if i % 3 else "mail", 10 * i, 1 + i % 4) for i in range(12)]
    jobs.insert(5, jobs[5])
    header, want = ["pod", "task", "start", "duration"], trace_of(jobs)
    forms = {"CSV": lambda rows: table(header, rows),
             "JSON": lambda rows: "".join(text_of(dict(zip(header, row))) for row in rows),
             "logfmt": lambda rows: "".join("pod={} task={} start={} took={}s\n".format(*row) for row in rows)}
    for (form, write), (name, pages) in itertools.product(forms.items(), {
        "in order": (jobs[:4], jobs[2:9], jobs[6:]),
        "in reverse": (jobs[7:], jobs[3:10], jobs[:5]),
        "with the newest row first": (jobs[7::-1], jobs[:3:-1]),
        "that contain each other": (jobs[:4], jobs[:8], jobs, jobs[3:8]),
    }.items()):
        yield f"pages of {form} {name}", difference(want, "".join(map(write, pages)))
    yield "repeated rows are counted", says(0, "ignoring 13 of the lines", table(header, jobs * 2))

    def has(n_jobs, columns, rows):
        return says(0, f"{n_jobs} jobs,", table(columns.split(), [row.split() for row in rows]))

    yield "a row with an id counts once", has(2, "id task start duration", ["7 mail 10 2", "8 mail 10 2", "8 mail 10 2"])
    yield "so does a record that ends in the same microsecond", says(0, "2 jobs,", "".join(
        f"task=mail end={at} took=2s\n" for at in (9.000123, 9.000123, 20)))
    yield "a retry counts", has(2, "id task start duration", ["7 mail 10 2", "7 mail 15 2"])
    yield "also within the same second", has(2, "id task start duration", ["7 mail 10 0"] * 2)
    yield "also if the row has only the job's arrival", has(2, "id task arrival duration", ["7 mail 10 30"] * 2)
    yield "a batch counts in full", has(7, "task start duration", ["mail 9.000123 1", "report 9.000123 5"] * 3 + ["mail 20 1"])
    one, other = ([f"mail {at} 1" for at in times] for times in ((1, 2, 3, 4, 6, 8), (0, 2, 3, 4, 5, 8)))
    yield "two workers that keep the same pace for a while count both", has(12, "task start duration", one + other)
    busy = sorted(((f"k{s}", end - s, s) for seed in range(4) for spans in [random.Random(seed).choices((1, 1, 1, 5), k=2000)]
                   for s, end in zip(spans, itertools.accumulate(spans))), key=lambda job: job[1] + job[2])
    yield "so do four whose rows repeat by chance", says(0, "8000 jobs,", table(header[1:], busy))
    twice = [(pod, *job[1:]) for pod in "ab" for job in jobs]
    yield "so do rows that differ only in a column that is not read", says(0, "26 jobs,", table(header, twice))
    said = subprocess.run([sys.argv[1], "simulate", "-"], input=table(header, jobs[:5] * 2), capture_output=True, text=True,
                          check=True)
    yield "a copy does not count as a second worker", "" if "workers: 1," in said.stdout else said.stdout


def checks():
    """Yields each name, with what is wrong."""
    want = trace_of(JOBS)
    for seed, (log, (name, layout)) in enumerate(itertools.product(LOGS, LAYOUTS.items())):
        lines = lines_of(log)[::-1]
        yield f"{log} in {name}, newest first", difference(want, text_of(layout(lines), seed % 3))
        random.Random(seed).shuffle(lines)
        pages = "".join(text_of(layout(page)) for page in (lines[:3], [], lines[3:]))
        yield f"{log} in {name}, shuffled pages", difference(want, gzip.compress(pages.encode()))

    celery, records = lines_of("Celery")[::-1], lines_of("JSON")
    for name, log in {
        "OpenTelemetry's attributes": otlp(records, lambda text: {"body": {"stringValue": "done"}, "attributes": pairs(text)}),
        "OpenTelemetry's map": otlp(records, lambda text: {"body": {"kvlistValue": {"values": pairs(text)}}}),
        "Datadog's attributes": datadog(records, lambda text: {"attributes": json.loads(text)}),
        "a table of jobs": {"tables": [{"columns": ["pod", "task", "start", "duration"], "rows": JOBS}]},
        "pages of jobs": "".join(text_of({"data": [{"task": key, "start": at, "took": s}]}) for _, key, at, s in JOBS),
        "jobs with lists": [{"events": [[date(EPOCH), "sent"]], "task": key, "start": at, "took": s} for _, key, at, s in JOBS],
        "an array of pages": [loki(celery[:5]), loki(celery[5:])],
        "an array of strings": [f"{date(at)} {text}" for at, _, text in celery],
        "an unknown layout": {"found": {"items": [[date(at), "x", text] for at, _, text in celery]}},
        "records behind a blank": loki([(at, pod, " " + text) for at, pod, text in records]),
        "titles in words": table(["Time", "Log Stream", "Log Message"], lines_of("Symfony")),
        "Docker's JSON in Loki": loki([(at, pod, json.dumps({"log": text + "\n"})) for at, pod, text in celery]),
    }.items():
        yield name, difference(want, log)
    for log in "Celery", "Sidekiq", "Active Job", "Laravel 8":
        lines = lines_of(log)[::-1]
        yield f"{log} in pages that overlap", difference(want, text_of(loki(lines[:8])) + text_of(loki(lines[4:])))

    shared = [("a", "mail", 2 * i, 5) for i in range(200)]
    lines = lines_of("Symfony", shared)
    pages = "".join(text_of(loki(lines[first:first + 100])) for first in (0, 200, 100, 300))
    yield "several workers in pages that are out of order", difference(trace_of(shared), pages)

    many = [("a", "mail", i, 1) for i in range(900)]
    padded = [(at, pod, text + " " * 10000) for at, pod, text in lines_of("Celery", many)]
    yield "one line of more than 16 MiB", difference(trace_of(many), loki(padded[::-1]))
    noisy = [(EPOCH + 99, "a", "heartbeat " * 20)] * 1000 + celery
    yield "jobs behind many other lines", difference(want, LAYOUTS["CloudWatch"](noisy), "--format", "worker-log")

    portal = table(["TimeGenerated [UTC]", "LogMessage"], [(date(at, "%m/%d/%Y, %I:%M:%S %p"), text) for at, _, text in celery])
    yield "an ambiguous date is refused", says(1, "add --date-order", portal)
    yield "and its advice works", difference(want, portal, "--format", "worker-log", "--date-order", "mdy")
    yield "a truncated export is refused", says(1, "cut off", text_of(loki(celery))[:-200])
    yield "a damaged entry is counted", says(0, "bad rows: 1 not a JSON", text_of(loki(celery)).replace("received", "\\x", 1))
    strings = text_of([f"{date(at)} {text}" for at, _, text in celery])
    yield "so is a truncated line of JSON", says(0, "bad rows: 1 not a JSON", strings[:-9])
    yield "repeated lines are counted", says(0, "ignoring 12 of the lines", loki(celery * 2))


def main():
    results = [*checks(), *overlapping_exports(), *overlapping_rows()]
    print(f"1..{len(results)}")
    for number, (name, wrong) in enumerate(results, 1):
        print(f"{'not ok' if wrong else 'ok'} {number} - {name}", *wrong.splitlines(), sep="\n# ")
    return int(any(wrong for _, wrong in results))


if __name__ == "__main__":
    sys.exit(main())
