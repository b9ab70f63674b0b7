"""Checks that the daemon of a frameworks.Deployment learns durations and lets short jobs go first.

They count positions in the order of completion, so a slow machine makes them take longer but not fail.
"""
MILLISECONDS = {"short": 1, "long": 50}
# A busy machine adds to each duration, and the scheduler does not reorder kinds that take nearly the same time.
MIN_RATIO = 3
LONGEST_MS = 800
EVENT_LOOP_LONG_MS = 100
WARM_UP_ROUNDS = 40  # on a busy machine the acks come in clumps, and few of them give a duration
MIN_SAMPLES = 10  # durations of each kind, so that one slow job cannot decide an estimate
NARROW_WINDOW = 4  # the usual probes of a worker with one handler
NARROWING_ROUNDS = 6  # a window that is wide after these is no longer that of the start, and check_order judges it
SHORT_JOBS = 5
LONG_JOBS = 24  # for each job that the worker runs at once


def learned(deployment, queue):
    """The daemon's estimates by kind, for the kinds that it has learned."""
    estimates, keys = {}, deployment.keys(queue)
    for kind in MILLISECONDS:
        rows = [row for row in keys if kind in row["key"].lower()]
        assert len(rows) <= 1, f"several keys for {kind} jobs: {rows}"
        if rows and rows[0]["known"] and rows[0]["samples"] >= MIN_SAMPLES:
            estimates[kind] = rows[0]["estimate_ms"]
    return estimates


def warm_up(deployment):
    """Runs both kinds until the daemon can tell them apart, and returns the durations that this took.

    The daemon skips durations that it cannot be sure of, so the number of jobs varies.
    """
    milliseconds = dict(MILLISECONDS)
    for _ in range(WARM_UP_ROUNDS):
        deployment.send(["long", "short", "short"] * (12 + 4 * deployment.framework.concurrency), milliseconds)
        deployment.wait_done()
        estimates = [learned(deployment, queue) for queue in deployment.framework.queues]
        if any(len(one) < len(milliseconds) for one in estimates):
            continue
        if all(one["long"] >= MIN_RATIO * one["short"] for one in estimates):
            return milliseconds
        milliseconds["long"] = min(2 * milliseconds["long"], LONGEST_MS)
    raise AssertionError(f"the two kinds were not learned from {len(deployment.kinds)} jobs: {deployment.keys()}")


def warm_up_singly(deployment):
    """Like warm_up, for an event loop. Its acks of a burst come in clumps, which give no durations, and which look like a pool's
    if the machine's delays are as long as the jobs. So the jobs run one at a time, and the long ones outlast those delays.
    """
    milliseconds = {**MILLISECONDS, "long": EVENT_LOOP_LONG_MS}
    for _ in range(WARM_UP_ROUNDS):
        for kind in milliseconds:
            deployment.send([kind], milliseconds)
            deployment.wait_done()
        estimates = learned(deployment, deployment.framework.queue)
        if len(estimates) == len(milliseconds) and estimates["long"] >= MIN_RATIO * estimates["short"]:
            return milliseconds
        if len(estimates) == len(milliseconds):
            milliseconds["long"] = min(2 * milliseconds["long"], LONGEST_MS)
    raise AssertionError(f"the two kinds were not learned from {len(deployment.kinds)} jobs: {deployment.keys()}")


def narrow_window(deployment, milliseconds):
    """Runs jobs until the worker's window has stayed narrow through a whole backlog, or has had the jobs to shrink.

    A worker whose first job is slow, as on a cold JVM, looks like a stalled pool and gets a wide probe. That takes about 100 jobs
    to shrink, which can outlast the warm-up, and the jobs in it cannot be overtaken. An idle worker's window does not show it.
    """
    windows = []

    def is_done():
        clients = deployment.daemon.status()["broker"]["proxy"]["clients"]
        windows.extend(row["window"] for client in clients for row in client["subscriptions"])
        return not deployment.lost()
    for _ in range(NARROWING_ROUNDS):
        windows.clear()
        deployment.send(["long"] * LONG_JOBS, milliseconds)
        deployment.wait(is_done, "the end of all jobs")
        if max(windows) <= NARROW_WINDOW:
            return
    print(f"# the window is still up to {max(windows)} after {len(deployment.kinds)} jobs", flush=True)


def _overtake(deployment, backlog, milliseconds):
    """Publishes short jobs behind `backlog` long ones.

    Returns how many long jobs were unfinished once the daemon had the short ones, and how many finished after them all.
    """
    before = deployment.received()  # it may lack the first job, which can go to the worker's trial
    long = deployment.send(["long"] * backlog, milliseconds)
    short = deployment.send(["short"] * SHORT_JOBS, milliseconds)
    deployment.wait(lambda: deployment.received() >= before + backlog + SHORT_JOBS, "the backlog's arrival")
    arrival = len(deployment.done)
    deployment.wait_done()
    order = [number for number, _ in deployment.done]
    last_short = max(map(order.index, short))
    return sum(number in long for number in order[arrival:]), sum(number in long for number in order[last_short:])


def check_order(deployment, milliseconds, long_jobs=LONG_JOBS):
    wanted = long_jobs * deployment.framework.concurrency
    for backlog in (wanted, 2 * wanted, 4 * wanted, 8 * wanted):
        waiting, overtaken = _overtake(deployment, backlog, milliseconds)
        if overtaken > backlog / 2:
            return
        # If the producer was held up, the worker has finished much of the backlog, and the round shows nothing.
        if waiting >= 0.75 * backlog:
            assert overtaken > waiting / 2, \
                f"the short jobs overtook only {overtaken} of {waiting} long ones: {deployment.state()}"
            return
    raise AssertionError("the producer is too slow to build a backlog")
