"""Gives a worker in Python or Node its package from the checkout."""
import contextlib
import functools
import pathlib
import shutil
import subprocess
import sys
import sysconfig
import tempfile

CLIENTS = pathlib.Path(__file__).resolve().parents[2] / "deploy/clients"
PACKAGE = CLIENTS / "python"


def _link_package(base):
    """Puts the package and its .pth file where this version of Python finds them at its start, and returns that folder."""
    site = pathlib.Path(sysconfig.get_path("purelib", "posix_user", {"userbase": base}))
    site.mkdir(parents=True)
    for path in PACKAGE.glob("harbinger_*"):
        (site / path.name).symlink_to(path)
    return site


@contextlib.contextmanager
def installed():
    """Yields a value for PYTHONUSERBASE, and its site-packages, which the caller may change."""
    with tempfile.TemporaryDirectory() as base:
        yield base, _link_package(base)


@functools.cache
def _shared_base():
    base = tempfile.TemporaryDirectory(prefix="harbinger-packaged.")  # removed at exit
    _link_package(base.name)
    return base


def variables(queues):
    """The environment variables with which an ordinary worker joins the sidecar for `queues`, which commas separate."""
    return {"HARBINGER_WORKER_QUEUES": queues, "PYTHONUSERBASE": _shared_base().name,
            "NODE_OPTIONS": f'--require "{CLIENTS}/node/register.js"'}


def pip_install(base, interpreter, source=PACKAGE):
    """Builds and installs the package with pip, so that `interpreter` loads it when PYTHONUSERBASE is `base`."""
    site = subprocess.check_output([interpreter, "-c", "import site; print(site.USER_SITE)"], env={"PYTHONUSERBASE": str(base)},
                                   text=True).strip()
    copy = shutil.copytree(source, base / "source")  # pip builds in the source's folder
    subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--no-index", "--no-build-isolation", "--no-deps",
                    "--root-user-action=ignore", "--target", site, copy], stdout=sys.stderr, check=True)
