"""Python 3.15 deprecates import lines in .pth files, and reads .start files instead (PEP 829). The wheel has both."""
import contextlib
import pathlib
import subprocess
import sys
import tempfile
import zipfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402

PTH, START = "harbinger_worker.pth", "harbinger_worker.start"
QUEUES = "import sys; print(dict(sys.modules['harbinger_worker._libraries']._settings.work_queues))"
LOADED = "import sys; print([name for name in ('harbinger_worker', 'logging', 'socket', 'threading') if name in sys.modules])"


@contextlib.contextmanager
def _installed(python, without=None):
    """Yields a function that runs code in a virtual environment with the wheel. Warnings are errors."""
    def run(code, **variables):
        done = subprocess.run([folder / "venv/bin/python", "-W", "error", "-c", code], env=variables, cwd=folder, text=True,
                              capture_output=True, check=False)
        equal((done.returncode, done.stderr), (0, ""), f"the exit code and the errors of {python}")
        return done.stdout.strip()

    with tempfile.TemporaryDirectory(prefix="harbinger-start.") as name:
        folder = pathlib.Path(name)
        subprocess.run([harness.ROOT / "scripts/lib/worker-packages", harness.ROOT, folder, "python"], check=True)
        subprocess.run([python, "-m", "venv", "--without-pip", folder / "venv"], check=True)
        site = next(folder.glob("venv/lib/*/site-packages"))
        with zipfile.ZipFile(next(folder.glob("*.whl"))) as wheel:
            wheel.extractall(site)
        if without:
            (site / without).unlink()
        yield run


def _newest():
    return harness.from_conda("Python 3.15", "conda-python")


def _assert_starts(python, without=None):
    with _installed(python, without) as run:
        equal(run(QUEUES, HARBINGER_WORKER_QUEUES="jobs"), "{'jobs': 'harbinger.work.jobs'}", "the queues")
        equal(run(LOADED, HARBINGER_WORKER_QUEUES="jobs"), "['harbinger_worker']", "the modules, which gevent has yet to patch")
        equal(run(LOADED), "[]", "the modules without the variable")


def the_newest_python_loads_the_package_with_both_files():
    _assert_starts(_newest())


def the_newest_python_needs_only_the_start_file():
    _assert_starts(_newest(), without=PTH)


def the_newest_python_still_reads_the_pth_file():
    _assert_starts(_newest(), without=START)


def an_older_python_loads_the_package_with_both_files():
    _assert_starts("/usr/bin/python3")


harness.main(globals())
