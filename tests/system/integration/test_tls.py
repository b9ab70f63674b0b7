"""amqps:// to a RabbitMQ whose certificates come from an authority of our own, and change while it runs.

RabbitMQ asks for a client's certificate throughout. The first run makes the certificates and starts the node; the
second one, beside it, has the tests.
"""
import glob
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import pika  # noqa: E402
from harness import INTAKE, WORK, Daemon, equal, wait_until  # noqa: E402
from proxy import Proxy  # noqa: E402

FOLDER = pathlib.Path(os.environ.get("HARBINGER_TEST_TLS", "."))
PORT = os.environ.get("HARBINGER_TEST_TLS_PORT", "")
LOGIN_PLUGIN = "rabbitmq_auth_mechanism_ssl"


# --- certificates ---------------------------------------------------------------------------------

def _openssl(*args, days_ago=0):
    env = dict(os.environ)
    if days_ago:
        found = glob.glob("/usr/lib/*/faketime/libfaketime.so.1")
        assert found, "libfaketime is not installed"
        env.update(LD_PRELOAD=found[0], FAKETIME=f"-{days_ago}d")
    subprocess.run(["openssl", *map(str, args)], check=True, stderr=subprocess.DEVNULL, env=env)


def _new_key(*args):
    return ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", *args]


def _authority(name):
    _openssl("req", "-x509", *_new_key("-keyout", FOLDER / f"{name}.key"), "-days", 2, "-subj", f"/CN=authority {name}",
             "-out", FOLDER / f"{name}.pem")


def _signed(name, authority, names, **options):
    """NAME.pem and NAME.key, for a day."""
    extensions = FOLDER / "extensions"
    extensions.write_text(f"subjectAltName={names}\n")
    _openssl("req", *_new_key("-keyout", FOLDER / f"{name}.key"), "-subj", f"/CN={name}", "-out", FOLDER / "request")
    _openssl("x509", "-req", "-in", FOLDER / "request", "-CA", FOLDER / f"{authority}.pem", "-CAkey",
             FOLDER / f"{authority}.key", "-CAcreateserial", "-days", 1, "-extfile", extensions,
             "-out", FOLDER / f"{name}.pem", **options)


def _make_all():
    for authority in ("ours", "strange"):
        _authority(authority)
    _signed("good", "ours", "DNS:localhost,IP:127.0.0.1")
    _signed("expired", "ours", "DNS:localhost,IP:127.0.0.1", days_ago=3)
    _signed("elsewhere", "ours", "DNS:elsewhere.example")
    _signed("client", "ours", "DNS:harbinger")
    _serve_files("good")


def _serve_files(name):
    for end in ("pem", "key"):
        shutil.copy(FOLDER / f"{name}.{end}", FOLDER / f"server.{end}")


def _serve(name):
    """RabbitMQ shows another certificate to new connections."""
    _serve_files(name)
    harness.ctl("eval", "ssl:clear_pem_cache().")


# --- the node -------------------------------------------------------------------------------------

def _free_port():
    """It is taken seconds later, so it is from where nobody else looks: rabbit-node does from 20000 on, the kernel above."""
    while True:
        port = random.randrange(10000, 20000)
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) != 0:
                return port


def _beside_a_node():
    """Runs this file again under with-rabbit."""
    global FOLDER  # pylint: disable=global-statement
    with tempfile.TemporaryDirectory(prefix="harbinger-tls.") as folder:
        FOLDER = pathlib.Path(folder)
        _make_all()
        port = _free_port()
        lines = [f"listeners.ssl.1 = 127.0.0.1:{port}"]
        # A RabbitMQ 4.3 that was built with an older cuttlefish lacks these options in rabbitmq.conf.
        options = (f'[{{cacertfile,"{folder}/ours.pem"}},{{certfile,"{folder}/server.pem"}},{{keyfile,"{folder}/server.key"}},'
                   "{verify,verify_peer},{fail_if_no_peer_cert,true}]")
        command = [str(harness.ROOT / "scripts/lab/with-rabbit")]
        if harness.has_plugin(LOGIN_PLUGIN):
            lines += ["auth_mechanisms.1 = PLAIN", "auth_mechanisms.2 = EXTERNAL", "ssl_cert_login_from = common_name"]
            command += ["--plugins", LOGIN_PLUGIN]
        for line in lines:
            command += ["--conf", line]
        env = {**os.environ, "HARBINGER_TEST_TLS": folder, "HARBINGER_TEST_TLS_PORT": str(port),
               "RABBIT_NODE_ERL_ARGS": f"{os.environ.get('RABBIT_NODE_ERL_ARGS', '')} -rabbit ssl_options {options}"}
        return subprocess.run([*command, sys.executable, *sys.argv], env=env, check=False).returncode


def _daemon(wait=True, host="127.0.0.1", uri=None, env=None, more=None, **settings):
    all_settings = {"amqp.ca_file": FOLDER / "ours.pem", "amqp.certificate": FOLDER / "client.pem",
                    "amqp.key": FOLDER / "client.key", "amqp.reconnect_max": "200ms",
                    **{f"amqp.{key}": value for key, value in settings.items()}, **(more or {})}
    return Daemon({key: value for key, value in all_settings.items() if value is not None},
                  uri=uri or f"amqps://guest:guest@{host}:{PORT}/", wait=wait, env=env)


# --- the tests ------------------------------------------------------------------------------------

@harness.idle_workers()
def verified_both_ways_it_works_and_systemd_hears_of_it():
    path = str(FOLDER / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        notify.bind(path)
        notify.settimeout(60)
        with _daemon(wait=False, env={"NOTIFY_SOCKET": path, "WATCHDOG_USEC": "1000000"}) as daemon:
            heard = set()  # from the start on, for the socket holds ten of them and drops the next
            while heard != {b"READY=1", b"WATCHDOG=1"}:
                heard.add(notify.recv(100))
            with harness.connect() as connection:
                channel = connection.channel()
                body = os.urandom(3_000_000)  # many records, more than a frame
                for _ in range(20):
                    channel.basic_publish("", INTAKE, b"small")
                channel.basic_publish("", INTAKE, body)
                wait_until(lambda: harness.ready_count(channel, WORK) == 21, what="all in the work queue")
                equal(max((got[2] for got in harness.get_all(channel, WORK)), key=len), body, "the body")
            equal(daemon.stop(), 0, "exit code")
            assert "event=link.stopped" in daemon.log(), daemon.log()


@harness.idle_workers()
def its_certificate_logs_it_in_without_a_password():
    harness.need_plugin(LOGIN_PLUGIN)
    uri = f"amqps://127.0.0.1:{PORT}/?auth_mechanism=external"
    with _daemon(wait=False, uri=uri) as daemon:
        daemon.wait_log("ACCESS_REFUSED")  # RabbitMQ has no user `client` yet
        harness.ctl("add_user", "client", "never used")
        harness.ctl("set_permissions", "client", ".*", ".*", ".*")
    with _daemon(uri=uri) as daemon, harness.connect() as connection:
        connection.channel().basic_publish("", INTAKE, b"mine")
        wait_until(lambda: harness.ready_count(connection.channel(), WORK) == 1, what="it in the work queue")
        harness.get_all(connection.channel(), WORK)
        assert "client" in harness.ctl("list_connections", "user"), "logged in as somebody else"


def whoever_has_no_certificate_is_told_so():
    with _daemon(wait=False, certificate=None, key=None) as daemon:
        daemon.wait_log("requires a client certificate: see amqp.certificate")


def workers_do_not_come_in_with_the_certificate_of_the_sidecar():
    with _daemon(more={"backend": "proxy", "proxy.listen": "127.0.0.1:0", "rpc.listen": ""}) as daemon:
        port = re.findall(r"event=proxy.up address=\S*:(\d+)", daemon.log())[-1]

        def refused_with_the_reason():
            """RabbitMQ's reset can overtake its TLS alert, so one attempt may not show the reason."""
            try:
                harness.connect(f"amqp://guest:guest@127.0.0.1:{port}/")
                raise AssertionError("a worker is in")
            except pika.exceptions.AMQPConnectionError:
                return 'reason="it requires a client certificate"' in daemon.log()
        harness.wait_until(refused_with_the_reason, what=lambda: f"the reason in the log:\n{daemon.log()[-3000:]}")


def an_expired_certificate_is_named_and_a_renewed_one_taken():
    _serve("expired")
    with _daemon(wait=False) as daemon:
        made_at = (FOLDER / "expired.pem").stat().st_mtime  # for one day, three days before
        day = time.strftime("%Y-%m-%d", time.gmtime(made_at - 2 * 86400))
        daemon.wait_log(f"127.0.0.1 port {PORT}: its certificate expired on {day}")
        with _daemon(verify="false") as careless:
            assert "event=tls.unverified" in careless.log(), careless.log()
        _serve("good")
        daemon.wait_log("event=ready")


def another_name_is_refused_unless_it_is_the_one_that_is_meant():
    _serve("elsewhere")
    with _daemon(wait=False) as daemon, _daemon(server_name="elsewhere.example"):
        daemon.wait_log("its certificate is for elsewhere.example, not for 127.0.0.1")
        assert "amqp.server_name" in daemon.log(), daemon.log()
    _serve("good")


def a_running_daemon_believes_no_other_name_and_comes_back():
    """Its connections end without TLS's own goodbye."""
    with Proxy(int(PORT)) as between, _daemon(uri=f"amqps://guest:guest@127.0.0.1:{between.port}/") as daemon:
        _serve("elsewhere")
        between("close all fin")
        daemon.wait_log("its certificate is for elsewhere.example, not for 127.0.0.1")
        equal(daemon.status()["ready"], False, "ready")
        _serve("good")
        wait_until(lambda: daemon.status()["ready"], what=lambda: f"ready again: {daemon.status()['links']}")


def a_new_authority_counts_from_sighup_on_and_a_broken_file_does_not():
    trusted = FOLDER / "trusted.pem"
    shutil.copy(FOLDER / "strange.pem", trusted)
    with _daemon(wait=False, host="localhost", ca_file=trusted, reconnect_min="120s", reconnect_max="120s") as daemon:
        daemon.wait_log("signed by 'authority ours', which is not trusted")
        shutil.copy(FOLDER / "ours.pem", trusted)
        daemon.signal(signal.SIGHUP)
        daemon.wait_log("event=ready", 50)  # before the next try is due
        trusted.write_text("nothing")
        daemon.signal(signal.SIGHUP)
        daemon.wait_log("event=tls.reload")
        daemon.wait_log("the old certificates stay in use")
        equal(daemon.status()["state"], "running")


def a_port_with_tls_is_told_to_whoever_comes_without():
    with Daemon({}, uri=f"amqp://guest:guest@127.0.0.1:{PORT}/", wait=False) as daemon:
        daemon.wait_log("begins with amqps://")


def a_port_without_tls_is_told_from_a_bad_certificate():
    with Daemon({}, uri=f"amqps://guest:guest@127.0.0.1:{harness.amqp_port()}/", wait=False) as daemon:
        daemon.wait_log("does not speak TLS")


if PORT:
    harness.main(globals())
else:
    sys.exit(_beside_a_node())
