"""Commands without -c and without an address. The tests have a private network, where the default ports are theirs."""
import contextlib
import fcntl
import os
import pathlib
import socket
import struct
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402

CLI = str(harness.BUILD / "src/cli/harbinger")
UNSHARE = ["unshare", "--map-root-user", "--net", "--mount"]
ELSEWHERE = "backend: proxy\nhttp: {listen: '127.0.0.1:9691'}\nrpc: {listen: '127.0.0.1:50052'}\nadmin: {token_file: token}\n"


def _enter_private_network():
    if "PRIVATE_NETWORK" in os.environ:
        set_flags, up = 0x8914, 1
        with socket.socket() as any_socket:
            fcntl.ioctl(any_socket, set_flags, struct.pack("16sH22x", b"lo", up))
    elif subprocess.run([*UNSHARE, "true"], capture_output=True, check=False).returncode == 0:
        os.execvpe(UNSHARE[0], [*UNSHARE, sys.executable, *sys.argv], {**os.environ, "PRIVATE_NETWORK": "1"})


def _folder():
    if "PRIVATE_NETWORK" not in os.environ:
        raise harness.Skip("this user cannot create a network namespace")
    if os.path.exists("/etc/harbinger/harbinger.yaml") or os.path.exists("/run/harbinger"):
        raise harness.Skip("Harbinger is set up on this machine")
    return tempfile.TemporaryDirectory()


@contextlib.contextmanager
def _private_run_folder():
    """The tests have their own mounts too, so nobody else sees this /run."""
    if subprocess.run(["mount", "-n", "-t", "tmpfs", "tmpfs", "/run"], capture_output=True, check=False).returncode != 0:
        raise harness.Skip("this user cannot mount a tmpfs")
    try:
        os.mkdir("/run/harbinger")
        yield
    finally:
        subprocess.run(["umount", "-n", "/run"], check=True)


def _daemon(folder, http, grpc, **settings):
    pathlib.Path(folder, "token").write_text("sesame\n", encoding="ascii")
    daemon = harness.Daemon({"backend": "proxy", "http.listen": f"127.0.0.1:{http}", "rpc.listen": f"127.0.0.1:{grpc}",
                             "admin.token_file": f"{folder}/token", **settings},
                            uri="amqp://127.0.0.1:1/", wait=False, declare=False)
    daemon.wait_log("event=rpc.up")
    daemon.wait_log("event=http.up")
    return daemon


def _run(folder, text, *words, code=0):
    pathlib.Path(folder, "harbinger.yaml").write_text(text, encoding="ascii")
    done = subprocess.run([CLI, *words], cwd=folder, text=True, capture_output=True, timeout=60, check=False)
    harness.equal(done.returncode, code, f"exit code of {words} ({done.stdout} {done.stderr})")
    return done.stdout + done.stderr


def the_default_address_stands_in_for_a_default_file_that_leads_nowhere():
    with _folder() as folder:
        assert "127.0.0.1:9691: no answer" in _run(folder, ELSEWHERE, "keys", code=3)
        assert "unknown key" in _run(folder, "nonsense: 1", "keys", code=3)
        with _daemon(folder, 9690, 50053):
            for text in ELSEWHERE, "http: {listen: ''}", "nonsense: 1":
                _run(folder, text, "keys")
                assert "\n127.0.0.1:9690: " in _run(folder, text, "status"), text
            _run(folder, ELSEWHERE, "keys", "-c", "harbinger.yaml", code=3)
            with _daemon(folder, 9691, 50052):
                assert "\n127.0.0.1:9691: " in _run(folder, ELSEWHERE, "status")


def _drained(*daemons):
    return ["event=rpc.drain" in daemon.log() for daemon in daemons]


def a_drain_goes_where_the_default_file_says():
    with _folder() as folder, _daemon(folder, 9691, 50052) as configured, _daemon(folder, 9690, 50051) as other:
        _run(folder, ELSEWHERE, "drain")
        harness.equal(_drained(configured, other), [True, False])


def the_services_socket_is_not_that_of_another_file():
    with _folder() as folder, _private_run_folder(), _daemon(folder, 9691, 50052) as staging:
        with _daemon(folder, 9690, 50051, **{"admin.socket": "/run/harbinger/admin.sock"}) as service:
            _run(folder, ELSEWHERE, "drain", "-c", "harbinger.yaml")
            _run(folder, "", "drain", "--set=backend=proxy", "--set=rpc.listen=127.0.0.1:50052", "--token-file=token")
            harness.equal(_drained(staging, service), [True, False])
            _run(folder, "", "drain", "--set=backend=proxy", "--set=admin.socket=/run/harbinger/admin.sock")
            service.wait_log("event=rpc.drain")


def set_names_a_daemon_as_a_file_does():
    with _folder() as folder, _daemon(folder, 9691, 50052) as named, _daemon(folder, 9690, 50051) as default:
        _run(folder, "", "drain", "--set=backend=proxy", "--set=rpc.listen=127.0.0.1:50052", "--token-file=token")
        harness.equal(_drained(named, default), [True, False])


def drain_does_not_turn_to_the_default_http_port():
    with _folder() as folder, _daemon(folder, 9690, 50053):
        assert "127.0.0.1:9691: no answer" in _run(folder, ELSEWHERE.replace("127.0.0.1:50052", ""), "drain", code=3)


def status_asks_only_the_port_that_it_is_told():
    status = "status", "-c", "harbinger.yaml"
    with _folder() as folder, _daemon(folder, 9691, 50052):
        assert "\n127.0.0.1:9691: " in _run(folder, ELSEWHERE, *status)
        assert _run(folder, ELSEWHERE, *status, "--connect=127.0.0.1:50052").startswith("127.0.0.1:50052: ")
        assert "UNAVAILABLE" in _run(folder, ELSEWHERE, *status, "--token-file=token", "--connect=127.0.0.1:50053", code=3)


_enter_private_network()
harness.main(globals())
