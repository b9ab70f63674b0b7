"""What the benchmarks share: CPU time of processes, medians with their spread."""
import ctypes
import os
import pathlib
import statistics
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tests/lib"))
import harness  # noqa: E402


def say(text):
    print("bench:", text, file=sys.stderr, flush=True)


def cpu_us(pid):
    """CPU time that a process has used, in all its threads, including those that have ended."""
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, f"process {pid} has no CPU clock")
    return time.clock_gettime_ns(clock.value) / 1000


def broker_pid():
    return int((pathlib.Path(harness.NODE_DIR) / "broker.pid").read_text(encoding="ascii"))


def rabbitmq_use() -> dict[str, float]:
    """The memory is the resident size. The VM's own figure includes megabytes of untouched buffer for each socket."""
    harness.evaluate("[erlang:garbage_collect(P) || P <- processes()], ok.")
    pages = int(pathlib.Path(f"/proc/{broker_pid()}/statm").read_text(encoding="ascii").split()[1])
    return {"mib": pages * os.sysconf("SC_PAGE_SIZE") / 2**20,
            "channels": int(harness.evaluate("length(rabbit_channel:list_local()).")),
            "connections": int(harness.evaluate("length(rabbit_networking:local_connections())."))}


def spread(values, digits=3):
    """(median, lowest, highest) of the rounds."""
    return tuple(round(value, digits) for value in (statistics.median(values), min(values), max(values)))


def median_ratio(above, below):
    """Of each round's ratio: what slows the machine down for a round slows both."""
    return statistics.median(a / b for a, b in zip(above, below))
