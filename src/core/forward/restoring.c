/*
 * Decides when the jobs of a work queue without workers go back to the intake.
 *
 * That is so whenever the consumers forbid forwarding, because then the workers, or the autoscaler that would start them,
 * look at the intake. A short absence is only a restart. Another replica's restore shows as a consumer, and so postpones
 * this one's.
 */
#include "base/num.h"
#include "core/forward/forward_internal.h"

/* A work queue that is empty this long after a restore has not been refilled. */
#define STAYS_EMPTY_FOR (5 * MONO_S)

/* The pause after a restore that leaves jobs doubles up to 4 min, because each attempt may cost a job a delivery. */
enum { MOST_DOUBLINGS = 4 };

static void follow_runs(struct forward *state, const struct forward_facts *f, mono_t now)
{
    struct forward_restoring *r = &state->restoring;
    if (r->is_running && !f->is_restoring) {
        r->ended_at = now;
        r->due_at = now + FORWARD_RESTORE_AFTER * (1 << minimum(r->n_runs, MOST_DOUBLINGS)) +
                    forward_jitter(state);
        r->n_runs++;
    }
    r->is_running = f->is_restoring;
    if (r->is_running || !f->has_new_count)
        return;
    if (f->work.consumers > 0 || !f->work.is_known)
        r->due_at = 0;
    else if (r->due_at == 0)
        r->due_at = now + FORWARD_RESTORE_AFTER + forward_jitter(state);
    if (forward_verdict_allows(state->consumers.verdict, f) ||
        (f->work.ready == 0 && now - r->ended_at >= STAYS_EMPTY_FOR))
        r->n_runs = 0;
}

/* The intake's consumers may belong to a replica that would forward the jobs again. One that cannot be heard shows only
 * when it has done so. */
static bool would_circle(const struct forward_restoring *r, const struct forward_facts *f)
{
    bool have_come_back =
        r->n_runs > 0 && !r->is_running && f->restore_was_complete && f->work.ready >= r->n_before;
    return f->replicas.has_untold || f->replicas.consumers > 0 ||
           (f->replicas.are_unheard && have_come_back);
}

/* A daemon that stops does not wait, tries once, and leaves half of its time for the last batch. */
static bool is_time(const struct forward *state, const struct forward_facts *f, mono_t now)
{
    const struct forward_restoring *r = &state->restoring;
    if (!f->is_stopping)
        return r->is_running || (f->has_new_count && r->due_at != 0 && now >= r->due_at);
    return state->consumers.intake_workers > 0 && r->ended_at < r->stopping_since &&
           now - r->stopping_since < f->options.stop_timeout / 2;
}

bool forward_should_restore(struct forward *state, const struct forward_facts *f, mono_t now)
{
    struct forward_restoring *r = &state->restoring;
    const struct forward_consumers *c = &state->consumers;
    follow_runs(state, f, now);
    if (f->is_stopping && r->stopping_since == 0)
        r->stopping_since = now;

    bool is_wanted = c->verdict != FORWARD_UNCOUNTED && !forward_verdict_allows(c->verdict, f);
    bool can_publish = f->publishing.link_is_up && !f->publishing.is_blocked;
    if (!is_wanted || !can_publish || would_circle(r, f) || !is_time(state, f, now))
        return false;
    if (!r->is_running && f->work.ready > 0 && f->work.consumers == 0) {
        r->is_running = true;
        r->n_before = f->work.ready;
    }
    return r->is_running;
}
