/*
 * Finds out whether workers come and go so fast that the held jobs wait for nobody. That happens in two ways.
 *
 * They are *overtaken*. RabbitMQ checks a worker's permission only in a request that takes a job if one is ready
 * (io/proxy/trial.h). While the intake is full, a worker that connects for each job therefore never gets a held one. If the
 * whole backlog fits into the window, the intake takes it, so that RabbitMQ has no job left to give. A verdict that outlived
 * its connection would also serve a deeper backlog, but could give a job to a user whose permission is gone.
 *
 * They are *deserted*. A load balancer has sent the workers to another replica, which has too few jobs for them. If that replica
 * took the jobs over, they would go back again at the next reconnect, and each return marks them and may cost a delivery.
 *
 * Where holding more does not help, all replicas hold nothing. The jobs then go back once, and the workers share RabbitMQ's
 * queue for as long as they keep leaving.
 *
 * Even one job for each slot would be left behind and marked at most reconnects. A replica counts as deserted if other replicas'
 * workers are idle meanwhile, or if it has at most four workers and keeps returning jobs. For a minute after such a move, the
 * replica that was left limits itself to half of its window, unless it spills or needs the whole backlog.
 *
 * Turnover does not begin while a kind is paused or jobs wait for their limit, because passing would start them.
 */
#include "base/num.h"
#include "core/hold/hold_internal.h"

/* So many overtakings, beyond one for each worker that is still connected, widen the intake and end the holding. */
enum { OVERTAKINGS_TO_WIDEN = 2, OVERTAKINGS_TO_PASS_THROUGH = 16 };

/* A replica with more workers than this rarely loses all of them by chance. */
enum { FEW_WORKERS = 4 };

#define PAUSE_AFTER_REPEAT (60 * MONO_S)

static uint32_t n_connected(const struct step *s)
{
    const struct hold_workers *w = &s->f->workers;
    return w->local + w->passed + w->pollers;
}

static bool holds_startable(const struct step *s)
{
    return s->h->decision.state == HOLD_HOLDING && s->f->intake.startable > 0;
}

/* Each held job that is finished makes up for one overtaking, so workers that stay for a second job add nothing. An intake that
 * has room is about to take the ready jobs anyway. */
static bool is_overtaken(const struct step *s)
{
    struct turnover *t = &s->h->turnover;
    const struct hold_intake *i = &s->f->intake;
    const struct hold_workers *w = &s->f->workers;
    bool is_full = i->is_full || i->unacked >= i->prefetch - i->prefetch / 8;
    uint32_t n_new = holds_startable(s) && is_full ? w->newcomers : 0;
    t->n_overtakings += n_new;
    t->n_overtakings -= minimum(t->n_overtakings, w->n_finished - t->n_finished);
    t->n_finished = w->n_finished;
    if (t->n_overtakings >= n_connected(s) + OVERTAKINGS_TO_WIDEN &&
        s->h->count.ready < s->o->window)
        t->widened_at = s->now;
    if (n_new == 0 || t->n_overtakings < n_connected(s) + OVERTAKINGS_TO_PASS_THROUGH)
        return false;
    t->n_overtakings =
        OVERTAKINGS_TO_WIDEN; /* the next time of holding needs evidence of its own */
    return true;
}

/* Workers that go with the daemon's own connection have lost their node, and have not chosen another replica. */
static void note_departures(const struct step *s)
{
    struct turnover *t = &s->h->turnover;
    if (n_connected(s) < t->n_connected) {
        t->left_at = s->now;
        t->slots_elsewhere = s->peers.slots;
    }
    if (s->peers.one_retires && !s->peers.one_insists && holds_startable(s))
        t->taken_over_at = s->now;
    t->n_connected = n_connected(s);
    if (s->peers.slots == 0)
        t->alone_at = s->now;
    if (!s->f->intake.link_is_up)
        t->left_at = t->n_connected = 0;
}

/* Whether jobs are about to go to the other replicas because a worker has left. */
static bool hands_over(const struct step *s)
{
    const struct hold *h = s->h;
    bool exceeds_share = h->share.cap > 0 && s->f->intake.unacked > h->share.cap;
    return !was_within(s, h->worked_at, s->o->idle_after) ||
           (exceeds_share && was_within(s, h->turnover.left_at, PATIENCE));
}

/* Whether the last worker has gone to another replica. Jobs can wait a little longer if it has found others there. */
static bool has_moved(const struct step *s)
{
    const struct turnover *t = &s->h->turnover;
    bool is_new_there =
        was_within(s, t->alone_at, PATIENCE) && has_lasted(s, t->left_at, ASK_USUALLY);
    return n_connected(s) == 0 && (s->peers.one_is_idle || is_new_there);
}

/* Whether the jobs that have followed a worker to this replica would follow it to the next, and be the last in line again. */
static bool hands_on(const struct step *s)
{
    const struct turnover *t = &s->h->turnover;
    return n_connected(s) == 0 && s->peers.slots > t->slots_elsewhere &&
           was_within(s, t->taken_over_at, PAUSE_AFTER_REPEAT);
}

/* Whether the other replicas would pass their workers too, and this one could do without a subscription. */
static bool can_all_pass_through(const struct step *s)
{
    return obstacle_heeds_count(s) && s->o->idle_after > 0 && !s->f->queue.auto_delete &&
           !was_within(s, s->h->bound_at, PATIENCE);
}

/* A worker may come straight back, so a short absence proves nothing. One handover is the ordinary end of a change in the fleet.
 * A second one shows that workers keep moving, perhaps so slowly that the first pauses would end between two moves. */
static bool is_deserted(const struct step *s)
{
    struct hold *h = s->h;
    struct turnover *t = &h->turnover;
    if (!can_all_pass_through(s) || !holds_startable(s) || s->peers.slots == 0 ||
        n_connected(s) > FEW_WORKERS || !has_lasted(s, t->left_at, ASK_OFTEN))
        return false;
    if (t->left_at > t->handed_over_at && (has_moved(s) || hands_over(s))) {
        bool repeats = was_within(s, t->handed_over_at, LONGEST_PAUSE);
        t->handed_over_at = s->now;
        if (repeats) {
            h->pause = mono_max(h->pause, PAUSE_AFTER_REPEAT / 2); /* the setback doubles it */
            return true;
        }
        if (hands_on(s))
            return true;
    }
    return has_moved(s);
}

/* Steps may miss a short absence, but not that more workers have come than are connected. */
static bool goes_on(const struct step *s, uint64_t n_left)
{
    struct turnover *t = &s->h->turnover;
    uint64_t n_come = s->h->setback == HOLD_TURNOVER ? t->n_staying + s->f->workers.newcomers : 0;
    t->n_staying = minimum(without(n_come, n_left), n_connected(s));
    bool may_be_deserted = s->f->replicas.n > 0 && n_connected(s) <= FEW_WORKERS;
    return n_come > t->n_staying && (may_be_deserted || s->h->count.ready >= s->o->window);
}

/* Passing would start the jobs that an operator has paused or limited. */
bool turnover_does_harm(const struct step *s)
{
    uint64_t n_left = without(s->h->turnover.n_connected, n_connected(s));
    note_departures(s);
    bool overtaken = is_overtaken(s);
    bool has_limited = s->f->intake.limited > 0 || s->f->queue.paused_kinds > 0;
    return goes_on(s, n_left) || (!has_limited && (overtaken || is_deserted(s)));
}
