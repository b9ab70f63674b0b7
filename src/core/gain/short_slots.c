#include "core/gain/short_slots.h"

#include "base/num.h"
#include "core/pipeline/short_jobs.h"

#include <math.h>
#include <stdlib.h>

#define REVIEWS_EVERY (1 * MONO_S) /* the daemon's tick */

int short_slots_init(struct short_slots *s, struct pipeline *pipeline, unsigned n_slots,
                     size_t n_jobs)
{
    *s = (struct short_slots){.pipeline = pipeline,
                              .jobs = calloc(1, sizeof *s->jobs),
                              .queue = calloc(n_jobs, sizeof *s->queue),
                              .n_slots = n_slots};
    if (s->jobs == NULL || s->queue == NULL)
        return ERR_NOMEM;
    pipeline_follow_short_jobs(pipeline, s->jobs);
    return 0;
}

void short_slots_fini(struct short_slots *s)
{
    free(s->jobs);
    free(s->queue);
    *s = (struct short_slots){0};
}

static void review(struct short_slots *s, unsigned workers, mono_t now)
{
    struct short_jobs_facts *f = &s->jobs->facts;
    f->short_slots = s->n_slots;
    f->other_slots = clamped(without(workers, s->n_slots));
    f->limit =
        short_limit_of_predictor(pipeline_predictor(s->pipeline), f->short_slots, f->other_slots);
    s->is_open = f->other_slots > 0 && f->limit.below_ms > 0 && !pipeline_is_learning(s->pipeline);
    s->reviews_at = now + REVIEWS_EVERY;
}

unsigned short_slots_divide(struct short_slots *s, unsigned workers,
                            struct short_slots_others others, mono_t now)
{
    if (s->jobs == NULL)
        return workers;
    if (now >= s->reviews_at || !s->is_open)
        review(s, workers, now);
    uint64_t wanted = s->is_open || s->n_waiting > 0 ? s->n_slots : s->n_busy;
    uint64_t available = maximum(s->n_kept, without(workers, others.n_busy));
    s->n_kept = (unsigned)minimum(minimum(wanted, available), workers);
    return workers - s->n_kept;
}

bool short_slots_want(struct short_slots *s, const struct job *job,
                      struct short_slots_others others, const struct deadlines *deadlines,
                      mono_t now)
{
    if (s->jobs == NULL)
        return false;
    struct short_jobs_facts *f = &s->jobs->facts;
    struct decision decision;
    f->is_usable = s->is_open && s->n_kept > 0;
    f->short_ready = clamped(s->n_waiting);
    f->work_ready = clamped(others.n_ready);
    f->other_slow = others.n_slow;
    pipeline_decide(s->pipeline, job, now, &decision);
    s->has_met_deadline |= decision.is_hurried ||
                           !short_jobs_lives_long_enough(s->jobs, job->lives_for) ||
                           (deadlines_are_pending(deadlines, now) &&
                            deadlines_are_surely_tight(deadlines, HUGE_VAL, now));
    return decision.place == SHORT_IN_SHORT_QUEUE;
}

void short_slots_add(struct short_slots *s, uint32_t number)
{
    s->queue[s->first + s->n_waiting++] = number;
}

bool short_slots_start(struct short_slots *s, uint32_t *number)
{
    if (s->n_waiting == 0 || s->n_busy >= s->n_kept)
        return false;
    *number = s->queue[s->first++];
    s->n_waiting--;
    s->n_busy++;
    return true;
}

void short_slots_end(struct short_slots *s)
{
    s->n_busy--;
}

double short_slots_below_ms(const struct short_slots *s)
{
    return s->jobs != NULL ? s->jobs->facts.limit.below_ms : 0;
}
