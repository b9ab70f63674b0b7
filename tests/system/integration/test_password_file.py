"""Password files as editors and shells save them. A space may belong to a password, so it is sent, and a refusal names it."""
import contextlib
import subprocess
import tempfile
from collections.abc import Iterator

from vhost import Daemon, Vhost, harness

equal = harness.equal
BOM = "\ufeff"
HINT = "amqp.password_file"


@contextlib.contextmanager
def _file(text: str, encoding: str = "utf-8") -> Iterator[str]:
    with tempfile.NamedTemporaryFile() as file:
        file.write(text.encode(encoding))
        file.flush()
        yield file.name


def _init(uri: str, text: str, code: int, encoding: str = "utf-8") -> str:
    """Logs in over AMQP, and then asks the management API for the queues."""
    with _file(text, encoding) as file:
        done = subprocess.run([harness.BUILD / "src/cli/harbinger", "init", "--backend=proxy", "--out=-", f"--uri={uri}",
                               f"--password-file={file}", f"--management=http://127.0.0.1:{harness.fact('http')}"],
                              text=True, capture_output=True, timeout=120, check=False)
    equal(done.returncode, code, f"{text!r}: {done.stderr}\nexit code")
    return done.stdout + done.stderr


def _login(v: Vhost, password: str) -> str:
    return v.uri(v.user(".*", ".*", ".*", password=password, tags="monitoring"), "unused")


def a_byte_order_mark_and_the_end_of_the_line_are_no_part_of_the_password() -> None:
    with Vhost() as v:
        uri, queue = _login(v, "sesame"), v.declare("found-by-the-api")
        for text in "sesame", "sesame\r\n\r\n", f"{BOM}sesame", f"{BOM}sesame\r\n":
            assert queue in _init(uri, text, 0), text
        with _file(f"{BOM}sesame\r\n") as file, Daemon({"amqp.password_file": file}, uri=uri) as daemon:
            assert "link.down" not in daemon.log(), daemon.log()


def a_password_that_has_spaces_at_its_ends_works() -> None:
    with Vhost() as v:
        uri, queue = _login(v, " sesame "), v.declare("found-by-the-api")
        assert queue in _init(uri, " sesame \n", 0)
        with _file(" sesame \n") as file, Daemon({"amqp.password_file": file}, uri=uri) as daemon:
            assert "link.down" not in daemon.log() and HINT not in daemon.log(), daemon.log()


def a_refusal_names_what_nobody_sees_in_the_file() -> None:
    with Vhost() as v:
        uri = _login(v, "sesame")
        for text, cause in (("sesame \n", "ends with a space"), ("sesame\t\r\n", "ends with a tab"),
                            ("sesame\u00a0", "ends with a no-break space"), (f"{BOM} sesame\n", "begins with a space")):
            said = _init(uri, text, 1)
            assert "access refused" in said and f"{HINT} {cause}" in said and "sesame" not in said, said
        assert "byte-order mark" in _init(_login(v, f"{BOM}sesame"), f"{BOM}sesame\n", 1)
        for encoding in "utf-16-le", "utf-16-be":
            assert "is UTF-16; save it as UTF-8" in _init(uri, f"{BOM}sesame\r\n", 2, encoding)


def other_refusals_do_not_blame_the_file() -> None:
    with Vhost() as v:
        for uri, text in (_login(v, "sesame"), "open sesame\n"), (_login(v, "sesame ") + "-missing", "sesame \n"):
            said = _init(uri, text, 1)
            assert "access refused" in said and HINT not in said, said


def the_daemon_names_the_space_and_logs_in_once_it_is_gone() -> None:
    with Vhost() as v, _file("sesame \n") as file:
        with Daemon({"amqp.password_file": file}, uri=_login(v, "sesame"), wait=False) as daemon:
            daemon.wait_log("event=link.down")
            assert f"{HINT} ends with a space" in daemon.log(), daemon.log()
            harness.wait_until(lambda: f"{HINT} ends with a space" in daemon.http("/readyz")[1],
                               what=lambda: daemon.http("/readyz"))
            with open(file, "w", encoding="ascii") as corrected:
                corrected.write("sesame\n")
            daemon.wait_log("event=ready")


harness.main(globals())
