/* Why a short worker runs all jobs. An obstacle has a problem of its own, and the other blockers without words are healthy. */
#include "core/forward/short_marker.h"

#define UNSET "unset HARBINGER_WORKER_ONLY"

/* clang-format off */
static const struct short_words words[SHORT_N_BLOCKERS] = {
    [SHORT_NO_BLOCKER] = {"", "", ""},
    [SHORT_UNWANTED] = {"no_short_worker", "", ""},
    [SHORT_SHADOW] = {"shadow", "", ""},
    [SHORT_UNPREDICTED] = {"unpredicted", "only the policy sept in predictive mode tells which jobs are short",
                           "use that mode and policy, or " UNSET},
    [SHORT_UNDECLARABLE] = {"topology", "amqp.topology does not let Harbinger create the short queue",
                            "set it to declare, or " UNSET},
    [SHORT_LONG_NAME] = {"long_name", "the name of work.queue is too long to name the short queue after it",
                         "choose a name of at most 231 bytes, or " UNSET},
    [SHORT_LIMITED] = {"length_limit", "the queue or its work queue has a length limit, which a second work queue would not share",
                       "remove the limit, or " UNSET},
    [SHORT_OBSTACLE] = {"obstacle", "", ""},
    [SHORT_TRANSIENT] = {"transient", "the queue may be auto-delete or expire, and a short worker would not keep it alive",
                         "declare it without either, and let Harbinger see its arguments; or " UNSET},
    [SHORT_REFUSED] = {"refused", "RabbitMQ has refused the short queue, its exchange or its marker",
                       "grant the permissions in harbingerd(8), and see RabbitMQ's log"},
    [SHORT_UNSEEN] = {"unseen", "the short queue or its rules cannot be seen",
                      "run `harbinger check`, and make sure that the management API shows the short queue"},
    [SHORT_DIFFERS] = {"rules", "the short queue has other rules than the work queue", "run `harbinger check` for the fix"},
    [SHORT_ALONE] = {"no_other_workers", "there is no other worker for the long jobs",
                     "start a worker without HARBINGER_WORKER_ONLY"},
    [SHORT_STALLED] = {"stalled", "its queue has stood still, and the jobs were moved to the work queue",
                       "look in `harbinger jobs` for a job that hangs, or that is far longer than usual for its kind"},
    [SHORT_DEADLINES] = {"deadlines", "jobs could expire if its slots were kept from them",
                         "add workers, or give the jobs at least a minute and four times a long job's duration; or " UNSET},
    [SHORT_UNKNOWN_JOBS] = {"unknown_jobs", "", ""},
    [SHORT_LEARNING] = {"learning", "", ""},
};
/* clang-format on */

struct short_words short_blocker_words(enum short_blocker blocker)
{
    return words[blocker];
}
