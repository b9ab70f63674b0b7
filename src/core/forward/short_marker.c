#include "core/forward/short_marker.h"

#include "base/num.h"

#include <math.h>

#define WANTED_FOR  (600 * MONO_S)
#define OPENS_AFTER (900 * MONO_MS) /* so that two counts agree */
/* A worker that changes its role can be missing from both counts, or be in both. */
#define ALONE_AFTER (2 * MONO_S)
/* A worker that has died stays listed for 15 s, and RabbitMQ 3 shows a new queue's policies after 10 s. */
#define PROBLEM_AFTER (20 * MONO_S)

#define STALLED_JOBS        4
#define STALLED_FOR         (30 * MONO_S)
#define TIGHT_FOR           (60 * MONO_S)
#define SHORT_LIVES_FOR     (300 * MONO_S)
#define MOVER_LINGERS_FOR   (2 * MONO_S)
#define MOVES_AGAIN_AFTER   (15 * MONO_S) /* a failure */
#define EXCESS_SHOWS_WITHIN (2 * MONO_S)
#define LEAST_LINGER        (60 * MONO_S)

static mono_t at_least(mono_t least, double ms)
{
    return mono_max(least, (mono_t)(fmin(ms, 1e9) * (double)MONO_MS));
}

static void note_since(mono_t *since, bool is_so, mono_t now)
{
    if (!is_so || *since == 0)
        *since = is_so ? now : 0;
}

/* ---- the short queue's jobs ---- */

static void take_count(struct short_marker *m, const struct short_facts *f, mono_t now)
{
    if (m->deserted_since != 0)
        m->doubts_until = now + MOVER_LINGERS_FOR;
    note_since(&m->deserted_since, f->ready > 0 && f->consumers == 0, now);
    if (m->ready == 0 || f->ready < m->ready || f->consumers == 0 || f->is_moving)
        m->served_at = now;
    if (f->consumers > m->consumers && f->workers.consumers > 0) {
        m->joined_at = now;
        m->lingers_until = now + at_least(LEAST_LINGER, 2 * f->longest_ms);
    }
    m->ready = f->ready;
    m->consumers = f->consumers;
}

/* After a stall, the reports are those of the jobs that were moved on. They say nothing about what another replica has sent since. */
static bool is_stalled(const struct short_marker *m, const struct short_facts *f, mono_t now)
{
    mono_t served_at = now < m->stalled_until ? m->served_at : mono_max(m->served_at, f->served_at);
    return f->has_new_count && f->ready > 0 &&
           now - served_at >= at_least(SHORT_STALLED_AFTER, STALLED_JOBS * f->longest_short_ms);
}

/* In a rollback, the jobs must be in the work queue before that is restored. */
static bool is_left(const struct short_marker *m, const struct short_facts *f,
                    const struct forward_facts *forwarding, const struct forward_decision *d,
                    mono_t now)
{
    bool is_rolled_back = forwarding->work.consumers == 0 && d->intake_workers > 0;
    if (m->deserted_since == 0)
        return false;
    return forwarding->is_stopping ||
           (f->has_new_count && (is_rolled_back || now - m->deserted_since >= SHORT_LEFT_AFTER));
}

/* A daemon that stops tries once. */
static bool should_move(struct short_marker *m, const struct short_facts *f,
                        const struct forward_facts *forwarding, bool is_due, mono_t now)
{
    if (m->was_moving && !f->is_moving && f->move_has_failed)
        m->moves_at = now + MOVES_AGAIN_AFTER;
    m->was_moving = f->is_moving;
    bool can_move = forwarding->publishing.link_is_up && !forwarding->publishing.is_blocked &&
                    forwarding->work.is_known && f->is_counted;
    if (!is_due || !can_move || f->is_moving || now < m->moves_at || m->has_moved_at_stop)
        return false;
    m->was_moving = true;
    m->has_moved_at_stop = forwarding->is_stopping;
    return true;
}

/* ---- the workers ---- */

/* A quorum queue counts a cancelled consumer until its jobs have ended. So a worker that has turned short during a job from the intake
 * looks like one without the package. Only an excess that begins with such a change is excused, and only for about one job. */
static uint32_t count_lingering(struct short_marker *m, const struct short_facts *f,
                                const struct forward_facts *forwarding, mono_t now)
{
    const struct forward_intake *intake = &forwarding->intake;
    uint64_t n_explained = (uint64_t)intake->own_consumers + forwarding->replicas.consumers +
                           forwarding->work.consumers;
    if (forwarding->has_new_count && intake->consumers <= n_explained &&
        now - m->joined_at >= EXCESS_SHOWS_WITHIN)
        m->lingers_until = 0;
    return !intake->is_classic && now < m->lingers_until ? f->workers.consumers : 0;
}

/* Such a cancelled consumer of the work queue must not pass for an ordinary worker either. A short worker that has died stays listed in
 * its role, and is not in the work queue. But once the marker is closed, such a status may just be late. */
static bool seems_alone(const struct short_facts *f, const struct forward_work *work)
{
    uint64_t n_away = maximum(f->consumers, f->marker_is_open ? f->workers.n_in_role : 0);
    uint64_t n_short = without(f->workers.consumers, n_away);
    if (!work->is_classic && !f->workers.has_others)
        n_short += minimum(f->workers.n_slow, f->consumers);
    return work->consumers <= n_short;
}

/* ---- the marker ---- */

static enum short_blocker blocker_of_setup(const struct short_marker *m,
                                           const struct short_facts *f, mono_t now)
{
    if (m->listed_at == 0 || now - m->listed_at >= WANTED_FOR)
        return SHORT_UNWANTED;
    return f->is_shadow      ? SHORT_SHADOW
           : !f->predicts    ? SHORT_UNPREDICTED
           : !f->may_declare ? SHORT_UNDECLARABLE
           : !f->names_fit   ? SHORT_LONG_NAME
           : f->is_limited   ? SHORT_LIMITED
                             : SHORT_NO_BLOCKER;
}

static enum short_blocker blocker_of_queues(const struct short_facts *f,
                                            const struct forward_facts *forwarding,
                                            const struct forward_decision *d)
{
    if (d->obstacle != FORWARD_NO_OBSTACLE || !d->publishes)
        return SHORT_OBSTACLE;
    if (!forwarding->intake.outlives_consumers)
        return SHORT_TRANSIENT;
    if (f->is_refused)
        return SHORT_REFUSED;
    if (!f->is_declared || !f->is_counted || !f->knows_rules)
        return SHORT_UNSEEN;
    return f->rules_differ ? SHORT_DIFFERS : SHORT_NO_BLOCKER;
}

/* An open marker outlasts a moment without other workers, but a closed one does not open in it. */
static enum short_blocker blocker_of_jobs(const struct short_marker *m, const struct short_facts *f,
                                          mono_t now)
{
    if (m->alone_since != 0 && (!f->marker_is_open || now - m->alone_since >= ALONE_AFTER))
        return SHORT_ALONE;
    return now < m->stalled_until     ? SHORT_STALLED
           : now < m->deadlines_until ? SHORT_DEADLINES
           : f->has_unknown_jobs      ? SHORT_UNKNOWN_JOBS
           : f->is_learning           ? SHORT_LEARNING
                                      : SHORT_NO_BLOCKER;
}

static void follow_jobs(struct short_marker *m, const struct short_facts *f, bool stalls,
                        mono_t now)
{
    if (stalls)
        m->stalled_until = now + STALLED_FOR;
    if (f->is_tight || f->has_met_short_life)
        m->deadlines_until = mono_max(m->deadlines_until,
                                      now + (f->has_met_short_life ? SHORT_LIVES_FOR : TIGHT_FOR));
}

struct short_decision short_marker_step(struct short_marker *m, const struct short_facts *f,
                                        const struct forward_facts *forwarding,
                                        const struct forward_decision *decision, mono_t now)
{
    if (f->workers.consumers > 0)
        m->listed_at = now;
    if (f->has_new_count)
        take_count(m, f, now);
    bool stalls = is_stalled(m, f, now);
    follow_jobs(m, f, stalls, now);
    note_since(&m->alone_since, seems_alone(f, &forwarding->work), now);

    enum short_blocker h = blocker_of_setup(m, f, now);
    struct short_decision d = {.is_wanted = h == SHORT_NO_BLOCKER};
    if (h == SHORT_NO_BLOCKER)
        h = blocker_of_queues(f, forwarding, decision);
    if (h == SHORT_NO_BLOCKER)
        h = blocker_of_jobs(m, f, now);
    if (h != m->blocker || m->blocker_since == 0)
        m->blocker_since = now;
    d.blocker = m->blocker = h;

    mono_t lasts = now - m->blocker_since;
    d.is_problem = f->workers.consumers > 0 && (lasts >= PROBLEM_AFTER || h == SHORT_STALLED) &&
                   short_blocker_words(h).what[0] != '\0';
    d.opens = h == SHORT_NO_BLOCKER && lasts >= OPENS_AFTER;
    d.moves =
        should_move(m, f, forwarding, stalls || is_left(m, f, forwarding, decision, now), now);
    d.sends = d.opens && f->marker_is_open && f->consumers > 0 && f->workers.consumers > 0 &&
              !f->is_moving && now >= m->doubts_until;
    d.n_lingering = count_lingering(m, f, forwarding, now);
    return d;
}
