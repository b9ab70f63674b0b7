"""Generated comparisons of the sidecar with plain RabbitMQ. ../test_generated.py runs them.

    covering.py      chooses scenarios that cover every pair of values
    scenarios.py     the rows about the queue's rules
    rules.py         the arguments and policies that a scenario gives the queue
    jobs.py          the jobs of a scenario, and what is observed of each
    play.py          plays a scenario on plain RabbitMQ or with the sidecar
    short_play.py    adds a short worker to that
    seat.py          a run's worker
    broker.py        a run's queues, policies and alarm in RabbitMQ
    retry_loop.py    a run's delay queue
    link.py          a run's links that fail or stall
    comparison.py    a backlog in both runs, and the bounds that follow from its scenario
    differences.py   compares the two, and has the table of the differences that remain
    fates.py         what that table allows in a job's runs and its end
    values.py        what it allows in a job's properties and headers
    workers/         the same for the rows about workers
    figures/         compares what Harbinger says of the jobs with what really happens to them

The handlers wait at a gate while a backlog is published, so counts decide and no duration does. ../compare plays the scenarios:

    compare                             the fixed samples, which `scripts/test --all` runs too
    compare --whole 7 --only workers    one whole set, as the seed 7 generates it
    compare classic,no-priorities,topic,long-ttl,own-policy,before,none,argument,pika,republish,nothing,shadow
    compare celery,threads,late,4,2,quorum,eta,restart

A failure prints a form like the last two, which repeats its scenario.
"""
