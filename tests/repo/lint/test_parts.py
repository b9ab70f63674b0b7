"""scripts/lib/parts.sh runs a part again unless it has passed on the same sources."""
import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402

RUNNER = f"""
logs=build/logs passed_parts=build/long
. {harness.ROOT}/scripts/lib/steps.sh
. {harness.ROOT}/scripts/lib/parts.sh
long_one() {{ echo ran one; check one true; }}
long_two() {{ echo ran two; check first true; check second test -e build/fixed; }}
long_waiter() {{ echo ran waiter; beside check waiter timeout 60 sh -c 'until test -e build/begun; do sleep 0.1; done'; }}
long_broken() {{ echo ran broken; beside check broken sh -c 'touch build/begun; false'; }}
long_forgotten() {{ beside check forgotten true; wait; }}
die() {{ kill -KILL $BASHPID; }}
long_killed() {{ beside die; }}
run_parts "$@"
finish
"""


def _checkout(name):
    subprocess.run(["git", "init", "-q", name], check=True)
    pathlib.Path(name, ".gitignore").write_text("build\n", encoding="ascii")
    return pathlib.Path(name)


def _run(folder, *words):
    """The parts that ran, the last line and the exit status."""
    done = subprocess.run(["bash", "-c", RUNNER, "test", *words], cwd=folder, stdout=subprocess.PIPE, text=True, check=False)
    lines = done.stdout.splitlines()
    return [line[4:] for line in lines if line.startswith("ran ")], lines[-1], done.returncode


def a_run_resumes_with_the_parts_that_have_not_passed_on_these_sources():
    passed = "3 passed, 0 failed, 0 skipped"
    with tempfile.TemporaryDirectory() as name:
        folder = _checkout(name)
        equal(_run(folder, "resume", "one", "two"), (["one", "two"], "2 passed, 1 failed, 0 skipped", 1), "the first run")
        (folder / "build/fixed").touch()
        equal(_run(folder, "resume", "one", "two"), (["two"], passed, 0), "after a failure")
        equal(_run(folder, "resume", "one", "two"), ([], passed, 0), "after a success")
        equal(_run(folder, "again", "one"), (["one"], "1 passed, 0 failed, 0 skipped", 0), "a part by name")
        (folder / "source.c").touch()
        equal(_run(folder, "resume", "one", "two"), (["one", "two"], passed, 0), "after a change")


def parts_that_run_side_by_side_pass_or_fail_by_themselves():
    failed = "1 passed, 1 failed, 0 skipped"
    with tempfile.TemporaryDirectory() as name:
        folder = _checkout(name)
        equal(_run(folder, "resume", "waiter broken"), (["waiter", "broken"], failed, 1), "the first run")
        equal(_run(folder, "resume", "waiter broken"), (["broken"], failed, 1), "the second run")
        equal((folder / "build/logs/failures").read_text(encoding="ascii"), "broken failed; see build/logs/broken.log\n")


def a_step_counts_by_how_it_ended_even_if_the_shell_has_forgotten_it():
    """A plain `wait` makes bash forget the exit status, as the reuse of a process ID does."""
    with tempfile.TemporaryDirectory() as name:
        equal(_run(_checkout(name), "again", "forgotten")[1:], ("1 passed, 0 failed, 0 skipped", 0), "a forgotten step")
        equal(_run(name, "again", "killed")[1:], ("0 passed, 1 failed, 0 skipped", 1), "a killed step")


def a_build_folder_is_configured_again_after_an_interrupted_setup():
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        (folder / "meson.build").write_text("project('p')\n", encoding="ascii")
        for _ in range(2):
            subprocess.run([harness.ROOT / "scripts/lib/configure", "build"], cwd=folder, stdout=subprocess.DEVNULL, check=True)
            assert (folder / "build/build.ninja").exists(), "meson has not written build.ninja"
            (folder / "build/build.ninja").unlink()


harness.main(globals())
