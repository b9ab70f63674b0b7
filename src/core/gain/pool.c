#include "core/gain/pool.h"

#include "base/err.h"
#include "base/heap.h"
#include "base/num.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#define LONGEST_TRANSIT (50 * MONO_MS)
#define STATUS_LAGS     (2 * MONO_S)
#define JITTER          (2 * MONO_MS) /* a job that waits for less than this has not queued */
#define QUEUED_SHARE    0.9           /* of a period that gets its own number of workers */
#define LEVEL_SHARE     0.1           /* so many jobs must run at once for this share of the time */
#define TOLERANCE       1.1           /* of the total wait, before more workers are assumed */
#define SAME_WAIT       0.03          /* two total waits that differ by a smaller share are equal */
#define FAR_SHARE       0.33 /* of the longest latency; a job that has moved by more was reordered */
#define MOVED_SHARE     0.08 /* the same of a kind's latency */
#define LEAST_IDLE      0.01 /* a smaller share of idle time corrects nothing */

enum { GAP_STEPS = 14, LEAST_STARTS = 100, KIND_PLACES = 512 };

unsigned pool_workers_at(const struct pool *p, mono_t at, mono_t *until)
{
    mono_t i = mono_max(0, at - p->begins_at) / p->period;
    *until = i < POOL_PERIODS ? p->begins_at + (i + 1) * p->period : MONO_NEVER;
    return i < POOL_PERIODS && p->workers[i] >= 0 ? (unsigned)p->workers[i] : p->usual;
}

void pool_linger(struct pool *p, mono_t by)
{
    const struct pool seen = *p;
    for (mono_t i = 0, until; i < POOL_PERIODS; i++) {
        unsigned most = 0;
        for (mono_t k = mono_max(i - by / p->period, 0); k <= i; k++)
            most = (unsigned)maximum(most,
                                     pool_workers_at(&seen, p->begins_at + k * p->period, &until));
        p->workers[i] = (int32_t)most;
    }
}

/* A job that has started, or its failed attempts if the last one came later. */
struct run {
    struct heap_node node; /* must be first */
    mono_t arrived_at, started_at, duration, free_at;
    mono_t measured_free_at; /* `free_at` in the measured order */
    uint32_t number;
    uint16_t kind;
    bool is_compared;
};

/* Sorted times at which a count goes up or down by one. */
struct steps {
    mono_t *times;
    size_t n, passed;
};

enum { STARTS, ENDS, JOINS, LEAVES, N_STEPS };

struct study {
    struct run *runs; /* by start */
    size_t n_runs;
    struct steps steps[N_STEPS];
    mono_t *in_period, *in_all; /* by the number of running jobs: for how long others queued */
    unsigned peak;
    mono_t rest; /* each run's duration includes it */
    bool is_sidecar;
    bool prefetches; /* a job may wait behind each running one, which FIFO must not inherit */
    /* Of the periods in which jobs queued throughout: the idle time of all workers, and the jobs that started. */
    double idle;
    size_t n_starts;
};

static int by_start(const void *a, const void *b)
{
    const struct run *x = a, *y = b;
    return (x->started_at > y->started_at) - (x->started_at < y->started_at);
}

/* If failed attempts counted at the time of the last one, a worker would seem to be missing first, and one too many later. */
static void add_runs(struct study *s, const struct timeline_job *j, mono_t started_at)
{
    struct run last = {.arrived_at = j->arrived_at,
                       .started_at = started_at,
                       .duration = j->duration + s->rest,
                       .number = j->number,
                       .kind = j->kind,
                       .is_compared = j->is_compared};
    if (j->paused_for > 0) {
        s->runs[s->n_runs++] = (struct run){.arrived_at = j->arrived_at,
                                            .started_at = started_at - j->paused_for,
                                            .duration = j->failed_for,
                                            .number = j->number,
                                            .kind = j->kind,
                                            .is_compared = j->is_compared};
        last.started_at += j->failed_for;
        last.duration -= j->failed_for;
        last.arrived_at = last.started_at - j->paused_for;
    }
    s->runs[s->n_runs++] = last;
}

static void collect_runs(struct study *s, const struct timeline *t)
{
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        if (j->started_at[t->measured] != MONO_NEVER)
            add_runs(s, j, j->started_at[t->measured]);
    qsort(s->runs, s->n_runs, sizeof *s->runs, by_start);
}

/* The shortest waits are those of jobs that found an idle worker. */
static mono_t find_transit(const struct study *s)
{
    mono_t *waits = s->steps[STARTS].times;
    for (size_t i = 0; i < s->n_runs; i++)
        waits[i] = s->runs[i].started_at - s->runs[i].arrived_at;
    timeline_sort_times(waits, s->n_runs);
    mono_t low = waits[s->n_runs / 50];
    return low <= LONGEST_TRANSIT ? low : 0;
}

/* ---- how many run at once ---- */

static void add_span(struct study *s, size_t up, size_t down, mono_t from, mono_t to)
{
    if (from >= to)
        return;
    s->steps[up].times[s->steps[up].n++] = from;
    s->steps[down].times[s->steps[down].n++] = to;
}

static void collect_steps(struct study *s, const struct timeline *t, mono_t transit)
{
    mono_t grace = 2 * transit + JITTER;
    for (const struct run *r = s->runs; r < s->runs + s->n_runs; r++) {
        add_span(s, JOINS, LEAVES, r->arrived_at + grace, r->started_at);
        add_span(s, STARTS, ENDS, r->started_at, r->started_at + r->duration);
    }
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        if (j->started_at[t->measured] == MONO_NEVER)
            add_span(s, JOINS, LEAVES, j->arrived_at + grace, MONO_NEVER);
    for (size_t i = 0; i < N_STEPS; i++)
        timeline_sort_times(s->steps[i].times, s->steps[i].n);
}

/* Passes all steps up to `now`, and returns the time of the next one. */
static mono_t pass(struct study *s, mono_t now)
{
    mono_t next = MONO_NEVER;
    for (struct steps *c = s->steps; c < s->steps + N_STEPS; c++) {
        while (c->passed < c->n && c->times[c->passed] <= now)
            c->passed++;
        if (c->passed < c->n)
            next = mono_min(next, c->times[c->passed]);
    }
    return next;
}

static mono_t sum_of(const mono_t *times, unsigned peak)
{
    mono_t sum = 0;
    for (unsigned i = 0; i <= peak; i++)
        sum += times[i];
    return sum;
}

/* Measured times overlap a little, so the highest number that occurs at all is too high. */
static unsigned level_of(const mono_t *times, unsigned peak)
{
    double wanted = LEVEL_SHARE * (double)sum_of(times, peak);
    unsigned level = peak;
    for (mono_t above = times[level]; level > 0 && (double)above < wanted;)
        above += times[--level];
    return level;
}

static double idle_time(const mono_t *times, unsigned peak, unsigned workers)
{
    double sum = 0;
    for (unsigned running = 0; running <= peak; running++)
        sum += ((double)workers - running) * (double)times[running];
    return sum;
}

static int32_t study_period(struct study *s, mono_t from, mono_t to)
{
    size_t started = s->steps[STARTS].passed;
    memset(s->in_period, 0, (s->peak + 1) * sizeof *s->in_period);
    for (mono_t now = from, next; now < to; now = next) {
        next = mono_min(pass(s, now), to);
        unsigned running = (unsigned)(s->steps[STARTS].passed - s->steps[ENDS].passed);
        if (running > s->peak)
            s->peak = running;
        size_t waiting = s->steps[JOINS].passed - s->steps[LEAVES].passed;
        if (waiting > (s->prefetches ? running : 0))
            s->in_period[running] += next - now;
        if (waiting > 0 && running > 0)
            s->in_all[running] += next - now;
    }
    if ((double)sum_of(s->in_period, s->peak) < QUEUED_SHARE * (double)(to - from))
        return -1;
    unsigned level = level_of(s->in_period, s->peak);
    s->idle += idle_time(s->in_period, s->peak, level);
    s->n_starts += s->steps[STARTS].passed - started;
    return (int32_t)level;
}

/* ---- the fit ---- */

static bool is_free_before(const struct heap_node *a, const struct heap_node *b)
{
    return ((const struct run *)a)->free_at < ((const struct run *)b)->free_at;
}

/* The total wait if this pool starts the jobs in their measured order. */
static double total_wait(const struct study *s, const struct pool *p)
{
    struct heap busy = {0};
    unsigned n_busy = 0;
    mono_t now = p->begins_at, until;
    double sum = 0;
    for (struct run *r = s->runs; r < s->runs + s->n_runs; r++) {
        now = mono_max(now, r->arrived_at + p->transit);
        while (n_busy >= pool_workers_at(p, now, &until)) {
            const struct run *first = (const struct run *)busy.top;
            if (first == NULL || first->free_at > until) {
                now = until;
                continue;
            }
            now = mono_max(now, first->free_at);
            heap_remove(&busy, busy.top, is_free_before);
            n_busy--;
        }
        r->free_at = now + r->duration + p->gap;
        heap_add(&busy, &r->node, is_free_before);
        n_busy++;
        sum += (double)(now - r->arrived_at);
    }
    return sum;
}

/* The most jobs that ran at once, apart from those that may have been the last of a worker that has left. Its successor has started
 * beside such a job, so the two were one worker. */
static unsigned lasting_peak(const struct study *s, const struct slot_history *slot_history)
{
    struct heap running = {0};
    unsigned n = 0, peak = 0;
    for (struct run *r = s->runs; r < s->runs + s->n_runs; r++) {
        r->free_at = r->started_at + r->duration;
        if (slot_history_falls(slot_history, r->started_at, r->free_at + STATUS_LAGS))
            continue;
        for (; n > 0 && ((const struct run *)running.top)->free_at <= r->started_at; n--)
            heap_remove(&running, running.top, is_free_before);
        heap_add(&running, &r->node, is_free_before);
        if (++n > peak)
            peak = n;
    }
    return peak;
}

/* Where jobs hardly queue, the level says little. There are then at least as many workers as the short waits need, up to `high`. */
static void fit_usual(const struct study *s, struct pool *p, double measured, unsigned high)
{
    unsigned low = level_of(s->in_all, s->peak);
    p->usual = low = low > 0 ? low : 1;
    if (total_wait(s, p) <= TOLERANCE * measured)
        return;
    while (low < high) {
        p->usual = (low + high) / 2;
        if (total_wait(s, p) <= TOLERANCE * measured)
            high = p->usual;
        else
            low = p->usual + 1;
    }
    p->usual = low;
}

/* The workers cannot have lost more time than they had. */
static void fit_gap(const struct study *s, struct pool *p, double measured)
{
    mono_t low = 0, high = p->period * POOL_PERIODS / (mono_t)s->n_runs * p->usual;
    for (unsigned i = 0; i < GAP_STEPS; i++) {
        p->gap = (low + high) / 2;
        if (total_wait(s, p) < measured)
            low = p->gap;
        else
            high = p->gap;
    }
    p->gap = low;
}

/* Rests vary in length, and a long one would look like a worker that has left. */
static void use_told_slots(struct pool *p, const struct slot_history *slot_history)
{
    for (mono_t i = 0, at = p->begins_at; i < POOL_PERIODS; i++, at += p->period) {
        uint32_t slots = slot_history_slots(slot_history, at, at + p->period);
        p->workers[i] = slots > 0 ? (int32_t)slots : p->workers[i];
    }
}

/* Measured times overlap, above all while workers are replaced, and a short wait passes for a further worker. So the usual number
 * must not exceed what the workers have told, in the whole record or around a period. */
static void limit_to_told_slots(struct pool *p, const struct slot_history *slot_history)
{
    uint32_t most = slot_history_most(slot_history, p->begins_at, MONO_NEVER);
    p->usual = most > 0 ? (unsigned)minimum(p->usual, most) : p->usual;
    for (mono_t i = 0, at = p->begins_at; i < POOL_PERIODS; i++, at += p->period) {
        uint32_t told = slot_history_most(slot_history, at, at + p->period + STATUS_LAGS);
        if (p->workers[i] < 0 && told > 0 && told < p->usual)
            p->workers[i] = (int32_t)told;
    }
}

/* Until the first start, the workers were away, or had jobs from before the record. */
static void await_first_start(struct pool *p, const struct study *s)
{
    mono_t n = (s->runs[0].started_at - p->transit - p->begins_at) / p->period;
    for (mono_t i = 0; i < n && i < POOL_PERIODS; i++)
        p->workers[i] = 0;
}

static void infer(struct pool *p, struct study *s, const struct timeline *t,
                  const struct slot_history *slot_history)
{
    collect_runs(s, t);
    *p = (struct pool){.begins_at = t->jobs[0].arrived_at, .transit = find_transit(s)};
    p->period = (t->ends_at - p->begins_at) / POOL_PERIODS + 1;
    collect_steps(s, t, p->transit);
    for (mono_t i = 0; i < POOL_PERIODS; i++)
        p->workers[i] =
            study_period(s, p->begins_at + i * p->period, p->begins_at + (i + 1) * p->period);
    if (s->rest > 0)
        use_told_slots(p, slot_history);
    await_first_start(p, s);
    double measured = 0;
    for (size_t i = 0; i < s->n_runs; i++)
        measured += (double)(s->runs[i].started_at - s->runs[i].arrived_at);
    fit_usual(s, p, measured, lasting_peak(s, slot_history));
    if (s->is_sidecar)
        limit_to_told_slots(p, slot_history);
    fit_gap(s, p, measured);
    if (t->measured == GAIN_HARBINGER && s->n_starts >= LEAST_STARTS && s->rest == 0)
        p->gap = mono_max(s->prefetches ? 0 : p->gap, (mono_t)(s->idle / (double)s->n_starts));
}

/* The median time from an end to the start of a job that was waiting for it, or MONO_NEVER if no job has waited so. */
static mono_t usual_handover(const struct study *s)
{
    const struct steps *ends = &s->steps[ENDS];
    mono_t *times = s->steps[JOINS].times;
    size_t n = 0, n_ended = 0;
    for (const struct run *r = s->runs; r < s->runs + s->n_runs; r++) {
        while (n_ended < ends->n && ends->times[n_ended] <= r->started_at)
            n_ended++;
        if (n_ended > 0 && ends->times[n_ended - 1] > r->arrived_at)
            times[n++] = r->started_at - ends->times[n_ended - 1];
    }
    timeline_sort_times(times, n);
    return n > 0 ? times[n / 2] : MONO_NEVER;
}

/* Where few jobs have queued, a single worker that was missing for a while would pass for a long gap after every job. So would
 * a small error among long jobs, which matters once the short queue's jobs get that gap too. */
static void limit_gap(struct pool *p, const struct study *s)
{
    mono_t handover = usual_handover(s);
    p->gap = mono_min(p->gap, mono_add(mono_add(handover, handover), JITTER));
}

/* Gives the workers back the time for which they sat idle. The fitted gap explains the waits that this time has caused,
 * which can be more than the time itself. So it is also limited to the gap that was observed. */
static void add_idle_time(struct pool *p, const struct slot_history *slot_history,
                          const struct study *s)
{
    mono_t ends_at = p->begins_at + POOL_PERIODS * p->period, until;
    double idle = slot_history_idle(slot_history, p->begins_at, ends_at), all = 0;
    int32_t workers[POOL_PERIODS];
    for (mono_t i = 0, at = p->begins_at; i < POOL_PERIODS; i++, at += p->period) {
        unsigned seen = pool_workers_at(p, at, &until),
                 known = slot_history_slots(slot_history, at, until);
        workers[i] = (int32_t)(known > seen ? known : seen);
        all += (double)workers[i] * (double)p->period;
    }
    p->idle_share = fmin(idle / fmax(all, 1), 1);
    if (p->idle_share < LEAST_IDLE)
        return;
    memcpy(p->workers, workers, sizeof workers);
    p->usual = (unsigned)fmax(round(all / (double)(ends_at - p->begins_at)), p->usual);
    p->gap = mono_max(p->gap - (mono_t)(idle / (double)s->n_runs), 0);
    p->gap = mono_min(p->gap, usual_handover(s));
}

static int by_arrival(const void *a, const void *b)
{
    const struct run *x = a, *y = b;
    if (x->arrived_at != y->arrived_at)
        return (x->arrived_at > y->arrived_at) - (x->arrived_at < y->arrived_at);
    return (x->number > y->number) - (x->number < y->number);
}

/* A rare kind can pass the whole backlog, or be passed by it, without changing the total wait. Kinds that share a place count as one.
 * A kind's row lacks the jobs that are only load, so their latency must not hide how far the others have moved. */
static bool has_moved_a_kind(const struct study *s)
{
    double latency[KIND_PLACES] = {0}, moved[KIND_PLACES] = {0};
    for (const struct run *r = s->runs; r < s->runs + s->n_runs; r++) {
        if (!r->is_compared)
            continue;
        latency[r->kind % KIND_PLACES] += (double)(r->free_at - r->arrived_at);
        moved[r->kind % KIND_PLACES] += (double)(r->free_at - r->measured_free_at);
    }
    for (size_t i = 0; i < KIND_PLACES; i++)
        if (fabs(moved[i]) > MOVED_SHARE * latency[i])
            return true;
    return false;
}

/* So can a single job, such as a slow one of a split kind. */
static bool has_moved_far(const struct study *s)
{
    mono_t longest = 0, farthest = 0;
    for (const struct run *r = s->runs; r < s->runs + s->n_runs; r++) {
        if (!r->is_compared)
            continue;
        longest = mono_max(longest, r->free_at - r->arrived_at);
        farthest = mono_max(farthest, llabs(r->free_at - r->measured_free_at));
    }
    return (double)farthest > FAR_SHARE * (double)longest;
}

/* Leaves the runs in the order of their arrival. Jobs that still wait may have been overtaken too. A few of them may be running unseen
 * instead, but not in all of the `told` slots, because the later jobs have needed one. */
static bool is_reordered(struct study *s, const struct pool *p, const struct timeline *t,
                         uint32_t told)
{
    double measured = total_wait(s, p);
    for (struct run *r = s->runs; r < s->runs + s->n_runs; r++)
        r->measured_free_at = r->free_at;
    qsort(s->runs, s->n_runs, sizeof *s->runs, by_arrival);
    mono_t latest = s->runs[s->n_runs - 1].arrived_at;
    size_t n_overtaken = 0;
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        n_overtaken += j->started_at[t->measured] == MONO_NEVER && j->arrived_at <= latest;
    size_t most_unseen = told > 0 ? minimum(p->usual, told - 1) : p->usual;
    return n_overtaken > most_unseen || fabs(total_wait(s, p) - measured) > SAME_WAIT * measured ||
           has_moved_a_kind(s) || has_moved_far(s);
}

int pool_infer(struct pool *p, const struct timeline *t, const struct slot_history *slot_history,
               bool is_sidecar, mono_t rest)
{
    size_t room = t->n + 1;
    for (size_t i = 0; i < t->n; i++)
        room += t->jobs[i].paused_for > 0;
    mono_t *times = calloc((N_STEPS + 2) * room, sizeof *times);
    struct study s = {.runs = malloc(room * sizeof *s.runs),
                      .rest = rest,
                      .is_sidecar = is_sidecar,
                      .prefetches = is_sidecar && t->measured == GAIN_HARBINGER};
    bool has_memory = times != NULL && s.runs != NULL;
    if (has_memory) {
        for (size_t i = 0; i < N_STEPS; i++)
            s.steps[i].times = times + i * room;
        s.in_period = times + N_STEPS * room;
        s.in_all = s.in_period + room;
        infer(p, &s, t, slot_history);
        if (is_sidecar && (s.n_starts < LEAST_STARTS || t->is_part) && rest == 0)
            limit_gap(p, &s);
        if (t->measured == GAIN_HARBINGER)
            add_idle_time(p, slot_history, &s);
        p->is_reordered =
            is_reordered(&s, p, t, slot_history_most(slot_history, p->begins_at, MONO_NEVER));
        p->gap += rest;
    }
    free(times);
    free(s.runs);
    return has_memory ? 0 : ERR_NOMEM;
}
