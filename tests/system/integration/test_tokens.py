"""The daemon logs in with an OAuth 2 token, and an agent replaces it in amqp.password_file."""
import base64
import contextlib
import hmac
import json
import os
import pathlib
import secrets
import tempfile
import time

from vhost import INTAKE, WORK, Daemon, Vhost, erlang, harness

wait_until = harness.wait_until
KEY = secrets.token_bytes(33)


def _encoded(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def _token(permissions=("configure", "write", "read")):
    """It is as long as real ones are."""
    claims = {"sub": "harbinger", "aud": ["rabbitmq"], "exp": int(time.time()) + 3600, "jti": secrets.token_hex(500),
              "scope": [f"rabbitmq.{permission}:*/*" for permission in permissions]}
    signed = ".".join(_encoded(json.dumps(part).encode()) for part in ({"alg": "HS256", "typ": "JWT", "kid": "test"}, claims))
    return f"{signed}.{_encoded(hmac.digest(KEY, signed.encode(), 'sha256'))}"


def _accept_tokens():
    harness.need_plugin("rabbitmq_auth_backend_oauth2")
    members = {"alg": "HS256", "kty": "oct", "k": _encoded(KEY)}
    key = ", ".join(f"{erlang(name)} => {erlang(value)}" for name, value in members.items())
    harness.evaluate(f"""App = rabbitmq_auth_backend_oauth2, application:load(App),
        application:set_env(App, resource_server_id, <<"rabbitmq">>),
        application:set_env(App, key_config, [{{signing_keys, #{{<<"test">> => {{map, #{{{key}}}}}}}}}]),
        {{ok, _}} = application:ensure_all_started(App),
        application:set_env(rabbit, auth_backends, [rabbit_auth_backend_internal, rabbit_auth_backend_oauth2]).""")


@contextlib.contextmanager
def _daemon(v, token, settings=None):
    """Yields the daemon and a function that replaces its token."""
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder, "token")

        def replace(text):
            pathlib.Path(folder, "next").write_text(text, encoding="ascii")
            os.rename(pathlib.Path(folder, "next"), path)

        _accept_tokens()
        replace(token)
        with Daemon({"amqp.password_file": path, **(settings or {})}, uri=v.uri("harbinger", "")) as daemon:
            yield daemon, replace


def _wait_updates(daemon, count):
    wait_until(lambda: daemon.log().count("event=link.secret_updated") == count, what=daemon.log)


@harness.idle_workers()
def a_new_token_takes_effect_without_a_new_connection():
    with Vhost() as v, _daemon(v, _token()) as (daemon, replace):
        replace(_token(("configure", "read")))
        _wait_updates(daemon, 2)
        v.channel.basic_publish("", INTAKE, b"job")
        daemon.wait_log("ACCESS_REFUSED")
        replace(_token())
        v.wait_depth(WORK, 1)
        assert "event=link.down" not in daemon.log(), daemon.log()


def an_empty_file_changes_nothing_and_a_refused_token_is_replaced_at_once():
    """The usual wait after a refused login is 30 s, and the test gives up before that."""
    with Vhost() as v, _daemon(v, _token(), {"backend": "proxy"}) as (daemon, replace):
        replace("")
        since = daemon.status()["uptime_s"]
        wait_until(lambda: daemon.status()["uptime_s"] > since + 1.5)
        assert "event=link.secret_updated" not in daemon.log() and "event=link.down" not in daemon.log(), daemon.log()
        replace(_token() + "broken")
        wait_until(lambda: daemon.log().count("access refused") >= 2, what=daemon.log)
        replace(_token())
        wait_until(lambda: daemon.log().count("event=link.up") == 4, 20, daemon.log)


harness.main(globals())
