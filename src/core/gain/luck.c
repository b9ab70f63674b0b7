#include "core/gain/luck.h"

#include "base/num.h"
#include "core/gain/summary.h"
#include "core/waits/prefetched.h"

#include <math.h>
#include <string.h>

/* The draws serve at most so many jobs together. Setting a queue up counts as some more. */
enum { MOST_DRAWS = 16, DRAWN_JOBS = 1 << 17, JOBS_PER_SETUP = 2000 };

#define MISSED_EXTREMES 0.2 /* of the range of so few draws, on either side */

static bool is_same_kind(const struct gain_kind *a, const struct gain_kind *b)
{
    return a->key.n == b->key.n && memcmp(a->key.raw, b->key.raw, a->key.n) == 0 &&
           strcmp(a->queue, b->queue) == 0;
}

static void add_draw(struct gain *g, const struct gain *drawn)
{
    gain_widen_luck(&g->luck, drawn->by);
    for (struct gain_kind *k = g->kinds; k < g->kinds + g->n_kinds; k++)
        for (const struct gain_kind *d = drawn->kinds; d < drawn->kinds + drawn->n_kinds; d++)
            if (is_same_kind(k, d)) {
                gain_widen_luck(&k->luck, d->by);
                gain_widen_luck(&k->slow.luck, d->slow.by);
            }
}

/* The mean duration of the job that a busy worker has at some moment, which is likelier to be a long one. */
static mono_t running_duration(const struct timeline *t)
{
    double sum = 0, squares = 0;
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++) {
        sum += (double)j->duration;
        squares += (double)j->duration * (double)j->duration;
    }
    return (mono_t)(squares / fmax(sum, 1));
}

/* The attempts that an outage has cut off are in no report, so their workers seem to have left before it. Another order might have
 * finished short jobs in that time. And a worker that leaves finishes its job first, which may be a longer one in another order. */
static int replay_draw(struct replay_input in, const struct gain_options *o)
{
    struct replay_reserve seen;
    struct tempo tempo;
    if (o->draw % 3 == 0) {
        tempo_find(&tempo, in.timeline);
        in.tempo = &tempo;
    }
    if (in.timeline->n_cut_off > 0 ||
        slot_history_falls(&in.record->slot_history, in.pool.begins_at, in.timeline->ends_at))
        pool_linger(&in.pool, running_duration(in.timeline) / 4 * (mono_t)(o->draw % 4));
    return replay_in_order(&in, o, timeline_replayed_order(in.timeline), &seen);
}

/* What the workers may hold instead, for every second draw.
 *
 * A worker that shares its time has narrowed its prefetch, and does not tell the one that it has without Harbinger, so FIFO takes
 * Celery's default. Nor does it tell whether it acks early, in which case its running jobs take no room.
 *
 * Other workers than Celery's learn their slots from their acks. So a new one takes the jobs that it runs for waiting ones. */
static double other_held_per_slot(const struct replay_input *in, const struct gain_options *o)
{
    const struct waits_record *r = in->record;
    uint32_t told = slot_history_slots(&r->slot_history, r->taken_at, r->taken_at);
    if (o->shares_time)
        return o->measured == GAIN_FIFO ? o->held_per_slot + 1
                                        : fmax(o->held_per_slot, PREFETCHED_USUAL_PER_SLOT - 1);
    if (o->may_own_slots && told > 0 && told < in->pool.usual)
        return fmax((o->held_per_slot + 1) * told / in->pool.usual - 1, 0);
    return o->held_per_slot;
}

static int draw(const struct replay_input *in, struct gain_options o, struct gain *out)
{
    struct gain drawn = {0};
    if (o.is_sidecar && o.draw % 2 == 1)
        o.held_per_slot = other_held_per_slot(in, &o);
    int r = replay_draw(*in, &o);
    if (r == 0)
        replay_keep_calm_periods(in, &o);
    if (r == 0)
        r = summary_sum_up(in, &o, &drawn);
    if (r == 0)
        add_draw(out, &drawn);
    gain_fini(&drawn);
    return r;
}

/* A latency cannot fall to nothing, so the lower end goes at most half of the way there. */
static void pad(struct gain_luck *l)
{
    double margin = gain_is_luck(*l) ? MISSED_EXTREMES * (l->most - l->least) : 0;
    *l = (struct gain_luck){fmax(l->least - margin, (l->least - 1) / 2), l->most + margin};
}

int luck_try(const struct replay_input *in, struct gain_options o, struct gain *out)
{
    size_t n_jobs = in->timeline->n + maximum(in->record->n_queues, 1) * JOBS_PER_SETUP;
    int r = 0;
    for (o.draw = 1; r == 0 && o.draw <= minimum(MOST_DRAWS, DRAWN_JOBS / n_jobs); o.draw++)
        r = draw(in, o, out);
    pad(&out->luck);
    for (struct gain_kind *k = out->kinds; k < out->kinds + out->n_kinds; k++) {
        pad(&k->luck);
        pad(&k->slow.luck);
    }
    return r;
}
