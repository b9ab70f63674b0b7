"""Commands without -c and without an address. The tests have a private network, where the default ports are theirs."""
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
UNSHARE = ["unshare", "--map-root-user", "--net"]
ELSEWHERE = "backend: harbinger\nhttp: {listen: '127.0.0.1:9691'}\nrpc: {listen: '127.0.0.1:50052'}\nadmin: {token_file: token}\n"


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


def _daemon(folder, http, grpc):
    pathlib.Path(folder, "token").write_text("sesame\n", encoding="ascii")
    daemon = harness.Daemon({"backend": "harbinger", "http.listen": f"127.0.0.1:{http}", "rpc.listen": f"127.0.0.1:{grpc}",
                             "admin.token_file": f"{folder}/token"}, uri="amqp://127.0.0.1:1/", wait=False)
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
                assert _run(folder, text, "status").startswith("127.0.0.1:9690: "), text
            _run(folder, ELSEWHERE, "keys", "-c", "harbinger.yaml", code=3)
            with _daemon(folder, 9691, 50052):
                assert _run(folder, ELSEWHERE, "status").startswith("127.0.0.1:9691: ")


def a_default_file_does_not_turn_a_drain_away_from_the_default_address():
    with _folder() as folder, _daemon(folder, 9691, 50052) as configured:
        with _daemon(folder, 9690, 50051) as default:
            _run(folder, ELSEWHERE, "drain", "--token-file=token")
            default.wait_log("event=rpc.drain")
            assert "event=rpc.drain" not in configured.log()
        _run(folder, ELSEWHERE, "drain")
        configured.wait_log("event=rpc.drain")


_enter_private_network()
harness.main(globals())
