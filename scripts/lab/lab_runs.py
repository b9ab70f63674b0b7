"""Experiments on real servers as runs, an arm with a seed each. DIR/seed-N/ARM/ gets messages.tsv, with one line per
message, and at last run.json: a run that has one is finished and is not made again, whatever else is there is."""
import argparse
import json
import os
import pathlib
import platform
import re
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.parse
import zlib

from lab_arms import WAYS, clear_queues
from lab_servers import HERE, Failed, Harbinger, conducted, find, start, stop, version_of

# In the folder of the results: a run that does not count is made again, and who loses messages now and then must not look as
# if nothing had been.
FAILURES = "failures.txt"

# --- CPU time -----------------------------------------------------------------------------------


def cpu_s(pid):
    """CPU time that a process has used."""
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text(encoding="ascii", errors="replace").rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class ServersCpu:
    """Of the server that a run has started, and of RabbitMQ where it is our private node and no other run shares it."""

    def __init__(self, server, shares_node=False):
        self.pids = {type(server).__name__.lower(): server.process.pid} if server else {}
        node = os.environ.get("HARBINGER_TEST_NODE_DIR")
        if node and not shares_node:
            self.pids["rabbitmq"] = int((pathlib.Path(node) / "broker.pid").read_text(encoding="ascii"))
        self.before = {name: cpu_s(pid) for name, pid in self.pids.items()}

    def used(self):
        return {name: round(cpu_s(pid) - self.before[name], 2) for name, pid in self.pids.items()}


# --- progress -----------------------------------------------------------------------------------


def in_words(seconds):
    return f"{seconds / 3600:.1f} h" if seconds >= 5400 else f"{seconds / 60:.0f} min" if seconds >= 90 else f"{seconds:.0f} s"


class Progress:
    """A line that changes on a terminal, else one every half a minute. Knows how long runs take."""

    def __init__(self, lab, n_runs):
        self.lab, self.n_runs, self.number, self.took, self.seconds = lab, n_runs, 0, [], lab.options.seconds
        self.label, self.began, self.told = "", 0, 0

    def begin(self, label):
        self.number += 1
        self.label, self.began, self.told = f"{label} ({self.number} of {self.n_runs})", time.monotonic(), time.monotonic()

    def left(self):
        each = sum(self.took) / len(self.took) if self.took else self.seconds * 1.1 + 5
        return max(0, each - (time.monotonic() - self.began)) + each * (self.n_runs - self.number)

    def show(self, at):
        text = (f"{self.label}: {max(0, at['at_s']):.0f} s, {at['done']:,} of {at['messages']:,} done, "
                f"{at['submitted'] - at['done']:,} waiting; about {in_words(self.left())} left")
        if sys.stderr.isatty():
            print(f"\r{text}\033[K", end="", file=sys.stderr, flush=True)
        elif time.monotonic() - self.told >= 30:
            self.told += 30
            self.lab.say(text)

    def end(self):
        self.took.append(time.monotonic() - self.began)
        if sys.stderr.isatty():
            print("\r\033[K", end="", file=sys.stderr, flush=True)


# --- one run ------------------------------------------------------------------------------------


def as_words(values):
    """NAME=VALUE, as the program prodflow takes them."""
    return [f"{name}={value}" for name, value in values.items()]


def call(command):
    """Runs a program of ours to its end; what it prints."""
    done = subprocess.run(list(map(str, command)), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        raise Failed(done.stderr.strip())
    return done.stdout


def require_running(server):
    """A sidecar has no client that would notice its end."""
    if server and server.process.poll() is not None:
        raise Failed(f"{type(server).__name__} has ended with code {server.process.returncode}")


def serve(words, folder, server, progress):
    """Producers and workers, until all is done; what they have measured."""
    process = start([find("prodflow"), *as_words(words)], folder / "prodflow.log", stdout=subprocess.PIPE)
    last = {}
    try:
        for line in process.stdout:
            require_running(server)
            last = json.loads(line)
            if "at_s" in last:
                progress.show(last)
        if process.wait() != 0 or "completed" not in last:
            require_running(server)
            raise Failed((folder / "prodflow.log").read_text(encoding="utf-8", errors="replace").strip() or "prodflow ended")
    finally:
        stop(process)
        process.stdout.close()
    return last


def counters(server):
    """What a harbingerd has learned and served; of other servers nothing."""
    if not isinstance(server, Harbinger):
        return {}
    status = server.status()
    broker = {name: value for name, value in (status["broker"] or {}).items() if name not in ("proxy", "rpc")}
    return {"predictor": status["predictor"], "broker": broker, "spill": status.get("spill")}


PRIVATE = "private"  # a node that goes with the program


def node_of(uri):
    """Which RabbitMQ, without a password. Private nodes have another port each, and are all the same."""
    if os.environ.get("HARBINGER_TEST_NODE_DIR") and uri == os.environ.get("HARBINGER_TEST_AMQP"):
        return PRIVATE
    return urllib.parse.urlsplit(uri).netloc.rpartition("@")[2]


def read_run(path):
    """A run.json. It may be empty or cut short where the machine has lost its power."""
    try:
        run = json.loads(path.read_text(encoding="utf-8"))
    except ValueError:
        run = None
    if not isinstance(run, dict) or "seed" not in run:
        raise Failed(f"{path} is damaged; delete it, and the same command makes that run again")
    return {"node": PRIVATE, **run}  # the first runs did not say where


def machine(uri):
    with open("/proc/cpuinfo", encoding="utf-8", errors="replace") as file:
        models = [line.split(":", 1)[1].strip() for line in file if line.startswith("model name")]
    return {"cpu": models[0] if models else platform.machine(), "cores": os.cpu_count(), "kernel": platform.release(),
            "rabbitmq": version_of(uri), "harbinger": f"{zlib.crc32(find('harbingerd').read_bytes()):08x}"}


# --- all of them --------------------------------------------------------------------------------


class Lab:
    """An experiment. Those below say what is special about it."""
    name = ""  # as in `harbinger lab NAME`
    judges = {}  # the experiments that judge the runs, and where each keeps its figures for `harbinger lab report`
    shares_node = False  # several runs use RabbitMQ at the same time

    def __init__(self, options):
        self.options, self.node = options, node_of(options.uri)
        self.machine = None

    def flow(self, seed):
        """What must be the same for runs to be compared; the program prodflow knows these words."""
        raise NotImplementedError

    def required_of(self, seed):
        """The part of the flow that a finished run of this seed must match to stay in the folder."""
        return self.flow(seed)

    def words(self, _seed):
        """Further words for it, or others than those of the flow."""
        return {}

    def prepare(self, arm, _seed, _scratch):
        """The arm as it is run; `scratch` is a folder for it."""
        return arm

    def complete(self, result, folder):
        """Adds to the result what the run's files tell. It raises Failed if the run does not count."""

    def refuse(self, result):
        """Why the run does not count; "" where it does."""
        return ""

    def keep(self, server, folder):
        """Saves what else the server knows at the end of a run."""

    def describe(self, result):
        raise NotImplementedError

    def loads(self):
        """Lines that end the summary."""
        return []

    def say(self, text):
        print(f"lab {self.name}: {text}", file=sys.stderr, flush=True)

    def run(self, arm, seed, progress):
        options = self.options
        folder = options.out / f"seed-{seed}" / arm.name
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        clear_queues(options.uri)
        server, words = None, {}
        with tempfile.TemporaryDirectory(prefix="lab-runs.") as scratch:
            arm = self.prepare(arm, seed, pathlib.Path(scratch))
            try:
                server, words = WAYS[arm.way](arm, options.uri, pathlib.Path(scratch) if arm.way == "redis" else folder)
                if arm.levels:
                    words["levels"] = arm.levels if isinstance(arm.levels, str) else ",".join(
                        f"{name}:{level}" for name, level in arm.levels.items())
                used = ServersCpu(server, self.shares_node)
                words = {**self.flow(seed), **self.words(seed), **words, "prefetch": arm.prefetch, "table": folder / "messages.tsv"}
                result = serve(words, folder, server, progress)
                self.complete(result, folder)
                if why := self.refuse(result):
                    raise Failed(why)
                result["cpu_s"].update(used.used())
                result["harbinger"] = counters(server)
                self.keep(server, folder)
            except Failed as why:
                with open(options.out / FAILURES, "a", encoding="utf-8") as file:
                    print(f"seed {seed}, {arm.name}: {str(why).splitlines()[0]}", file=file)
                raise
            finally:
                if server is not None:
                    server.stop()
                clear_queues(options.uri)
        result = {"benchmark": self.name, "arm": arm.name, "what": arm.words, "node": self.node, **self.flow(seed), **result,
                  "settings": arm.settings, "prefetch": arm.prefetch, "machine": self.machine}
        part = folder / "run.json.part"
        part.write_text(json.dumps(result, indent=1) + "\n", encoding="utf-8")
        part.rename(folder / "run.json")
        return result

    def finished(self):
        """What is there, by seed and arm. Runs of another flow, or on another RabbitMQ, must not be compared with ours."""
        runs = {}
        for path in sorted(self.options.out.glob("seed-*/*/run.json")):
            there = read_run(path)
            runs[path.parent.parent.name, path.parent.name] = there
            for name, value in {"node": self.node, **self.required_of(there["seed"])}.items():
                if there.get(name) != value:
                    raise Failed(f"{self.options.out} has runs with {name.replace('_', '-')} {shown(there.get(name))}, not "
                                 f"{shown(value)}; another --out is needed")
        return runs

    def check_tables(self):
        """A table that was cut at the end of a line looks whole, and lacks just the messages of the backlog."""
        for (seed, arm), run in self.finished().items():
            table = self.options.out / seed / arm / "messages.tsv"
            rows = len(table.read_bytes().splitlines()[1:])
            written = len(range(0, run["messages"], self.words(run["seed"]).get("every", 1)))
            if rows != written:
                raise Failed(f"{table} has {rows} of {written} rows; delete its folder, and the same command makes that run again")

    def plan(self):
        """Each seed begins with another arm, so that none always has the machine as it is at the start."""
        runs, arms = [], self.options.arms
        for seed in self.options.seeds:
            turn = 0 if self.options.in_order else seed % len(arms)
            runs += [(seed, arm) for arm in arms[turn:] + arms[:turn]]
        there = self.finished()
        return [(seed, arm) for seed, arm in runs if (f"seed-{seed}", arm.name) not in there]

    def notes(self):
        """What is to be known beside the figures."""
        runs = self.finished().values()
        of = {"versions of RabbitMQ": {run["machine"]["rabbitmq"] for run in runs},
              "builds of Harbinger": {run["machine"].get("harbinger") for run in runs if run["harbinger"]}}
        return ["", f"every message of these runs was done, {sum(run['repeated'] for run in runs)} more than once",
                *(f"{len(there)} {what} are compared" for what, there in of.items() if len(there) > 1)]

    def failures(self):
        path = self.options.out / FAILURES
        return ["", "runs that did not count:", *path.read_text(encoding="utf-8").splitlines()] if path.exists() else []

    def judged(self, name, folder):
        """The tables that `harbinger lab judge` prints for an experiment. It saves its figures in `folder`."""
        return call([find("harbinger"), "lab", "judge", experiment(name), self.options.out, "--out", folder])

    def judge(self):
        """Writes summary.txt, and what `harbinger lab report` needs, out of all finished runs."""
        out, texts, there = self.options.out, [], {arm for _, arm in self.finished()}
        for name, folder in self.judges.items():
            if not there & set(re.findall(r"(?:arm|base): ([\w-]+)", experiment(name).read_text(encoding="utf-8"))):
                continue
            texts.append(self.judged(name, out / folder))
        text = "\n".join([*texts, *self.loads(), *self.notes(), *self.failures()]) + "\n"
        (out / "summary.txt").write_text(text, encoding="utf-8")
        return text

    def run_all(self):
        self.check_tables()
        runs, failures = self.plan(), 0
        self.machine = machine(self.options.uri)
        progress = Progress(self, len(runs))
        for seed, arm in runs:
            progress.begin(f"seed {seed}, {arm.name}")
            try:
                said = self.describe(self.run(arm, seed, progress))
                self.judge()
            except Failed as why:
                said, failures = f"does not count: {why}", failures + 1
            progress.end()
            self.say(f"{progress.label}: {said}")
        if self.finished():
            print(self.judge(), end="")
        if failures:
            raise Failed(f"{failures} of {len(runs)} runs do not count; the same command makes them again")


def shown(value):
    return value if isinstance(value, (str, type(None))) else f"{value:g}"


def experiment(name):
    for folder in (HERE / "../../config/experiments", HERE / "../../share/doc/harbinger/examples/experiments"):
        if (folder / name).exists():
            return folder / name
    raise Failed(f"the experiment {name} is not where it was installed")


# --- the command line ---------------------------------------------------------------------------


def numbers(text):
    return [int(word) for word in text.split(",")]


def chosen_from(arms):
    """The type of --arms."""
    def choose(text):
        if text == "help":
            print(*(f"{arm.name:<32}{arm.words}" for arm in arms.values()), sep="\n")
            sys.exit()
        unknown = [name for name in text.split(",") if name not in arms]
        if unknown:
            raise argparse.ArgumentTypeError(f"'{unknown[0]}' is not one of {', '.join(arms)}")
        return [arms[name] for name in text.split(",")]
    return choose


def within(low, high):
    def value(text):
        number = float(text)
        if not low <= number <= high:
            raise argparse.ArgumentTypeError(f"from {low} to {high}")
        return number
    return value


def parser_of(name, doc, arms, usual=None):
    """With the options that all experiments have; `usual` are the arms that are run unless others are asked for."""
    parser = argparse.ArgumentParser(prog=f"harbinger lab {name}", description=doc,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--uri", default=os.environ.get("HARBINGER_TEST_AMQP"),
                        help="the RabbitMQ to use; its queues *lab.prodflow* are deleted and created [a private node]")
    parser.add_argument("--out", type=pathlib.Path, default=pathlib.Path(f"{name}-results"), help=f"folder [{name}-results]")
    parser.add_argument("--arms", type=chosen_from(arms), default=[arms[arm] for arm in usual or arms],
                        help=f"the arms to run; 'help' lists them [{','.join(usual) if usual else 'all'}]")
    return parser


def main(lab, parser, program):
    options = parser.parse_args()
    if options.uri and not options.uri.startswith("amqp://"):
        parser.error("--uri: amqp://... is expected; producers and workers speak no TLS")
    with conducted(lab.name, program, options):
        lab(options).run_all()
