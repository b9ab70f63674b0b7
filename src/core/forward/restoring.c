/*
 * Decides when the jobs of a work queue without workers go back to the intake.
 *
 * That is so whenever the consumers forbid forwarding, because then the workers, or the autoscaler that would start them,
 * look at the intake. A short absence is only a restart. Replicas try in the order of their ranks, and one's
 * restore postpones the others'.
 */
#include "base/num.h"
#include "core/forward/forward_internal.h"

/* A work queue that is empty this long after a restore has not been refilled. */
#define STAYS_EMPTY_FOR (5 * MONO_S)

/* The pause after a restore that leaves jobs doubles up to 4 min, because each attempt may cost a job a delivery. */
enum { MOST_DOUBLINGS = 4 };

static mono_t turn(struct forward *state, const struct forward_facts *f)
{
    return f->replicas.are_unheard ? forward_jitter(state) : f->replicas.rank * (2 * MONO_S);
}

static void follow_runs(struct forward *state, const struct forward_facts *f, mono_t now)
{
    struct forward_restoring *r = &state->restoring;
    if (r->is_running && !f->is_restoring) {
        r->ended_at = now;
        r->due_at = now + FORWARD_RESTORE_AFTER * (1 << minimum(r->n_runs, MOST_DOUBLINGS)) +
                    turn(state, f);
        r->n_runs++;
    }
    r->is_running = f->is_restoring;
    if (r->is_running || !f->has_new_count)
        return;
    if (f->work.consumers > 0 || f->replicas.is_restoring || !f->work.is_known)
        r->due_at = 0;
    else if (r->due_at == 0)
        r->due_at = now + FORWARD_RESTORE_AFTER + turn(state, f);
    if (forward_verdict_allows(state->consumers.verdict, f) ||
        (f->work.ready == 0 && now - r->ended_at >= STAYS_EMPTY_FOR))
        r->n_runs = 0;
}

/* The intake's consumers may belong to a replica that would forward the jobs again. One that cannot be heard shows
 * when it has done so, or as a single consumer beside a ration that this replica has not published. */
static bool would_circle(const struct forward_restoring *r, const struct forward_facts *f)
{
    bool have_come_back =
        r->n_runs > 0 && !r->is_running && f->restore_was_complete && f->work.ready >= r->n_before;
    bool is_its_ration = !f->options.waits_for_workers && !f->publishing.has_confirms &&
                         !r->is_running && f->intake.consumers == 1 &&
                         f->work.ready == f->options.ration;
    return f->replicas.has_untold || f->replicas.consumers > 0 ||
           (f->replicas.are_unheard && (have_come_back || is_its_ration));
}

/* A daemon that stops does not wait, tries once, and leaves half of its time for the last batch. */
static bool is_time(const struct forward *state, const struct forward_facts *f, mono_t now)
{
    const struct forward_restoring *r = &state->restoring;
    if (!f->is_stopping)
        return r->is_running || (f->has_new_count && r->due_at != 0 && now >= r->due_at);
    bool may_start = f->replicas.rank == 0 && r->ended_at < r->stopping_since;
    return state->consumers.intake_workers > 0 && (r->is_running || may_start) &&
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
    if (!is_wanted || would_circle(r, f) || !is_time(state, f, now))
        return false;
    bool is_deserted = f->work.ready > 0 && f->work.consumers == 0 && !f->replicas.is_restoring;
    if (!r->is_running && is_deserted && can_publish && !forward_verdict_allows(c->latest, f)) {
        r->is_running = true;
        r->n_before = f->work.ready;
    }
    return r->is_running;
}
