"""The public names of the release still exist. New names pass; a removed or renamed one fails. Needs no RabbitMQ."""
import json
import os
import pathlib
import sys

import grpc

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import abi  # noqa: E402
import harness  # noqa: E402
import offline  # noqa: E402
import parse  # noqa: E402
import product  # noqa: E402
import release  # noqa: E402
import released_client  # noqa: E402
from harness import equal  # noqa: E402
from release import assert_kept  # noqa: E402


def libharbinger_exports_its_symbols():
    assert_kept(release.lines("libharbinger.symbols"), offline.symbols("libharbinger"))


def libharbinger_client_exports_its_symbols():
    assert_kept(release.lines("libharbinger-client.symbols"), offline.symbols("libharbinger-client"))


def functions_keep_their_types():
    statements = abi.functions()
    exported = release.lines("libharbinger.symbols", "hb_") | release.lines("libharbinger-client.symbols", "hb_")
    equal(len(statements), len(exported), "functions found in the release's headers")
    abi.assert_compiles(statements)


def structs_keep_their_layouts():
    abi.assert_compiles(abi.struct_layouts())


def constants_keep_their_values():
    abi.assert_compiles(abi.constants())


def files_are_installed_at_the_same_paths():
    assert_kept(release.lines("installed.txt"), offline.installed_paths())


def commands_and_flags_exist():
    assert_kept(release.lines("commands.txt"), offline.commands())


def _options(*arguments, config=os.devnull, env=None):
    return parse.options(product.harbingerd("-c", config, *arguments, "--print-config", env=env))


def options_exist():
    """Their defaults may change."""
    assert_kept({line.split(" =")[0] for line in release.lines("options.txt")}, {line.split(" =")[0] for line in _options()})


def the_sample_configuration_is_read_as_before():
    assert_kept(release.lines("options.txt"), _options(config=release.FOLDER / "defaults.yaml"))


def options_accept_the_same_words():
    choices = list(parse.option_choices((release.FOLDER / "defaults.yaml").read_text(encoding="utf-8")))
    assert ("work.respect_priority", "nonzero") in choices, choices
    for option, word in choices:
        policy = "sept" if option == "broker.order" else "paper"
        assert_kept({f"{option} = {word}"}, _options("--set", f"policy={policy}", "--set", f"{option}={word}"))


def environment_variables_set_options():
    assert_kept({"instance = a", "intake.window_bytes = 1MiB"},
                _options(env={"HARBINGER_INSTANCE": "a", "HARBINGER_INTAKE_WINDOW_BYTES": "1MiB"}))


def http_routes_answer_as_before():
    routes = {"/": 200, "/metrics": 200, "/status": 200, "/keys": 200, "/keys?limit=1": 200, "/keys?limit=x": 400,
              "/why?key=a/b": 200, "/why": 400, "/livez": 200, "/readyz": 503}
    with product.offline_daemon() as daemon:
        equal({path: daemon.http(path)[0] for path in routes}, routes, "status codes without RabbitMQ")


def _assert_metrics_and_status(backend):
    with product.offline_daemon(product.listeners(backend)) as daemon:
        assert_kept(release.lines("metrics.txt", f"{backend} alone "), parse.metrics(daemon.http("/metrics")[1]))
        assert_kept(release.lines("status.txt", f"{backend} alone "), parse.json_members(daemon.status()))


def metrics_and_status_members_exist_with_backend_rabbitmq():
    _assert_metrics_and_status("rabbitmq")


def metrics_and_status_members_exist_with_backend_harbinger():
    _assert_metrics_and_status("harbinger")


def commands_on_files_print_the_same_json_members():
    assert_kept(release.lines("json-files.txt"), offline.json_of_file_commands())


def commands_on_a_daemon_print_the_same_json_members():
    assert_kept(release.lines("json-daemon.txt"), offline.json_of_daemon_commands())


def log_events_are_still_in_the_source():
    assert_kept(release.lines("log-events.txt"), offline.log_events())


def the_json_log_has_the_same_members():
    with product.offline_daemon({"log.format": "json"}) as daemon:
        starting = next(line for line in daemon.log().splitlines() if '"starting"' in line)
    assert_kept({"time", "level", "event", "instance", "version", "config"}, json.loads(starting))


def amqp_headers_are_still_in_the_source():
    assert_kept(release.lines("header-names.txt"), offline.header_names())


def the_proto_file_keeps_its_calls_and_fields():
    assert_kept(parse.proto((release.FOLDER / "harbinger.proto").read_text(encoding="utf-8")),
                parse.proto(product.installed()["datadir/harbinger/harbinger.proto"].read_text(encoding="utf-8")))


def _channel(daemon):
    return grpc.insecure_channel(product.address(daemon, "rpc"), [("grpc.enable_http_proxy", 0)])


def a_grpc_client_of_the_release_runs_a_job():
    with product.offline_daemon(product.listeners("harbinger")) as daemon, _channel(daemon) as channel:
        client = released_client.Client(channel)
        job = client.submit_and_pull()
        client.ack(job)
        stats = client.call("Stats")
    equal((job.payload, job.headers["job_type"]), (b"job", "mail"), "the job")
    equal((stats.submitted, stats.acked, stats.learned), (1, 1, 1), "submitted, acked and learned")


def _is_implemented(channel, method):
    try:
        list(channel.stream_stream(method)(iter([b""]), timeout=released_client.LIMIT_S))
    except grpc.RpcError as error:
        assert error.code() not in (grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.UNAVAILABLE), f"{method}: {error}"
        return error.code() != grpc.StatusCode.UNIMPLEMENTED
    return True


def every_grpc_call_is_implemented():
    service = released_client.modules()[0].DESCRIPTOR.services_by_name["Broker"]
    methods = {f"/{service.full_name}/{name}" for name in service.methods_by_name} | {"/grpc.health.v1.Health/Check"}
    with product.offline_daemon(product.listeners("harbinger")) as daemon, _channel(daemon) as channel:
        assert not _is_implemented(channel, f"/{service.full_name}/NoSuchCall")
        assert_kept(methods, {method for method in methods if _is_implemented(channel, method)})


harness.main(globals())
