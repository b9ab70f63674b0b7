"""Generated comparisons of workers with their packages and without. They use only what an application or an operator can.

    scenarios.py    the rows, and what their values mean for a worker's slots and prefetch
    jobs.py         the kinds of jobs, and the backlogs of a scenario
    floor.py        decides when each job ends, and keeps the record of a run
    tap.py          a relay that records what a worker takes from RabbitMQ, and can slow it down
    crew.py         starts the workers of each library
    celery_app.py   the Celery worker
    play.py         plays a scenario on plain RabbitMQ or with the sidecar
    promises.py     counts in the two records, and has the table of the differences that remain
"""
