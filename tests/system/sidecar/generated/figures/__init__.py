"""Generated comparisons of what `harbinger jobs`, `harbinger gain` and the metrics say with what really happens.

    scenarios.py    the rows, and the events that their values stand for
    jobs.py         the kinds of jobs, and when they are sent
    producer.py     sends them
    ledger.py       when each job was sent, began and ended
    play.py         plays a scenario beside its control, and asks the daemon at several moments
    record.py       what that leaves for the judge
    said.py         reads the figures out of the answers
    delays.py       by how much a busy machine has delayed the jobs
    truth.py        the true figures of the backlog
    latencies.py    the true figures of `gain`
    pace.py         takes a difference in speed out of the control
    judge.py        grades each figure as right, bounded, absent or wrong

The workers are those of ../workers, and their jobs sleep. A truth is a range. The ledger shows what a busy machine has added to
the jobs' times, and the range reaches from the value without that to the value with it.
"""
