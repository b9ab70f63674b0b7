"""The HTTP port with a token and TLS: probes, commands, Prometheus, reloads and the takeover."""
import json
import os
import re
import shutil
import signal
import subprocess
import urllib.request

from secured import TOKEN, address_of, get, harness, make_certificate, secure_settings, url_of

import workers
from group import Group

equal, wait_until = harness.equal, harness.wait_until


class Successor(harness.Daemon):
    def arguments(self):
        return [*super().arguments(), "--takeover"]


def _cli(*arguments, **variables):
    done = subprocess.run([harness.BUILD / "src/cli/harbinger", *arguments], capture_output=True, text=True, check=False,
                          env={**os.environ, **variables}, timeout=60)
    return done.returncode, done.stdout + done.stderr


def browsers_get_the_page_and_other_clients_the_list():
    with Group() as group:
        daemon = group.daemon()
        for accept in {}, {"Accept": "*/*"}, {"Accept": "application/json"}:
            status, headers, text = get(daemon, "/", **accept)
            equal((status, headers["Content-Type"]), (200, "text/plain"))
            assert text.startswith("harbingerd\n\n/metrics\n/status\n") and "/web" not in text, text
        status, headers, text = get(daemon, "/", Accept="text/html,application/xhtml+xml,*/*;q=0.8")
        equal((status, headers.get_content_type(), headers["X-Content-Type-Options"]), (200, "text/html", "nosniff"))
        policy = headers["Content-Security-Policy"]
        assert policy.startswith("default-src 'none';") and not re.search(r"unsafe|\*|:", policy), policy
        equal(get(daemon, "/web/missing.js")[0], 404)


def every_route_with_data_needs_the_token():
    with Group() as group:
        daemon = group.daemon(secure_settings(group.folder))
        routes = set(get(daemon, "/")[2].split()[1:]) - {"/livez", "/readyz"} | {"/overview"}
        assert {"/metrics", "/status", "/keys"} < routes, routes
        for route in routes:
            for token in None, "", TOKEN[:-1], TOKEN + "1", TOKEN.upper():
                status, headers, text = get(daemon, route, token)
                equal((status, headers["WWW-Authenticate"].split()[0]), (401, "Bearer"), f"{route} with {token!r}")
                assert "http.token_file" in text, text
            equal(get(daemon, route + "?key=p/a", TOKEN)[0], 200, route)
        assert TOKEN not in daemon.log()


def probes_need_no_token_and_learn_no_reason():
    with Group() as group:
        settings = secure_settings(group.folder)
        ready = group.daemon(settings)
        equal([get(ready, path)[::2] for path in ("/livez", "/readyz")], [(200, "ok\n")] * 2)
        refused = group.daemon(settings, uri=group.vhost.uri().replace("guest:guest", "guest:wrong"), wait=False)
        equal(get(refused, "/livez")[0], 200)
        equal(get(refused, "/readyz")[::2], (503, "not ok; send the token to see why\n"))
        status, _, reason = get(refused, "/readyz", TOKEN)
        assert status == 503 and "token" not in reason, (status, reason)


def commands_take_the_token_and_the_authority():
    with Group() as group:
        settings = secure_settings(group.folder)
        daemon = group.daemon(settings)
        token, trust = ["--token-file", settings["http.token_file"]], ["--ca-file", settings["http.certificate"]]
        plain, secure = ["--http", address_of(daemon)], ["--http", url_of(daemon) + "/"]
        for command in ["status"], ["status", "--json"], ["keys"], ["why", "p/a"], ["gain"]:
            code, said = _cli(*command, *plain, *token, *trust)
            equal(code, 0, said)
        code, said = _cli("keys", HARBINGER_HTTP=url_of(daemon), HARBINGER_HTTP_TOKEN_FILE=token[1], HARBINGER_CA_FILE=trust[1])
        equal(code, 0, said)
        (group.folder / "wrong").write_text("wrong\n", encoding="ascii")
        for options, wanted, words in [
                ([*secure, *trust], 1, "needs a token; give --token-file"),
                ([*secure, *trust, "--token-file", group.folder / "wrong"], 1, "refused the token"),
                ([*secure, *trust, "--token-file", group.folder / "none"], 1, "--token-file: '"),
                ([*plain, *token], 3, "use --ca-file or --http https://"),
                ([*secure, *token], 3, "which is not trusted; check http.certificate, --ca-file"),
                ([*secure, *token, *trust, "--server-name", "other"], 3, "not for other; check")]:
            code, said = _cli("keys", *options)
            assert code == wanted and words in said, (options, code, said)


def unusable_files_stop_the_start():
    with Group() as group:
        good = secure_settings(group.folder)
        (group.folder / "empty").write_text("\n", encoding="ascii")
        for change, words in [({"http.token_file": group.folder / "empty"}, "http.token_file: the first line"),
                              ({"http.token_file": group.folder / "none"}, "http.token_file: '"),
                              ({"http.key": make_certificate(group.folder, "other")[1]}, "http.certificate: "),
                              ({"http.certificate": ""}, "http.key: needs http.certificate")]:
            daemon = group.daemon({**good, **change}, wait=False)
            equal(daemon.process.wait(60), 2, daemon.log())
            assert words in daemon.log(), daemon.log()


def sighup_rotates_the_token_and_the_certificate_or_keeps_both():
    with Group() as group:
        settings = secure_settings(group.folder)
        daemon = group.daemon(settings)
        old = shutil.copy(settings["http.certificate"], group.folder / "old.pem")
        settings["http.token_file"].write_text("second\n", encoding="ascii")
        settings["http.certificate"].write_text("broken\n", encoding="ascii")
        daemon.signal(signal.SIGHUP)
        daemon.wait_log("event=http.reload")
        equal([get(daemon, "/status", token, old)[0] for token in (TOKEN, "second")], [200, 401])
        make_certificate(group.folder)
        daemon.signal(signal.SIGHUP)
        wait_until(lambda: daemon.log().count("event=reloaded") == 2, what="the second reload")
        equal([get(daemon, "/status", token)[0] for token in (TOKEN, "second")], [401, 200])
        equal(daemon.stop(), 0)


def a_new_process_takes_the_secured_port_over():
    with Group() as group:
        settings = {**secure_settings(group.folder), "http.listen": workers.free_address(),
                    "shutdown.takeover_socket": group.folder / "takeover.sock"}
        old = group.daemon({**settings, "instance": "old"})
        equal(json.loads(get(old, "/status", TOKEN)[2])["instance"], "old")
        new = group.daemon({**settings, "instance": "new"}, kind=Successor)
        equal(old.process.wait(60), 0)
        equal((json.loads(get(new, "/status", TOKEN)[2])["instance"], get(new, "/status")[0]), ("new", 401))


def prometheus_scrapes_it_with_the_example():
    if not shutil.which("prometheus"):
        raise harness.Missing("prometheus is not installed")
    with Group() as group:
        settings = secure_settings(group.folder)
        daemon = group.daemon(settings)
        example = (harness.ROOT / "deploy/prometheus/prometheus.yaml").read_text(encoding="utf-8")
        example = re.sub(r"(?m)^    #(?=\w)", "    ", example.split("  - job_name: rabbitmq")[0])
        for old, new in [("harbinger:9690", address_of(daemon)), ("15s", "2s"), ("[alerts.yaml]", "[]"),
                         ("/etc/prometheus/harbinger-token", settings["http.token_file"]),
                         ("/etc/prometheus/harbinger-ca.pem", settings["http.certificate"])]:
            assert old in example, old
            example = example.replace(old, str(new))
        (group.folder / "prometheus.yaml").write_text(example, encoding="utf-8")
        address = workers.free_address()
        prometheus = group.enter_context(subprocess.Popen(
            ["prometheus", "--config.file=prometheus.yaml", "--storage.tsdb.path=data", f"--web.listen-address={address}"],
            cwd=group.folder, stderr=subprocess.DEVNULL))
        group.callback(prometheus.kill)

        def ready():
            try:
                with urllib.request.urlopen(f"http://{address}/api/v1/query?query=harbinger_ready", timeout=30) as answer:
                    return json.load(answer)["data"]["result"]
            except OSError:
                return None
        equal(wait_until(ready, 120, "a scrape")[0]["value"][1], "1")


harness.main(globals())
