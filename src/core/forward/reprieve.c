#include "core/forward/reprieve.h"

#include "base/num.h"

/* The longest hold of deploy/clients/CONTRACT.md, rule 12. */
#define HOLD (30 * MONO_S)
/* A job's last return comes when the backlog has ended, or at the end of that hold. */
#define LINGERS_FOR (2 * HOLD)

/* The first failure is passed on at once, and the last delivery is needed to run the job. */
mono_t reprieve_patience(uint64_t n_deliveries)
{
    return mono_max((mono_t)minimum(without(n_deliveries, 2), MONO_NEVER / HOLD) * HOLD, 1);
}

void reprieve_counted(struct reprieve *r, uint64_t n_waiting, mono_t now)
{
    if (now >= r->forgets_at) {
        r->backlog_for = 0;
        r->granted_at = 0;
    }
    if (n_waiting == 0) {
        r->was_empty = true;
        r->empty_at = now;
        return;
    }
    mono_t backlog_for = r->was_empty ? now - r->empty_at : MONO_NEVER;
    if (backlog_for >= r->backlog_for) {
        r->backlog_for = backlog_for;
        r->forgets_at = now + LINGERS_FOR;
    }
}

bool reprieve_grant(struct reprieve *r, struct reprieve_job job, mono_t now)
{
    mono_t long_wait = reprieve_patience(job.n_deliveries) / 2;
    bool has_waited = job.has_overtaken && job.age >= long_wait;
    bool precedes_reprieved = r->granted_at != 0 && job.age >= now - r->granted_at;
    if (now >= r->forgets_at || r->backlog_for < long_wait ||
        !(has_waited || precedes_reprieved || job.has_replicas))
        return false;
    r->granted_at = now;
    return true;
}
