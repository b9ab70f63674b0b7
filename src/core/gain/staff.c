#include "core/gain/staff.h"

#include "base/err.h"
#include "base/num.h"
#include "core/gain/doubt.h"

static int study(struct replay_input *in, const struct timeline *t,
                 const struct slot_history *slot_history, const struct gain_options *o)
{
    bool knows_slots = o->is_sidecar && !doubt_is_many(t->n_lost, in->timeline->n);
    int r = knows_slots ? slots_study(&in->slots, t, slot_history, o->held_per_slot) : 0;
    return r < 0 ? r : pool_infer(&in->pool, t, slot_history, o->is_sidecar, in->slots.rest);
}

/* A worker that turns short finishes its job first, and must not count twice meanwhile. Where no job has queued, the times show
 * only how many slots were needed. */
static unsigned with_kept_slots(unsigned seen, bool has_queued, const struct slot_history *s,
                                mono_t from, mono_t to)
{
    unsigned all = seen + slot_history_kept(s, from, to), told = slot_history_slots(s, from, to);
    if (told == 0)
        return all;
    return (unsigned)maximum(seen, has_queued ? minimum(all, told) : told);
}

/* The usual number applies after the record's end, so it is that of the last period. */
static void add_kept_slots(struct pool *p, const struct slot_history *s)
{
    mono_t at = p->begins_at, until;
    for (size_t i = 0; i < POOL_PERIODS; i++, at = until) {
        unsigned seen = pool_workers_at(p, at, &until);
        p->workers[i] = (int32_t)with_kept_slots(seen, p->workers[i] >= 0, s, at, until);
    }
    p->usual = with_kept_slots(p->usual, false, s, at - p->period, at);
}

static bool has_kept_slots(const struct timeline *t, const struct slot_history *s)
{
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        if (j->is_in_short_queue)
            return true;
    return t->measured == GAIN_HARBINGER &&
           slot_history_kept(s, t->jobs->arrived_at, t->ends_at) > 0;
}

static bool has_started_job(const struct timeline *t)
{
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        if (j->started_at[t->measured] != MONO_NEVER)
            return true;
    return false;
}

/* If the short workers have run every job, they stand in for the others, of which nothing is known. */
int staff_find(struct replay_input *in, const struct gain_options *o)
{
    const struct slot_history *all = &in->record->slot_history;
    in->has_kept_slots = has_kept_slots(in->timeline, all);
    if (!in->has_kept_slots)
        return study(in, in->timeline, all, o);
    struct slot_history others = slot_history_without_kept(all);
    struct timeline part;
    int r = timeline_of_work_queue(&part, in->timeline);
    if (r == 0 && has_started_job(&part))
        r = study(in, &part, &others, o);
    else if (r == 0)
        r = pool_infer(&in->pool, in->timeline, &others, true, 0);
    if (r == 0)
        add_kept_slots(&in->pool, all);
    timeline_fini(&part);
    return r;
}
