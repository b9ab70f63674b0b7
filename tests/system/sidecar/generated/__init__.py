"""Generated comparisons of the sidecar with plain RabbitMQ. ../test_generated.py runs them.

    scenarios.py     the rows, and a set of scenarios that covers every pair of their values
    rules.py         the arguments and policies that a scenario gives the queue
    jobs.py          the jobs of a scenario, and what is observed of each
    play.py          plays a scenario on plain RabbitMQ or with the sidecar
    differences.py   compares the two, and has the table of the differences that remain
"""
