"""The manual and the help texts call the backends sidecar and proxy. The daemon refuses rabbitmq and harbinger."""
import pathlib
import re
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402

CLI = harness.BUILD / "src/cli/harbinger"
# In lower case only, because "both Harbinger backends" is fine. Cm is the man pages' markup for a value.
OLD_NAME = re.compile(r"""\b[Bb]ackend(?:[:=`"'\s]|Cm)+(?:rabbitmq|harbinger)\b"""
                      r"|\b(?:rabbitmq|harbinger|embedded|republishing)`?\s+backend\b")


def _output(*command: object) -> str:
    return subprocess.check_output(list(map(str, command)), text=True)


def _assert_no_old_names(texts: dict[str, str]) -> None:
    equal([f"{where}: {found}" for where, text in texts.items() for found in OLD_NAME.findall(text)], [], "old names")


def the_pattern_finds_old_names() -> None:
    for text in ("`backend: rabbitmq`", "--backend harbinger", "--set backend=harbinger", "With the rabbitmq\nbackend",
                 "the embedded backend", ".Fl Fl backend Cm rabbitmq"):
        assert OLD_NAME.search(text), text


def the_manual_has_no_old_names() -> None:
    pages = [page for pattern in ("README.md", "docs/**/*.md", "deploy/man/*.[158]", "config/*.yaml")
             for page in harness.ROOT.glob(pattern)]
    _assert_no_old_names({str(page): page.read_text(encoding="utf-8") for page in pages})


def the_help_texts_have_no_old_names() -> None:
    table = (harness.ROOT / "src/cli/commands.c").read_text(encoding="utf-8")
    commands = re.findall(r'^    \{"([a-z][a-z -]*)",', table, re.M)
    assert "simulate" in commands, commands
    texts = {f"harbinger {command}": _output(CLI, *command.split(), "--help") for command in ["", *commands]}
    _assert_no_old_names(texts | {f"harbingerd {flag}": _output(harness.DAEMON, flag) for flag in ("--help", "--help-config")})


harness.main(globals())
