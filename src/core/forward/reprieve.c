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
        r->has_granted = false;
    }
    if (n_waiting == 0) {
        r->was_empty = true;
        r->empty_at = now;
        r->last_involved = minimum(r->last_involved, r->newest);
        return;
    }
    mono_t backlog_for = r->was_empty ? now - r->empty_at : MONO_NEVER;
    if (backlog_for >= r->backlog_for) {
        r->backlog_for = backlog_for;
        r->forgets_at = now + LINGERS_FOR;
        r->last_involved = UINT64_MAX;
    }
}

bool reprieve_grant(struct reprieve *r, struct reprieve_job job, mono_t now)
{
    bool may_have_waited = job.number <= r->last_involved && (job.has_overtaken || r->has_granted);
    if (now >= r->forgets_at || r->backlog_for < reprieve_patience(job.n_deliveries) / 2 ||
        !(may_have_waited || job.has_replicas))
        return false;
    r->has_granted = true;
    r->last_involved = maximum(r->last_involved, r->newest);
    return true;
}
