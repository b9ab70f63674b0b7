"""The systemd drop-in for a password file, as harbingerd(8) shows it."""
import pathlib
import re

PAGE = pathlib.Path(__file__).resolve().parents[2] / "deploy/man/harbingerd.8"


def text(password_file):
    shown = re.search(r"^(\[Service\]\n.*?)^\.Ed", PAGE.read_text(encoding="utf-8").replace("\\e", "\\"), re.M | re.S)[1]
    return re.sub(r"(?<=LoadCredential=password:).*", lambda _: str(password_file), shown)
