"""How the package starts, by its .pth file or by instrument(). These tests need no broker."""
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402
from packaged import PACKAGE  # noqa: E402
from processes import check_unlisted, run, run_installed  # noqa: E402

COUNT_WRAPPERS = """
import pika
method, depth = pika.channel.Channel.basic_ack, 0
while hasattr(method, "__wrapped__"):
    method, depth = method.__wrapped__, depth + 1
print(depth)
"""


def it_has_the_projects_version():
    version = re.search(r"\bversion: '(.+?)'", (harness.ROOT / "meson.build").read_text())[1]
    equal(run_installed("import harbinger_worker; print(harbinger_worker.__version__)"), (0, version, ""))


def child_processes_are_wrapped():
    equal(run_installed(f"import subprocess, sys; subprocess.run([sys.executable, '-c', {COUNT_WRAPPERS!r}])"), (0, "1", ""))


def instrument_wraps_once_in_any_order_and_only_with_queues():
    for steps, depth in [("go(); go(); import pika; go()", "1"), ("import pika; go(); go()", "1"), ("go([])", "0"),
                         ("go(); import importlib.util; importlib.util.find_spec('pika')", "1")]:
        source = f"from harbinger_worker import instrument as go; {steps}{COUNT_WRAPPERS}"
        equal(run(sys.executable, "-c", source, path=PACKAGE), (0, depth, ""), steps)


def an_unrecognised_library_is_left_alone_with_one_warning():
    for change in "pika.__version__ = '2.0'", "del pika.channel.Channel._rpc", "pika.channel.Channel.tx_select = lambda s, x: 0":
        source = f"import pika; {change}; from harbinger_worker import instrument as go; go(); go(){COUNT_WRAPPERS}"
        code, depth, said = run(sys.executable, "-c", source, path=PACKAGE)
        equal((code, depth), (0, "0"), change)
        assert re.fullmatch("harbinger-worker: .*pika is not recognised.*'jobs'.*", said), said


def the_variable_suffices():
    equal(run_installed(COUNT_WRAPPERS), (0, "1", ""))


def the_pth_file_imports_nothing_without_the_variable_and_no_library_with_it():
    source = "import sys; print(sorted(sys.modules))"
    equal(run_installed(source, queues=""), run(sys.executable, "-s", "-c", source))
    source = "import sys; print(sorted({'pika', 'aiormq', 'celery', 'logging', 'socket', 'threading'} & set(sys.modules)))"
    equal(run_installed(source), run(sys.executable, "-s", "-c", source))


def a_wrong_variable_stops_only_a_process_that_consumes():
    consume = "\ntry: pika.channel.Channel.basic_consume(None, 'jobs', print)\nexcept BaseException: print('went on')"
    equal(run_installed("import pika; print('ran')", queues="jobs="), (0, "ran", ""))
    code, printed, said = run_installed(f"import pika{consume}", queues="jobs=")
    assert (code, printed) == (2, "") and re.fullmatch("harbinger-worker: HARBINGER_WORKER_QUEUES is 'jobs=': .*", said), said
    code, printed, _ = run_installed(f"import pika, harbinger_worker; harbinger_worker.instrument('a'){consume}", queues="jobs=")
    equal((code, printed), (0, "went on"))


def the_applications_call_wins_over_the_pth_file():
    start = "import site, harbinger_worker as h; h.instrument({}); site.addsitedir(site.USER_SITE)"
    equal(run_installed(start.format("'own'") + "; print(*h._libraries._settings.work_queues)"), (0, "own", ""))
    equal(run_installed(start.format("[]") + COUNT_WRAPPERS), (0, "0", ""))


def a_process_without_a_listed_queue_warns_once():
    check_unlisted()


harness.main(globals())
