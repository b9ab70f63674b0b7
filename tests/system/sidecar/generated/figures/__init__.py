"""Generated comparisons of what `harbinger jobs`, `harbinger gain` and the metrics say with what really happens.

    scenarios.py    the rows, and the events that their values stand for
    jobs.py         the kinds of jobs, and when they are sent
    producer.py     sends them
    ledger.py       when each job was sent, began and ended
    play.py         plays a scenario beside its control, and asks the daemon at several moments
    record.py       what that leaves for the judge
    said.py         reads the figures out of the answers
    truth.py        the true figures of the backlog
    latencies.py    the true figures of `gain`
    pace.py         takes a difference in speed out of the control
    judge.py        grades each figure as right, bounded, absent or wrong

The workers are those of ../workers, and their jobs sleep. Every truth comes from the times in the ledger, and none from the plan.
So a busy machine changes what happens, and the figures must follow that.
"""
