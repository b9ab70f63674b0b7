#include "core/gain/slots.h"

#include "base/err.h"

#include <math.h>
#include <stdlib.h>

enum { LEAST_HANDOVERS = 10 };

#define SHARED_FROM 0.1 /* of the latency */

/* By chance, a start follows the latest end of N resting slots by about a rest over 2 N. */
enum { CHANCE_MARGIN = 8 };

struct study {
    const struct timeline *timeline;
    const struct slot_history *slot_history;
    mono_t *starts, *ends; /* of the `n` jobs that have run, each sorted */
    size_t n;
    mono_t *scratch; /* has room for as many */
};

/* If the starts follow the latest end at once, those slots have not rested, and the others are busy with something else. */
static size_t count_prompt_starts(const struct study *s, mono_t rest)
{
    size_t n_prompt = 0;
    for (size_t k = 0, n_ended = 0; k < s->n; k++) {
        while (n_ended < s->n && s->ends[n_ended] <= s->starts[k] + MONO_MS)
            n_ended++;
        mono_t slots = slot_history_slots(s->slot_history, s->starts[k], s->starts[k]);
        n_prompt +=
            n_ended > 0 && (s->starts[k] - s->ends[n_ended - 1]) * slots * CHANCE_MARGIN < rest;
    }
    return n_prompt;
}

/* With N slots, a waiting job takes the slot that the Nth job before it has freed. Other delays only add to the rest, so a low
 * quantile shows it. A rate limit passes for a rest only if nearly all jobs have it. */
static mono_t find_rest(const struct study *s)
{
    size_t n = 0;
    for (size_t k = 0; k < s->n; k++) {
        size_t slots = slot_history_slots(s->slot_history, s->starts[k], s->starts[k]);
        if (slots > 0 && k >= slots && s->timeline->jobs[k].arrived_at <= s->ends[k - slots])
            s->scratch[n++] = s->starts[k] - s->ends[k - slots];
    }
    timeline_sort_times(s->scratch, n);
    mono_t rest = n >= LEAST_HANDOVERS ? s->scratch[n / 10] : 0;
    return rest >= SLOTS_LEAST_PAUSE && 2 * count_prompt_starts(s, rest) < s->n ? rest : 0;
}

/* From then on, the slots may have been running jobs that have not ended. */
static mono_t known_until(const struct timeline *t)
{
    mono_t longest = 0;
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        if (j->started_at[t->measured] == MONO_NEVER)
            longest = mono_max(longest, j->duration);
    return t->ends_at - longest;
}

/* Counts the times up to `now` - `delay`, and lowers *next to when the next one is due. */
static void pass(const mono_t *times, size_t n, mono_t delay, mono_t now, size_t *n_passed,
                 mono_t *next)
{
    while (*n_passed < n && times[*n_passed] + delay <= now)
        ++*n_passed;
    if (*n_passed < n)
        *next = mono_min(*next, times[*n_passed] + delay);
}

/* A job that may be in the prefetch of a busy slot cannot use an idle one. */
static double find_unseen_share(const struct study *s, mono_t rest, double held_per_slot)
{
    const struct timeline *t = s->timeline;
    mono_t *arrivals = s->scratch, until = known_until(t);
    size_t n_arrived = 0, n_started = 0, n_freed = 0;
    double unseen = 0, all = 0;
    for (size_t i = 0; i < t->n; i++) {
        arrivals[i] = t->jobs[i].arrived_at;
        all += (double)(mono_min(timeline_end(&t->jobs[i], t->measured), t->ends_at) - arrivals[i]);
    }
    for (mono_t now = arrivals[0], next; now < until; now = next) {
        next = until;
        pass(arrivals, t->n, SLOTS_LEAST_PAUSE, now, &n_arrived, &next);
        pass(s->starts, s->n, 0, now, &n_started, &next);
        pass(s->ends, s->n, rest + SLOTS_LEAST_PAUSE, now, &n_freed, &next);
        double busy = (double)(n_started - n_freed);
        double waiting = (double)n_arrived - (double)n_started - held_per_slot * busy;
        double slots = waiting > 0 ? slot_history_slots(s->slot_history, now, next) : 0;
        if (slots > busy)
            unseen += waiting * (1 - busy / slots) * (double)(next - now);
    }
    return unseen / fmax(all, 1);
}

int slots_study(struct slots *out, const struct timeline *t,
                const struct slot_history *slot_history, double held_per_slot)
{
    mono_t *times = calloc(3 * t->n, sizeof *times);
    if (times == NULL)
        return ERR_NOMEM;
    struct study s = {t, slot_history, .starts = times, .ends = times + t->n,
                      .scratch = times + 2 * t->n};
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++) {
        if (j->started_at[t->measured] == MONO_NEVER)
            continue;
        s.starts[s.n] = j->started_at[t->measured];
        s.ends[s.n++] = timeline_end(j, t->measured);
    }
    timeline_sort_times(s.starts, s.n);
    timeline_sort_times(s.ends, s.n);
    out->rest = find_rest(&s);
    out->unseen_share = find_unseen_share(&s, out->rest, held_per_slot);
    free(times);
    return 0;
}

bool slots_seem_shared(const struct slots *s)
{
    return s->rest > 0 || s->unseen_share >= SHARED_FROM;
}
