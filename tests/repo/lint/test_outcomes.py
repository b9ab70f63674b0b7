"""What scripts/test says about tests that fail or are skipped, and which tests the short set has."""
import contextlib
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
project('outcomes')
add_test_setup('all')
test('a program', find_program('lib/needs'), args: ['{needs}', '/usr/bin/python3', files('program.py')], protocol: 'tap',
  suite: 'some', timeout: {timeout}, env: {{'PYTHONPATH': meson.project_source_root() / 'lib'}})
"""
PROGRAM = """
import atexit, os, sys, time, harness
atexit.register(print, "with-rabbit: exit code 1; the end of the node's log:\\naccepting AMQP connection", file=sys.stderr)
def passes():
    pass
def second():
    {statement}
harness.main(globals())
"""
SCRIPTS_TEST = "logs=logs; . scripts/lib/steps.sh; suites step build scripts/lib/run-suites build step {}; finish"


@contextlib.contextmanager
def _project(statement="pass", needs="", timeout=120):
    """Yields a function that runs a shell command in the project, and returns its exit status and its lines."""
    def run(command=SCRIPTS_TEST.format("")):
        done = subprocess.run(["bash", "-c", command], cwd=folder, stdout=subprocess.PIPE, text=True, check=False)
        return done.returncode, done.stdout.splitlines()

    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        (folder / "scripts").symlink_to(harness.ROOT / "scripts")
        (folder / "lib").symlink_to(harness.ROOT / "tests/lib")
        (folder / "meson.build").write_text(PROJECT.format(needs=needs, timeout=timeout), encoding="ascii")
        (folder / "program.py").write_text(PROGRAM.format(statement=statement), encoding="ascii")
        equal(run("meson setup build")[0], 0, "the exit status of meson setup")
        yield run


def _expect(result, status, counts, *wanted):
    equal((result[0], result[1][-1]), (status, counts), f"the end of {result[1]}")
    for line in wanted:
        assert line in result[1], result[1]
    assert not any("accepting AMQP" in line for line in result[1]), result[1]


def a_failure_shows_its_assertion_and_a_command_that_repeats_only_that_test():
    with _project("assert 1 + 1 == 3") as run:
        result = run()
        _expect(result, 1, "1 passed, 1 failed, 0 skipped", "FAILED a program: second",
                "    because: program.py:7: AssertionError: assert 1 + 1 == 3")
        status, lines = run(next(line for line in result[1] if "repeat it: " in line).split(": ", 1)[1])
    equal((status, set(re.findall(r"# (passes|second): ", "\n".join(lines)))), (1, {"second"}), "the repeated tests")


def a_long_message_keeps_its_start_and_its_end():
    with _project(r"assert False, 'Traceback\n' + 'a frame\n' * 1000 + 'KeyError: 7'") as run:
        line = next(line for line in run()[1] if "because: " in line)
    assert re.fullmatch(r"    because: program.py:7: AssertionError: Traceback .{,600} \[\.\.\.] .{,600} KeyError: 7", line), line


def a_program_that_dies_fails_with_its_last_words():
    with _project("print('out of memory', file=sys.stderr); atexit._run_exitfuncs(); os._exit(3)") as run:
        _expect(run(), 1, "1 passed, 1 failed, 0 skipped", "FAILED a program", "    out of memory")


def a_program_that_hangs_fails():
    with _project("time.sleep(600)", timeout=1) as run:
        status, lines = run()
    assert status == 1 and lines[lines.index("FAILED a program") + 1].startswith("    TIMEOUT after"), lines


def a_run_without_any_test_fails():
    with _project() as run:
        _expect(run(SCRIPTS_TEST.format("--suite=none")), 1, "0 passed, 1 failed, 0 skipped")


def a_selection_that_names_no_test_fails():
    with _project() as run:
        _expect(run(SCRIPTS_TEST.format("--test-args 'passes third'")), 1, "0 passed, 1 failed, 0 skipped",
                "    no test has 'third' in its name")


def a_test_that_does_not_apply_is_listed_with_the_reason():
    with _project("raise harness.Skip('only on RabbitMQ 5')") as run:
        _expect(run(), 0, "1 passed, 0 failed, 1 skipped", "skipped a program: second (only on RabbitMQ 5)")


def a_missing_requirement_is_a_skip_for_meson_and_a_failure_for_the_script():
    for project, passed in (_project("harness.need('sh', 'no-such-tool')"), 1), (_project(needs="sh no-such-tool"), 0):
        with project as run:
            equal(run("meson test -C build")[0], 0, "the exit status of meson test")
            equal(run("scripts/lib/run-suites build step")[0], 1, "the exit status for scripts/ci")
            _expect(run(), 1, f"{passed} passed, 1 failed, 0 skipped", "    missing requirement: no-such-tool is not installed")


def only_rabbitmq_3_skips_the_tests_of_rabbitmq_4():
    for version, is_skipped in ("3.13.7", True), ("4.2.5", False):
        with tempfile.TemporaryDirectory() as root:
            pathlib.Path(root, f"lib/rabbitmq/plugins/rabbit_common-{version}").mkdir(parents=True)
            said = subprocess.check_output([harness.ROOT / "tests/lib/needs", "rabbitmq4", "echo", "ran"], text=True,
                                           env={**os.environ, "HARBINGER_RABBITMQ_ROOT": root})
        equal((said.startswith("1..0 # SKIP"), said == "ran\n"), (is_skipped, not is_skipped), version)


def the_default_setup_has_only_the_short_set_and_the_other_has_every_program():
    """Meson can only exclude suites from a setup, so a new suite would join the short set unnoticed."""
    def listed(*options):
        said = subprocess.check_output(["meson", "test", "-C", harness.BUILD, "--no-rebuild", "--list", *options], text=True)
        return re.findall(r"^harbinger:(\S+) / (.*)$", said, re.M)

    equal({suite for suite, _ in listed()}, {"unit", "unit+slow", "script", "fuzz", "sim", "sim+slow", "short"},
          "the suites of the short set")
    defined = json.loads((harness.BUILD / "meson-info/intro-tests.json").read_text(encoding="utf-8"))
    equal({name for _, name in listed("--setup", "all")}, {test["name"] for test in defined}, "the programs of --setup all")


harness.main(globals())
