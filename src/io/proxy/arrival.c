#include "io/proxy/arrival.h"

#include "io/proxy/defer.h"
#include "io/proxy/move.h"

#define LONGEST_WAIT (2 * MONO_S)
/* The service's first job follows its consume-ok. A quorum queue commits the subscription in between. */
#define FIRST_JOB_WITHIN        (4 * MONO_MS)
#define FIRST_QUORUM_JOB_WITHIN (25 * MONO_MS)

static bool expects_jobs(const struct proxy_queue *q)
{
    return q->service.wakes != NULL && q->service.wakes(q->service.ctx);
}

/* A service that has workers may expect jobs all the time. */
static bool is_idle(const struct proxy_queue *q)
{
    return q->n_arriving > 0 || (q->n_local == 0 && q->stats.in_flight == 0 && expects_jobs(q));
}

int arrival_wait(struct proxy_call *c, struct proxy_queue *q)
{
    struct arrival *a = &c->ch->arrival;
    mono_t now = c->s->context->now;
    bool has_waited = a->is_over;
    a->is_over = false;
    if (has_waited || c->ch->state != CHAN_OPEN || !is_idle(q))
        return FORWARD;
    if (defer_is_free(c->s)) {
        *a = (struct arrival){.queue = q, .since = now, .expected_at = now};
        q->n_arriving++;
        proxy_queue_touch(q);
        defer_begin(c->ch);
        move_schedule(c->ch);
    }
    return defer_frame(c->s, c->f);
}

mono_t arrival_step(struct chan *ch)
{
    struct arrival *a = &ch->arrival;
    mono_t now = ch->session->context->now;
    if (a->queue == NULL)
        return MONO_NEVER;
    struct proxy_intake intake = proxy_queue_describe(a->queue);
    mono_t quiet = proxy_intake_needs_care(intake) ? FIRST_QUORUM_JOB_WITHIN : FIRST_JOB_WITHIN;
    if (expects_jobs(a->queue))
        a->expected_at = now;
    if (!intake.passes && now < a->expected_at + quiet && now < a->since + LONGEST_WAIT)
        return now + RECHECK_AFTER;
    arrival_end(ch);
    a->is_over = !intake.passes;
    return MONO_NEVER;
}

void arrival_end(struct chan *ch)
{
    struct proxy_queue *q = ch->arrival.queue;
    if (q == NULL)
        return;
    q->n_arriving--;
    ch->arrival = (struct arrival){0};
    defer_end(ch->session);
}
