"""The memory that a daemon with many queues takes. A sanitizer has its own allocator, so this needs a build without one."""
from listed import Site, harness
from harness import wait_until


def an_idle_queue_takes_less_than_a_mebibyte():
    with Site() as site:
        names = [site.home.declare(f"jobs{number}") for number in range(41)]
        # meson sets this variable, with which the C library fills every allocation and so makes unused tables resident.
        daemon = site.start([{"name": names[0]}], env={"MALLOC_PERTURB_": "0"})
        before = daemon.memory_kib()
        site.reload([{"name": name} for name in names])
        wait_until(lambda: sum(one["ready"] for one in site.queues().values()) == len(names), what="all queues")
        each = (daemon.memory_kib() - before) / (len(names) - 1)
        assert each < 1024, f"{each:.0f} KiB for each queue"


harness.main(globals())
