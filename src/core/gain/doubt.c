#include "core/gain/doubt.h"

#include "base/err.h"
#include "base/num.h"

#include <stdlib.h>

/* ---- expiry ---- */

enum { EXPIRING_ONE_IN = 20 };

static bool many_expire(const struct timeline *t, size_t n_jobs)
{
    size_t n = t->n_expired;
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        n += j->is_compared && timeline_may_expire(t, j);
    return n * EXPIRING_ONE_IN >= n_jobs;
}

/* ---- rate limits ---- */

#define PAUSED_SHARE 0.2

/* Two waiting jobs of one kind that have arrived in a row are neighbours in either order. So the second one should start when the
 * first one's slot is free, at the latest. `rest` is among the shortest ones. */
static bool follows_pause(const struct timeline_job *first, const struct timeline_job *second,
                          enum gain_order order, mono_t rest)
{
    mono_t began_at = first->started_at[order];
    return first->kind == second->kind && first->rank == second->rank && began_at != MONO_NEVER &&
           second->arrived_at < began_at &&
           second->started_at[order] - began_at - first->duration - 2 * rest >
               mono_max(SLOTS_LEAST_PAUSE, first->duration);
}

static bool seems_rate_limited(const struct timeline *t, mono_t rest)
{
    size_t n_paused = 0;
    double paused = 0, all = 0;
    for (size_t i = 1; i < t->n; i++) {
        const struct timeline_job *j = &t->jobs[i];
        if (!j->is_compared || j->started_at[t->measured] == MONO_NEVER)
            continue;
        double wait = (double)(j->started_at[t->measured] - j->arrived_at);
        all += wait;
        if (follows_pause(j - 1, j, t->measured, rest)) {
            n_paused++;
            paused += wait;
        }
    }
    return n_paused >= GAIN_LEAST_JOBS && paused >= PAUSED_SHARE * all;
}

/* ---- callers that wait ---- */

#define NEAR_LARGEST 0.7 /* of the backlog's largest size */
#define MOST_JOBS    0.67
#define NEAR_END     0.1 /* of the time between two ends */
#define SAME_PERIOD \
    0.05 /* two times between arrivals that differ by a smaller share are a timer's */

/* What the arrivals have found in the measured order. */
struct arrivals {
    const struct timeline *timeline;
    unsigned n_workers;
    mono_t *ends;    /* sorted */
    size_t *n_found; /* for each job, the earlier ones that had not ended */
};

/* A stream of short jobs that passes a burst keeps the size too, but it does not replace the burst. */
static bool keep_the_size(const struct arrivals *a)
{
    const struct timeline *t = a->timeline;
    size_t largest = 0, n_near = 0;
    mono_t replaced_at = 0;
    for (size_t i = 0; i < t->n; i++)
        largest = maximum(largest, a->n_found[i]);
    for (size_t i = 0; i < t->n; i++) {
        n_near += (double)a->n_found[i] >= NEAR_LARGEST * (double)largest;
        replaced_at =
            mono_max(replaced_at, i <= largest ? timeline_end(&t->jobs[i], t->measured) : 0);
    }
    return largest > a->n_workers && (double)n_near >= MOST_JOBS * (double)t->n &&
           replaced_at <= t->jobs[t->n - 1].arrived_at;
}

/* A timer can keep step with jobs that all take equally long. */
static bool is_periodic(const struct timeline_job *j)
{
    mono_t period = j->arrived_at - j[-1].arrived_at, before = j[-1].arrived_at - j[-2].arrived_at;
    return (double)llabs(period - before) <= SAME_PERIOD * (double)period;
}

/* By chance, a fifth of the arrivals are near an end. A report can be on either side of the arrival that its job has caused. */
static bool follow_ends(const struct arrivals *a)
{
    const struct timeline *t = a->timeline;
    size_t n_queued = 0, n_near = 0;
    for (size_t i = 2; i < t->n; i++) {
        const struct timeline_job *j = &t->jobs[i];
        size_t n_ended = i - a->n_found[i];
        if (a->n_found[i] < a->n_workers || n_ended == 0 || a->ends[n_ended] == MONO_NEVER ||
            j->n_senders > 0 || !j->is_compared)
            continue;
        mono_t before = a->ends[n_ended - 1], after = a->ends[n_ended];
        mono_t distance = mono_min(j->arrived_at - before, after - j->arrived_at);
        n_queued++;
        n_near += (double)distance < NEAR_END * (double)(after - before) && !is_periodic(j) &&
                  distance < j->arrived_at - j[-1].arrived_at;
    }
    return n_near >= GAIN_LEAST_JOBS && doubt_is_many(n_near, t->n) && 2 * n_near >= n_queued;
}

/* Callers that need a moment for their next job miss the ends, but each of their jobs still replaces one that has ended. By chance, about
 * one arrival in ten finds as many jobs as the two before it. */
static bool replace_ended_jobs(const struct arrivals *a)
{
    const struct timeline *t = a->timeline;
    size_t n_queued = 0, n_same = 0;
    for (size_t i = 2; i < t->n; i++) {
        const struct timeline_job *j = &t->jobs[i];
        size_t n = a->n_found[i];
        if (n < a->n_workers || j->n_senders > 0 || !j->is_compared)
            continue;
        n_queued++;
        n_same += n == a->n_found[i - 1] && n == a->n_found[i - 2] && !is_periodic(j);
    }
    return n_same >= GAIN_LEAST_JOBS && doubt_is_many(n_same, t->n) && 3 * n_same >= n_queued;
}

static int find_waiting_callers(const struct timeline *t, unsigned n_workers, bool *out)
{
    struct arrivals a = {t, n_workers, calloc(t->n, sizeof *a.ends),
                         calloc(t->n, sizeof *a.n_found)};
    bool has_memory = a.ends != NULL && a.n_found != NULL;
    if (has_memory) {
        for (size_t i = 0; i < t->n; i++)
            a.ends[i] = timeline_end(&t->jobs[i], t->measured);
        timeline_sort_times(a.ends, t->n);
        for (size_t i = 0, n_ended = 0; i < t->n; i++) {
            while (n_ended < i && a.ends[n_ended] <= t->jobs[i].arrived_at)
                n_ended++;
            a.n_found[i] = i - n_ended;
        }
        *out = keep_the_size(&a) || follow_ends(&a) || replace_ended_jobs(&a);
    }
    free(a.ends);
    free(a.n_found);
    return has_memory ? 0 : ERR_NOMEM;
}

/* ---- all of them ---- */

#define UNSEEN_SHARE 0.33
/* The jobs that an ordered queue leaves waiting are its longest, so a few of them delay many others. */
enum { MISSED_ONE_IN = 40 };

/* The record lacks the jobs that unfinished workflows have yet to send, and the other order may have run those already. */
static enum gain_doubt first_doubt(const struct replay_input *in, const struct gain_options *o,
                                   size_t n_jobs, bool callers_wait)
{
    if (many_expire(in->timeline, n_jobs))
        return GAIN_EXPIRING;
    if (o->n_missed * MISSED_ONE_IN >= n_jobs)
        return GAIN_MISSED_BACKLOG;
    if (doubt_is_many(in->timeline->n_guessed, n_jobs))
        return GAIN_DURATIONS_UNSEEN;
    if (seems_rate_limited(in->timeline, in->slots.rest))
        return GAIN_RATE_LIMITED;
    if (in->slots.unseen_share >= UNSEEN_SHARE)
        return GAIN_UNSEEN_WORK;
    if (doubt_is_many(in->workflows.n_unplaced, n_jobs))
        return GAIN_SENDERS_UNSEEN;
    if (doubt_is_many(in->workflows.n_sent, n_jobs))
        return doubt_is_many(in->timeline->n_open, n_jobs) ? GAIN_UNFINISHED : GAIN_NO_DOUBT;
    return callers_wait ? GAIN_CALLERS_WAIT : GAIN_NO_DOUBT;
}

int doubt_find(const struct replay_input *in, const struct gain_options *o, struct gain *g)
{
    bool callers_wait;
    if (find_waiting_callers(in->timeline, in->pool.usual, &callers_wait) < 0)
        return ERR_NOMEM;
    /* Other jobs can come between two neighbours of one kind: those of another queue, of another value of the kind's field, or of
     * a quorum queue's other priority. A pause in which such a job has started is no sign of a limit. */
    if (g->n_queues > 1 ||
        (o->measured == GAIN_HARBINGER && (g->n_split > 0 || o->high_per_normal > 0)))
        timeline_sort_by_start(in->timeline);
    g->doubt = first_doubt(in, o, g->n_jobs, callers_wait);
    return 0;
}
