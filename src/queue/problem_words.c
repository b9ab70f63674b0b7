/*
 * The words of each problem. A finder uses them as they are, or replaces a sentence by one that knows more, such as the name of a
 * kind or RabbitMQ's answer. The manual's table of problems is generated from them (tests/repo/docs/problem-table).
 */
#include "core/pipeline/tiny.h"
#include "core/waits/prefetched.h"
#include "queue/problems.h"
#include "queue/replicas/replicas.h"

#define WORDS(id, what, fix, remedy) [PROBLEM_##id] = {PROBLEM_##id, what, fix, REMEDY_##remedy}

/* clang-format off */
static const struct problem usual[PROBLEM_IDS] = {
    WORDS(NODE_DOWN, "the RabbitMQ node of the queue or its work queue is down or does not answer",
          "bring it back, because the jobs on it wait until then", JOBS),
    WORDS(NOT_READY, "no job can pass through Harbinger", "see the daemon's log", CHECK),
    WORDS(NO_WORKERS, "jobs wait, and there is no worker",
          "start the workers, or find out why the autoscaler does not. With the sidecar, it must count the work queue too", JOBS),
    WORDS(FAILING, "a kind keeps failing",
          "look for the cause in the workers' log; `harbinger jobs` counts the failures", JOBS),
    WORDS(GROWING, "the backlog has kept growing for several minutes",
          "add workers, or find the kind that floods the queue", JOBS),
    WORDS(UNORDERED, "jobs were not reordered for a quarter or more of the last hour",
          "remove the cause, which the problem names", TOP),
    WORDS(HUNG, "a job has run far longer than usual for its kind",
          "look for the overdue job's id in its worker's log", JOBS),
    WORDS(BYPASSED, "an operator has bypassed the queue",
          "end that with `harbinger bypass QUEUE --off`", END_BYPASS),
    WORDS(PASSED_ON, "an obstacle makes the proxy pass its workers to RabbitMQ",
          "remove the obstacle that `harbinger top` shows", TOP),
    WORDS(NOT_FORWARDING, "an obstacle keeps the jobs in the queue",
          "remove the obstacle that `harbinger top` shows", CHECK),
    WORDS(FAIRNESS,
          "fair.tenant, max_running and paused kinds do not apply, because the workers get their jobs "
          "from RabbitMQ",
          "remove the obstacle that `harbinger top` shows", TOP),
    WORDS(NO_REPORTS, "no worker reports durations",
          "add Harbinger's package to the workers (docs/workers.md), and grant their user the "
          "permissions that `harbinger init` prints. Without the package, " PROBLEM_SEND_EVENTS
          " (Harbinger needs read permission on celery.event_exchange), and have other workers "
          "publish ack reports to reports.exchange", KEYS),
    WORDS(TOPOLOGY, "a queue or an exchange at RabbitMQ contradicts the configuration",
          "run `harbinger check` for the fix", CHECK),
    WORDS(LIMITED, "Harbinger takes no job, because it could not forward it or the delivery limit is too low",
          "remove that cause", CHECK),
    WORDS(TINY_JOBS, "all jobs are so short that ordering gains less than the work queue costs",
          TINY_FIX, KEYS),
    WORDS(ONE_KEY, "all jobs have the same key",
          "set key.label to a header or field that names each job's kind, or let the producers "
          "set the property 'type'", KEYS),
    WORDS(LARGE_PREFETCH,
          "the workers have a large prefetch, and the jobs that wait in it cannot be reordered",
          PREFETCHED_FIX, JOBS),
    WORDS(SHORT_WORKER, "a short worker runs all jobs, because Harbinger cannot use the short queue safely",
          "remove the cause, which the problem names, or unset HARBINGER_WORKER_ONLY", CHECK),
    WORDS(SHARED_WORK_QUEUE, "another daemon forwards the jobs of another queue to the same work queue",
          REPLICA_CONFLICT_FIX, RESTART),
    WORDS(DEEP_BACKLOG, "the backlog is deeper than the window, so short jobs wait behind it in RabbitMQ",
          "set spill.enabled", RELOAD),
    WORDS(STRANDED,
          "workers consume from RabbitMQ and do not see the spilled jobs, which the daemon cannot restore",
          "run `harbinger spill restore`", SPILL_RESTORE),
    WORDS(FINDING, "a permission or a rule at RabbitMQ can lose jobs or their order",
          "run `harbinger check` for the fix", CHECK),
    WORDS(STUCK, "some jobs cannot be parked and stay unacknowledged",
          "make sure that parked.queue exists and has room; the log event parking.failed gives the reason",
          CHECK),
    WORDS(NOT_SAVED, "the snapshot cannot be saved, so a restart would lose the learned durations",
          "make room on its disk, or let Harbinger write to its folder; the log event snapshot.save gives the reason",
          TOP),
    WORDS(RELOAD_REFUSED, "the last reload was refused", "correct the configuration, and reload it again",
          RELOAD),
    WORDS(RESTART_NEEDED, "changed options are not in effect yet", "restart harbingerd", RESTART),
};
/* clang-format on */

const struct problem *problem_usual(enum problem_id id)
{
    return &usual[id];
}

struct problem problem_saying(enum problem_id id, const char *what)
{
    struct problem p = usual[id];
    p.what = what;
    return p;
}
