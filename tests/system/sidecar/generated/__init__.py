"""Generated comparisons of the sidecar with plain RabbitMQ. ../test_generated.py runs them.

    covering.py      chooses scenarios that cover every pair of values
    scenarios.py     the rows about the queue's rules
    rules.py         the arguments and policies that a scenario gives the queue
    jobs.py          the jobs of a scenario, and what is observed of each
    play.py          plays a scenario on plain RabbitMQ or with the sidecar
    differences.py   compares the two, and has the table of the differences that remain
    workers/         the same for the rows about workers
"""
