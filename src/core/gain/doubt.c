#include "core/gain/doubt.h"

#include "base/err.h"
#include "base/num.h"

#include <math.h>
#include <stdlib.h>

/* ---- expiry ---- */

enum { EXPIRING_ONE_IN = 20 };

bool doubt_do_many_expire(size_t n, size_t all)
{
    return n * EXPIRING_ONE_IN >= all;
}

static bool many_expire(const struct timeline *t, size_t n_jobs)
{
    size_t n = t->n_expired;
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        n += j->is_compared && timeline_may_expire(t, j);
    return doubt_do_many_expire(n, n_jobs);
}

/* ---- missed jobs ---- */

#define HEAVY_SHARE 0.1
/* The jobs that an ordered queue leaves waiting are its longest, so a few of them delay many others. */
enum { MISSED_ONE_IN = 40 };

void doubt_weigh_missed(struct doubt_weight *w, const struct timeline *t,
                        const struct timeline_job *j)
{
    double latency = (double)(mono_min(timeline_end(j, t->measured), t->ends_at) - j->arrived_at);
    w->all += latency;
    w->missed += j->is_missed ? latency
                              : fmax(j->is_delayed ? fmin(latency, (double)t->delay) : 0,
                                     j->is_cut_off ? t->outage_luck * latency : 0);
}

bool doubt_is_heavy(struct doubt_weight w)
{
    return w.missed > HEAVY_SHARE * w.all;
}

static bool misses_backlog(const struct timeline *t, uint64_t n_unrecorded, size_t n_jobs)
{
    struct doubt_weight weight = {0};
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        if (j->is_compared)
            doubt_weigh_missed(&weight, t, j);
    return (n_unrecorded + t->n_missed) * MISSED_ONE_IN >= n_jobs || doubt_is_heavy(weight);
}

/* ---- rate limits ---- */

#define PAUSED_SHARE 0.2

/* Two waiting jobs of one kind that have arrived in a row are neighbours in either order. So the second one should start when the
 * first one's slot is free, at the latest. `rest` is among the shortest ones. */
static bool follows_pause(const struct timeline_job *first, const struct timeline_job *second,
                          enum gain_order order, mono_t rest)
{
    mono_t began_at = first->started_at[order];
    return first->kind == second->kind && first->rank == second->rank &&
           first->is_in_short_queue == second->is_in_short_queue && began_at != MONO_NEVER &&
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
    size_t largest;  /* of those numbers */
};

/* A stream of short jobs that passes a burst keeps the size too, but it does not replace the burst. */
static bool keep_the_size(const struct arrivals *a)
{
    const struct timeline *t = a->timeline;
    size_t largest = a->largest, n_near = 0;
    mono_t replaced_at = 0;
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

/* The arrivals that have had to queue, and those of them that show a sign of waiting callers. Each counts by the jobs that it has
 * found, so that a calm time before the backlog hides nothing. */
struct signs {
    size_t n;
    double weight, queued;
};

static void note_sign(struct signs *s, size_t n_found, bool is_sign)
{
    s->n += is_sign;
    s->weight += is_sign ? (double)n_found : 0;
    s->queued += (double)n_found;
}

static bool are_common(struct signs s, double share)
{
    return s.n >= GAIN_LEAST_JOBS && s.weight >= share * s.queued;
}

static bool has_queued(const struct arrivals *a, size_t i)
{
    const struct timeline_job *j = &a->timeline->jobs[i];
    return a->n_found[i] >= a->n_workers && j->n_senders == 0 && j->is_compared;
}

/* By chance, a fifth of the arrivals are near an end. A report can be on either side of the arrival that its job has caused.
 * A job of the short queue is often the next one to end, which is no sign. */
static bool follow_ends(const struct arrivals *a)
{
    struct signs near = {0};
    for (size_t i = 2; i < a->timeline->n; i++) {
        const struct timeline_job *j = &a->timeline->jobs[i];
        size_t n_ended = i - a->n_found[i];
        if (!has_queued(a, i) || n_ended == 0 || a->ends[n_ended] == MONO_NEVER)
            continue;
        mono_t before = a->ends[n_ended - 1], after = a->ends[n_ended];
        bool ends_next = j->is_in_short_queue && after == timeline_end(j, a->timeline->measured);
        mono_t distance =
            mono_min(j->arrived_at - before, ends_next ? MONO_NEVER : after - j->arrived_at);
        note_sign(&near, a->n_found[i],
                  (double)distance < NEAR_END * (double)(after - before) && !is_periodic(j) &&
                      distance < j->arrived_at - j[-1].arrived_at);
    }
    return are_common(near, 0.5);
}

/* Callers that need a moment for their next job miss the ends, but each of their jobs still replaces one that has ended. By chance, about
 * one arrival in ten finds as many jobs as the two before it. */
static bool replace_ended_jobs(const struct arrivals *a)
{
    struct signs same = {0};
    for (size_t i = 2; i < a->timeline->n; i++) {
        size_t n = a->n_found[i];
        if (has_queued(a, i))
            note_sign(&same, n,
                      n == a->n_found[i - 1] && n == a->n_found[i - 2] &&
                          !is_periodic(&a->timeline->jobs[i]));
    }
    return are_common(same, 0.33);
}

/* So many arrivals in a row have found backlogs that differ by at most `spread`. */
struct plateau {
    size_t n, spread;
};

static bool begins_plateau(const struct arrivals *a, size_t first, struct plateau p)
{
    size_t least = SIZE_MAX, most = 0;
    if (first + p.n > a->timeline->n)
        return false;
    for (size_t i = first; i < first + p.n; i++) {
        least = minimum(least, a->n_found[i]);
        most = maximum(most, a->n_found[i]);
    }
    return most - least <= p.spread && least > a->n_workers + 2;
}

static struct signs find_plateaus(const struct arrivals *a, struct plateau p)
{
    struct signs level = {0};
    for (size_t i = 2, until = 0; i < a->timeline->n; i++) {
        until = begins_plateau(a, i, p) ? i + p.n : until;
        if (has_queued(a, i))
            note_sign(&level, a->n_found[i], i < until && !is_periodic(&a->timeline->jobs[i]));
    }
    return level;
}

/* Once the other jobs are gone, the backlog stays at the callers' number, give or take the reports that are on their way. Any other
 * backlog drifts unless a timer feeds it, but near full load it can rest for a while. */
static bool stay_level(const struct arrivals *a)
{
    return are_common(find_plateaus(a, (struct plateau){20, 2}), 0.6) ||
           are_common(find_plateaus(a, (struct plateau){30, 1}), 0.15);
}

/* Callers that have only just begun weigh little beside an earlier backlog, but the latest arrivals show them. Any backlog can rest for
 * that long by chance, so a deep one, in which so few jobs change little, does not count. At the end of a long one they change little
 * too, so nearly all of them must then have found the same. */
static bool have_just_levelled(const struct arrivals *a)
{
    enum { LATEST = 16, AT_ONE_LEVEL = 11, NEARLY_ALL = 14, DEEP = 4 * LATEST };
    size_t n = a->timeline->n, n_periodic = 0, most_same = 0;
    for (size_t i = n - LATEST; n >= LATEST + 2 && i < n; i++) {
        size_t n_same = 0;
        for (size_t k = n - LATEST; k < n; k++)
            n_same += a->n_found[k] == a->n_found[i] && has_queued(a, k);
        if (a->n_found[i] > a->n_workers + 2 && a->n_found[i] < DEEP)
            most_same = maximum(most_same, n_same);
        n_periodic += is_periodic(&a->timeline->jobs[i]);
    }
    struct signs latest = {0};
    for (size_t i = 0; i < n; i++)
        note_sign(&latest, a->n_found[i], i + LATEST >= n);
    size_t needed = latest.weight >= HEAVY_SHARE * latest.queued ? AT_ONE_LEVEL : NEARLY_ALL;
    return most_same >= needed && 2 * n_periodic < LATEST;
}

static bool show_any_sign(const struct arrivals *a)
{
    return keep_the_size(a) || follow_ends(a) || replace_ended_jobs(a) || stay_level(a) ||
           have_just_levelled(a);
}

static int study_arrivals(const struct timeline *t, unsigned n_workers,
                          bool (*show)(const struct arrivals *a), bool *out)
{
    struct arrivals a = {t, n_workers, calloc(t->n, sizeof *a.ends),
                         calloc(t->n, sizeof *a.n_found), 0};
    bool has_memory = a.ends != NULL && a.n_found != NULL;
    if (has_memory) {
        for (size_t i = 0; i < t->n; i++)
            a.ends[i] = timeline_end(&t->jobs[i], t->measured);
        timeline_sort_times(a.ends, t->n);
        for (size_t i = 0, n_ended = 0; i < t->n; i++) {
            while (n_ended < i && a.ends[n_ended] <= t->jobs[i].arrived_at)
                n_ended++;
            a.n_found[i] = i - n_ended;
            a.largest = maximum(a.largest, a.n_found[i]);
        }
        *out = show(&a);
    }
    free(a.ends);
    free(a.n_found);
    return has_memory ? 0 : ERR_NOMEM;
}

/* The short queue's jobs come and go while the backlog stays level, so only their times of arrival can show callers. */
static int find_waiting_callers(const struct replay_input *in, bool *out)
{
    if (!in->has_kept_slots)
        return study_arrivals(in->timeline, in->pool.usual, show_any_sign, out);
    struct timeline part;
    int r = timeline_of_work_queue(&part, in->timeline);
    if (r == 0)
        r = study_arrivals(in->timeline, in->pool.usual, follow_ends, out);
    if (r == 0 && !*out && part.n > 0)
        r = study_arrivals(&part, in->pool.usual, show_any_sign, out);
    timeline_fini(&part);
    return r;
}

/* ---- all of them ---- */

#define UNSEEN_SHARE 0.33

/* The jobs of a second queue pass for a rest after each job. But they take the slots at times that depend on the order. */
static bool has_unseen_work(const struct replay_input *in, const struct gain_options *o)
{
    return in->slots.unseen_share >= UNSEEN_SHARE ||
           (o->has_other_queues && in->record->n_queues <= 1 && slots_seem_shared(&in->slots));
}

/* The record lacks the jobs that unfinished workflows have yet to send, and the other order may have run those already. */
static enum gain_doubt first_doubt(const struct replay_input *in, const struct gain_options *o,
                                   const struct gain *g, bool callers_wait)
{
    size_t n_jobs = g->n_jobs;
    if (many_expire(in->timeline, n_jobs))
        return GAIN_EXPIRING;
    if (misses_backlog(in->timeline, o->n_unrecorded, n_jobs))
        return GAIN_MISSED_BACKLOG;
    if (doubt_is_many(in->timeline->n_guessed, n_jobs))
        return GAIN_DURATIONS_UNSEEN;
    if (g->doubt != GAIN_NO_DOUBT)
        return g->doubt;
    if (seems_rate_limited(in->timeline, in->slots.rest))
        return GAIN_RATE_LIMITED;
    if (has_unseen_work(in, o))
        return GAIN_UNSEEN_WORK;
    if (doubt_is_many(in->workflows.n_unplaced, n_jobs))
        return GAIN_SENDERS_UNSEEN;
    if (doubt_is_many(in->workflows.n_sent, n_jobs))
        return doubt_is_many(in->timeline->n_open, n_jobs) ? GAIN_UNFINISHED : GAIN_NO_DOUBT;
    return callers_wait ? GAIN_CALLERS_WAIT : GAIN_NO_DOUBT;
}

int doubt_find(const struct replay_input *in, const struct gain_options *o, struct gain *g)
{
    bool callers_wait = false;
    if (find_waiting_callers(in, &callers_wait) < 0)
        return ERR_NOMEM;
    /* Other jobs can come between two neighbours of one kind: those of another queue, of another value of the kind's field, or of
     * a quorum queue's other priority. A pause in which such a job has started is no sign of a limit. */
    bool is_interleaved = g->n_queues > 1 || (o->measured == GAIN_HARBINGER &&
                                              (g->n_split > 0 || o->high_per_normal > 0));
    if (is_interleaved)
        timeline_sort_by_start(in->timeline);
    g->doubt = first_doubt(in, o, g, callers_wait);
    if (is_interleaved)
        timeline_sort_by_arrival(in->timeline);
    return 0;
}
