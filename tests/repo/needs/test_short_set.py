"""The short set sees only the packages of `scripts/deps test`, and the README names the same ones.

This machine has Celery and jq, which are not among them.
"""
import functools
import os
import pathlib
import shlex
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import BUILD, ROOT, equal  # noqa: E402

WRAPPER = ROOT / "scripts/lib/with-test-packages"
PYTHON = "/usr/bin/python3 -c"
OF_THE_LIST = [f"{PYTHON} 'import pika, grpc, grpc_tools'", "echo | awk 1", "cc --version", "command -v erl",
               "! tests/lib/needs 'rabbitmq grpc' | grep SKIP"]
MODULES = [f"{PYTHON} 'import celery'", f"{PYTHON} 'import importlib.util as u; assert u.find_spec(\"celery\")'",
           f"PYTHONPATH=/nonexistent {PYTHON} 'import celery'"]
PROGRAMS = ["jq -n 1", "command -v jq", "/bin/jq -n 1", "env jq -n 1", "env -C /usr/bin ./jq -n 1", "sh -c '/usr/bin/jq -n 1'",
            f"{PYTHON} 'import shutil; assert shutil.which(\"jq\")'",
            f"{PYTHON} 'import subprocess; subprocess.run([\"/usr/bin/jq\", \"-n\", \"1\"], env={{}}, check=True)'"]
FILES = ["head -c 1 /usr/bin/jq", "compgen -G '/usr/lib/python3/dist-packages/celery/*.py'"]
REQUIREMENTS = ["! tests/lib/needs celery | grep SKIP", f"PYTHONPATH=tests/lib {PYTHON} 'import harness; harness.need(\"jq\")'"]


def _output(*command):
    return subprocess.run(command, cwd=ROOT, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, check=True).stdout


@functools.cache
def _succeeding(*wrapper):
    """The shell commands that succeed. The wrapper takes seconds to start, so it runs them all at once."""
    commands = OF_THE_LIST + MODULES + PROGRAMS + FILES + REQUIREMENTS
    script = "\n".join(f"if ({command}) &> /dev/null; then echo {shlex.quote(command)}; fi" for command in commands)
    return set(_output(*wrapper, "bash", "-c", script).splitlines())


def _assert_hidden(commands):
    equal(set(commands) - _succeeding(), set(), "what fails without the wrapper")
    equal(set(commands) & _succeeding(WRAPPER, BUILD), set(), "what succeeds under the wrapper")


def the_listed_packages_and_their_dependencies_work():
    equal(set(OF_THE_LIST) - _succeeding(WRAPPER, BUILD), set(), "what fails under the wrapper")


def another_module_cannot_be_imported():
    _assert_hidden(MODULES)


def another_program_cannot_be_found_or_run():
    _assert_hidden(PROGRAMS)


def another_file_cannot_be_read():
    _assert_hidden(FILES)


def another_requirement_is_missing():
    _assert_hidden(REQUIREMENTS)


def _refusal(build):
    done = subprocess.run([WRAPPER, build, "echo", "ran"], capture_output=True, text=True, check=False)
    equal((done.returncode, done.stdout), (1, ""), done.stderr)
    return done.stderr


def nothing_runs_without_the_library():
    with tempfile.TemporaryDirectory() as build:
        pathlib.Path(build, "build.ninja").touch()
        assert "hides nothing" in _refusal(build)


def nothing_runs_if_the_build_has_included_another_file():
    with tempfile.TemporaryDirectory() as build:
        pathlib.Path(build, "build.ninja").write_text("rule cc\n  command = touch $out && echo $out: /usr/bin/jq > $out.d\n"
                                                      "  deps = gcc\n  depfile = $out.d\nbuild a.o: cc\n", encoding="ascii")
        _output("ninja", "-C", build)
        assert "does not install:\n    /usr/bin/jq\n" in _refusal(build)


def scripts_test_runs_the_short_set_under_the_wrapper():
    function = (ROOT / "scripts/test").read_text(encoding="utf-8").split("\nshort_set() {")[1].split("\n}")[0]
    runs = [line for line in function.replace("\\\n", "").splitlines() if "suites" in line]
    assert runs and all(os.path.relpath(WRAPPER, ROOT) in line for line in runs), function


def the_readme_installs_the_same_packages():
    line = _output("tests/packages/readme-block", "apt").replace("\\\n", "").splitlines()[0]
    equal(sorted(line.removeprefix("sudo apt install ").split()), sorted(_output("scripts/deps", "--list", "test").split()),
          "the README's apt line, against `scripts/deps --list test`")


harness.main(globals())
