"""The public names of the releases still exist. New names pass; a removed or renamed one fails. Needs no RabbitMQ."""
import contextlib
import fnmatch
import json
import os
import pathlib
import platform
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import abi  # noqa: E402
import harness  # noqa: E402
import offline  # noqa: E402
import parse  # noqa: E402
import product  # noqa: E402
import released_client  # noqa: E402
import tour  # noqa: E402
from harness import equal  # noqa: E402
from release import LATER_RELEASES, RELEASES, V0_1, V0_2, V0_3, V0_4, V0_5, assert_kept, of_all_releases  # noqa: E402

# Another default for one of these would send an unchanged configuration to another backend, queue, port or file.
FIXED_DEFAULTS = ("backend", "*.queue", "*.exchange", "*_exchange", "amqp.uri", "http.listen", "proxy.listen", "snapshot.path")
# --print-config shows a backend's older name, whichever of its two names was set.
PRINTED_AS = {"backend=sidecar": "backend=rabbitmq", "backend=proxy": "backend=harbinger"}


def libharbinger_exports_its_symbols():
    assert_kept(of_all_releases("libharbinger.symbols"), offline.symbols("libharbinger"))


def libharbinger_client_exports_its_symbols():
    assert_kept(of_all_releases("libharbinger-client.symbols"), offline.symbols("libharbinger-client"))


def functions_keep_their_types():
    for release in RELEASES:
        statements = abi.functions(release)
        exported = release.lines("libharbinger.symbols", "hb_") | release.lines("libharbinger-client.symbols", "hb_")
        equal(len(statements), len(exported), f"functions found in the headers of {release.version}")
        abi.assert_compiles(statements)


def structs_keep_their_layouts():
    for release in RELEASES:
        abi.assert_compiles(abi.struct_layouts(release))


def sizes_and_offsets_are_those_measured_on_x86_64():
    if platform.machine() != "x86_64":
        raise harness.Skip("the figures hold only on x86-64")
    abi.assert_compiles(abi.measured_layouts(V0_2))


def constants_keep_their_values():
    for release in RELEASES:
        abi.assert_compiles(abi.constants(release))


def the_worker_modules_keep_their_functions_and_parameters():
    assert_kept(of_all_releases("worker-calls.txt"), offline.worker_calls())


def the_header_for_workers_in_c_keeps_its_names_and_types():
    abi.assert_worker_compiles(V0_4)


def the_worker_packages_keep_their_names():
    equal(offline.package_names(), V0_5.expected("package names"), "the packages' names")


def files_are_installed_at_the_same_paths():
    patterns = {line for release in (V0_2, *LATER_RELEASES) for line in release.lines("installed.txt")}
    released = V0_1.lines("installed.txt") | {offline.by_meson_option(line) for line in patterns}
    assert_kept(released, offline.installed_paths())


def commands_and_flags_exist():
    released = of_all_releases("commands.txt")
    assert_kept(released, offline.commands(released))


def _options(*arguments, config=os.devnull, env=None):
    return parse.options(product.harbingerd("-c", config, *arguments, "--print-config", env=env))


def options_exist():
    """Most defaults may change."""
    assert_kept({line.split(" =")[0] for line in of_all_releases("options.txt")}, {line.split(" =")[0] for line in _options()})


def defaults_name_the_same_backend_queues_and_ports():
    assert_kept({line for line in V0_2.lines("options.txt")
                 if any(fnmatch.fnmatch(line.split(" =")[0], pattern) for pattern in FIXED_DEFAULTS)}, _options())


def the_sample_configuration_is_read_as_before():
    for release in RELEASES:
        assert_kept(release.lines("options.txt"), _options(config=release.folder / "defaults.yaml"))


def the_file_of_harbinger_init_is_read_as_before():
    assert_kept({f"{option} = {value}" for option, value in V0_2.expected("file of init").items()},
                _options(config=V0_2.folder / "init.yaml"))


def the_configurations_of_0_3_are_read_as_before():
    """The recorded values include defaults, which may change, so only the options that the file sets are compared."""
    set_by = {"init.yaml": ("backend", "mode", "proxy.listen", "rpc.listen"),
              "fair.yaml": ("intake.hold", "intake.ignore_rules", "sept.reserve", "fair.tenant", "memory.gain_jobs")}
    for name, options in set_by.items():
        assert_kept({f"{option} = {V0_3.expected(name)[option]}" for option in options}, _options(config=V0_3.folder / name))


def the_configurations_of_0_4_are_read_as_before():
    for name in "init.yaml", "fields.yaml":
        assert_kept({f"{option} = {value}" for option, value in V0_4.expected(name).items()}, _options(config=V0_4.folder / name))


def the_file_of_harbinger_init_of_0_5_is_read_as_before():
    assert_kept({f"{option} = {value}" for option, value in V0_5.expected("init.yaml").items()},
                _options(config=V0_5.folder / "init.yaml"))


def options_accept_the_same_words():
    """The last setting of each choice is the word. Those before it are what the word needs."""
    offered = list(parse.option_choices(V0_1.text("defaults.yaml")))
    assert ("work.respect_priority", "nonzero") in offered, offered
    choices = {f"policy={'sept' if option == 'broker.order' else 'paper'} {option}={word}" for option, word in offered}
    for settings in map(str.split, sorted(choices | of_all_releases("choices.txt"))):
        printed = PRINTED_AS.get(settings[-1], settings[-1])
        assert_kept({printed.replace("=", " = ")}, _options(*(word for one in settings for word in ("--set", one))))


def environment_variables_set_options():
    variables = {"HARBINGER_INSTANCE": "a", "HARBINGER_INTAKE_WINDOW_BYTES": "1MiB", "HARBINGER_RECORDER_MAX_AGE": "2d"}
    values = zip(("instance", "intake.window_bytes", "recorder.max_age"), V0_2.expected("environment"))
    assert_kept({f"{option} = {value}" for option, value in values}, _options(env=variables))


def http_routes_answer_as_before():
    routes = {"/": 200, "/metrics": 200, "/status": 200, "/keys": 200, "/keys?limit=1": 200, "/keys?limit=x": 400,
              "/why?key=a/b": 200, "/why": 400, "/livez": 200, "/readyz": 503}
    with product.offline_daemon() as daemon:
        equal({path: daemon.http(path)[0] for path in routes}, routes, "status codes without RabbitMQ")


def _assert_metrics_and_status(backend):
    with product.offline_daemon(product.listeners(backend)) as daemon:
        assert_kept(V0_1.lines("metrics.txt", f"{backend} alone "), parse.metrics(daemon.http("/metrics")[1]))
        assert_kept(V0_1.lines("status.txt", f"{backend} alone "), parse.json_members(daemon.status()))


def metrics_and_status_members_exist_with_backend_rabbitmq():
    _assert_metrics_and_status("rabbitmq")


def metrics_and_status_members_exist_with_backend_harbinger():
    _assert_metrics_and_status("harbinger")


def an_offline_daemon_with_backend_rabbitmq_shows_the_released_names():
    tour.assert_offline_daemon_keeps_its_names("rabbitmq")


def an_offline_daemon_with_backend_harbinger_shows_the_released_names():
    tour.assert_offline_daemon_keeps_its_names("harbinger")


def commands_on_files_print_the_same_json_members():
    assert_kept(V0_1.lines("json-files.txt"), offline.json_of_file_commands_0_1())
    assert_kept(V0_2.lines("json.txt", "files "), offline.json_of_file_commands_0_2())
    assert_kept(V0_3.lines("json.txt", "files "), offline.json_of_file_commands_0_3())
    assert_kept(V0_4.lines("json.txt", "files "), offline.json_of_file_commands_0_4())


def commands_on_a_daemon_print_the_same_json_members():
    assert_kept(V0_1.lines("json-daemon.txt"), offline.json_of_daemon_commands())


def log_events_are_still_in_the_source():
    assert_kept(of_all_releases("log-events.txt"), offline.log_events())


def the_json_log_has_the_same_members():
    with product.offline_daemon({"log.format": "json"}) as daemon:
        starting = next(line for line in daemon.log().splitlines() if '"starting"' in line)
    assert_kept({"time", "level", "event", "instance", "version", "config"}, json.loads(starting))


def amqp_headers_are_still_in_the_programs():
    assert_kept(of_all_releases("header-names.txt"), offline.header_names())


def states_obstacles_and_other_words_are_still_in_the_programs():
    assert_kept(of_all_releases("words.txt"), offline.string_constants(of_all_releases("words.txt")))


def alerts_keep_their_names():
    assert_kept(of_all_releases("alerts.txt"), offline.alerts())


def the_helm_chart_knows_the_same_values():
    assert_kept(of_all_releases("helm-values.txt"), offline.helm_values())


def the_proto_file_keeps_its_calls_and_fields():
    released = {line for release in RELEASES for line in parse.proto(release.text("harbinger.proto"))}
    assert_kept(released | of_all_releases("proto.txt"),
                parse.proto(product.installed()["datadir/harbinger/harbinger.proto"].read_text(encoding="utf-8")))


@contextlib.contextmanager
def _channel_to_a_daemon():
    grpc = released_client.need_grpc()
    with product.offline_daemon(product.listeners("harbinger")) as daemon:
        with grpc.insecure_channel(product.address(daemon, "rpc"), [("grpc.enable_http_proxy", 0)]) as channel:
            yield channel


def a_grpc_client_of_the_release_runs_a_job():
    with _channel_to_a_daemon() as channel:
        client = released_client.Client(channel)
        job = client.submit_and_pull()
        client.ack(job)
        stats = client.call("Stats")
    equal((job.payload, job.headers["job_type"]), (b"job", "mail"), "the job")
    equal((stats.submitted, stats.acked, stats.learned), (1, 1, 1), "submitted, acked and learned")


def _is_implemented(channel, method):
    grpc = released_client.need_grpc()
    try:
        list(channel.stream_stream(method)(iter([b""]), timeout=released_client.LIMIT_S))
    except grpc.RpcError as error:
        assert error.code() not in (grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.UNAVAILABLE), f"{method}: {error}"
        return error.code() != grpc.StatusCode.UNIMPLEMENTED
    return True


def every_grpc_call_is_implemented():
    service = released_client.modules()[0].DESCRIPTOR.services_by_name["Broker"]
    names = {name for release in RELEASES for name in re.findall(r"^ *rpc (\w+)", release.text("harbinger.proto"), re.M)}
    assert names > set(service.methods_by_name), names
    methods = {f"/{service.full_name}/{name}" for name in names} | {"/grpc.health.v1.Health/Check"}
    with _channel_to_a_daemon() as channel:
        assert not _is_implemented(channel, f"/{service.full_name}/NoSuchCall")
        assert_kept(methods, {method for method in methods if _is_implemented(channel, method)})


harness.main(globals())
