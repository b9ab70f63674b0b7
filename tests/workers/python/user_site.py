"""Puts the package and its .pth file where Python finds them at its start, without pip."""
import contextlib
import pathlib
import sysconfig
import tempfile

PACKAGE = pathlib.Path(__file__).resolve().parents[3] / "deploy/clients/python"


@contextlib.contextmanager
def installed():
    """Yields the value for PYTHONUSERBASE, and its site-packages."""
    with tempfile.TemporaryDirectory() as base:
        site = pathlib.Path(sysconfig.get_path("purelib", "posix_user", {"userbase": base}))
        site.mkdir(parents=True)
        for path in PACKAGE.glob("harbinger_*"):
            (site / path.name).symlink_to(path)
        yield base, site
