"""Generated comparisons of workers with their packages and without. They use only what an application or an operator can.

    scenarios.py    the rows, and what their values mean for a worker's slots and prefetch
    jobs.py         the kinds of jobs, and the backlogs of a scenario
    floor.py        decides when each job ends, and keeps the record of a run
    tap.py          a relay that records what a worker takes from RabbitMQ, and can slow it down or deny a global prefetch
    launch.py       starts the workers of each library
    celery_app.py   the Celery worker
    remote.py       Celery's remote control
    site.py         a run's queues, producer and daemon
    play.py         plays a scenario on plain RabbitMQ or with the sidecar
    promises.py     counts in the two records, and has the table of the differences that remain

The packages are started only through HARBINGER_WORKER_QUEUES, and a run watches the workers' connections and handlers, so the set
also runs against an earlier release. The whole set has about 80 scenarios, which cover every pair of values in each table. The
gevent pool runs on Debian's Python, which has gevent.

The machine's load must not decide a verdict. How long slots idle is a duration, so `scripts/bench apps` measures that instead.
"""
