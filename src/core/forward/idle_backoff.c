/*
 * Decides how often a queue without jobs is counted. Each count costs RabbitMQ two questions, so a daemon's idle queues share
 * about ten counts a second. Up to ten queues are thus still counted every second.
 *
 * The workers may have been rolled back since the latest count of a queue that has backed off. So its next job waits up to 3 s for
 * a fresh count, and goes to the work queue only if that has consumers.
 */
#include "core/forward/forward_internal.h"

#include <string.h>

#define BACKS_OFF_AFTER (5 * MONO_S)
#define PAUSE_PER_QUEUE (100 * MONO_MS)
/* A work queue whose node is down answers no count. Only a refused job shows that, so one must be published. */
#define AWAITS_AT_MOST (3 * MONO_S)

/* Without a subscription only a count shows a new job, for which an autoscaler may be waiting. */
enum { MORE_OFTEN_UNSUBSCRIBED = 4 };

static struct forward_counts counts_of(const struct forward_consumers *c,
                                       const struct forward_facts *f)
{
    return (struct forward_counts){f->intake.consumers, f->work.consumers, f->replicas.consumers,
                                   f->n_listed_workers, forward_risk(c, f)};
}

static bool is_empty(const struct forward_facts *f)
{
    return f->intake.ready == 0 && f->intake.n_unacked == 0 && f->work.is_known &&
           f->work.ready == 0 && f->work.n_unseen == 0;
}

/* A queue that ends with its workers must notice their end, and one whose jobs cannot wait must not make them. */
static bool may_back_off(const struct forward_facts *f, const struct forward_decision *d)
{
    return is_empty(f) && !f->intake.auto_delete && !d->delivery_limit_is_low && !d->recounts &&
           !d->restores && !forward_is_fault(d->obstacle) && d->obstacle != FORWARD_UNCOUNTED;
}

static bool is_about_to_stop(const struct forward_consumers *c, const struct forward_facts *f)
{
    return c->differs_since != 0 && f->work.consumers == 0 && !forward_verdict_allows(c->latest, f);
}

void forward_decide_backoff(struct forward *state, const struct forward_facts *f, mono_t now,
                            struct forward_decision *d)
{
    struct forward_backoff *r = &state->backoff;
    struct forward_counts counts = counts_of(&state->consumers, f);
    if (!may_back_off(f, d) || state->consumers.differs_since != 0 ||
        forward_deducts_too_long(&state->consumers, now) ||
        memcmp(&counts, &r->counts, sizeof counts) != 0)
        r->active_at = now;
    r->counts = counts;
    mono_t pause =
        f->n_queues * PAUSE_PER_QUEUE / (f->intake.is_subscribed ? 1 : MORE_OFTEN_UNSUBSCRIBED);
    d->backoff_for = pause > MONO_S && now - r->active_at >= BACKS_OFF_AFTER ? pause : 0;
    if (d->backoff_for > 0)
        r->awaits_until = now + AWAITS_AT_MOST;
    else if (f->has_new_count && !is_about_to_stop(&state->consumers, f))
        r->awaits_until = 0;
    d->awaits_count = now < r->awaits_until;
}
