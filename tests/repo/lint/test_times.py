"""A test run records the times of each program, and ends with the ten largest."""
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402

PROJECT = """
project('times')
add_test_setup('all')
test('works', find_program('/usr/bin/python3'), args: ['-c', 'import time\\nwhile time.process_time() < 0.5: pass'])
test('has a node', find_program('sh'), args: ['-c', 'echo $((3 * $(getconf CLK_TCK))) >> "$RABBIT_NODE_TICKS"'])
test('fails', find_program('false'))
"""
RUNNER = f"""
logs=logs
. scripts/lib/steps.sh
suites step build {harness.ROOT}/scripts/lib/run-suites build step
list_times
finish
"""


def _times(*words):
    return subprocess.run([sys.executable, harness.ROOT / "scripts/lib/times.py", *words], stdout=subprocess.PIPE, text=True,
                          check=True).stdout


def a_run_records_each_programs_own_time_and_that_of_its_nodes():
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        (folder / "scripts").symlink_to(harness.ROOT / "scripts")
        (folder / "meson.build").write_text(PROJECT, encoding="ascii")
        subprocess.run(["meson", "setup", "build"], cwd=folder, stdout=subprocess.DEVNULL, check=True)
        said = subprocess.run(["bash", "-c", RUNNER], cwd=folder, stdout=subprocess.PIPE, text=True, check=False).stdout
        rows = [line.split("\t") for line in (folder / "logs/times.tsv").read_text(encoding="utf-8").splitlines()]
    times = {row[4]: tuple(map(float, row[:3])) for row in rows}
    equal(sorted(times), ["fails", "has a node", "works"], "the programs")
    cpu, rabbitmq, elapsed = times["works"]
    assert 0.45 <= cpu and 0.45 <= elapsed and rabbitmq == 0, times  # the kernel rounds CPU time down to ticks
    assert times["has a node"][0] >= times["has a node"][1] == 3, times
    assert re.search(r"the most CPU time\n.* has a node \(step\)\n.* works \(step\)\n", said), said
    equal(said.splitlines()[-1], "2 passed, 1 failed, 0 skipped", "the last line")


def a_node_is_charged_only_for_what_it_has_used_since_the_last_charge():
    """This process plays the node."""
    def own_ticks():
        return sum(map(int, pathlib.Path("/proc/self/stat").read_text(encoding="ascii").split()[13:15]))

    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        for file, text in ("facts", "root=\n"), ("broker.pid", str(os.getpid())), ("ticks", ""):
            (folder / file).write_text(text, encoding="ascii")
        while (least := own_ticks()) < 10:
            pass
        for _ in range(2):
            subprocess.run([harness.ROOT / "scripts/lab/rabbit-node", "charge", folder], check=True,
                           env={**os.environ, "RABBIT_NODE_TICKS": str(folder / "ticks")})
        charges = list(map(int, (folder / "ticks").read_text(encoding="ascii").split()))
    assert len(charges) == 2 and least <= charges[0] <= sum(charges) <= own_ticks(), charges


def the_report_has_the_ten_largest_of_each_kind():
    with tempfile.TemporaryDirectory() as name:
        log, table = pathlib.Path(name, "log.json"), pathlib.Path(name, "times.tsv")
        tests = [{"name": f"unit / p{n}", "duration": 100 - n, "stderr": f"text# CPU seconds: {n}.00 own, 1.00 RabbitMQ\n"}
                 for n in range(12)] + [{"name": "killed", "duration": 500}]
        log.write_text("".join(json.dumps(test) + "\n" for test in tests), encoding="ascii")
        _times("0", table, "step", log)
        _times(str(log.stat().st_mtime + 1), table, "a step that left an older log", log)
        said = _times(table)
    assert said.startswith("== 13 test programs used 78 CPU seconds, 12 of them in RabbitMQ"), said
    equal(re.findall(r"(\w+) \(step\)", said), [f"p{n}" for n in range(11, 1, -1)] + ["killed"] + [f"p{n}" for n in range(9)])


harness.main(globals())
