/* A model of rule 13 of deploy/clients/CONTRACT.md. Change it when that rule changes. */
#include "sim/sidecar/short.h"

#define ASKS_EVERY   (1 * MONO_S)
#define COUNTS_FOR   (5 * MONO_S) /* an answer that shows the marker open */
#define DRAINS_FOR   (30 * MONO_S)
#define ORDINARY_FOR (10 * MONO_S)

static bool is_short_now(struct short_role *r, mono_t now)
{
    bool is_open = r->open_at != 0 && now - r->open_at < COUNTS_FOR;
    if (is_open || !r->shows_jobs || now < r->ordinary_until) {
        r->drains_since = 0;
        return is_open;
    }
    if (r->drains_since == 0)
        r->drains_since = now;
    if (now - r->drains_since < DRAINS_FOR)
        return true;
    r->drains_since = 0;
    r->ordinary_until = now + ORDINARY_FOR;
    return false;
}

/* The intake never has more workers than the work queue. */
static void change_role(struct world *w, struct worker *k, struct short_role *r, bool is_short)
{
    TRACE(w, "worker %d is %s", NUMBER(w, workers, k), is_short ? "short" : "ordinary");
    if (is_short)
        fleet_unsubscribe(w, k, &w->rabbit);
    fleet_unsubscribe(w, k, is_short ? w->work : w->short_queue);
    fleet_subscribe(w, k, is_short ? w->short_queue : w->work);
    if (!is_short && r->has_twin)
        fleet_subscribe(w, k, &w->rabbit);
    r->is_short = is_short;
    r->has_twin = true;
}

/* A worker that is frozen can neither ask nor cancel. */
static void ask(struct world *w, const struct action *e)
{
    struct worker *k = e->object;
    const struct member *m = &w->site->members[k - w->workers];
    struct short_site *s = w->site->shorts;
    struct short_role *r = &s->roles[k - w->workers];
    if (m->role == ROLE_NONE)
        return;
    world_at(w, w->now + ASKS_EVERY, *e);
    if (m->is_frozen && w->now < m->hangs_until)
        return;
    if (s->exists && rabbit_n_active(&s->marker) > 0)
        r->open_at = w->now;
    r->shows_jobs = s->queue.n_ready > 0;
    bool is_short = is_short_now(r, w->now);
    if (!r->has_twin || is_short != r->is_short)
        change_role(w, k, r, is_short);
}

void short_role_begin(struct world *w, struct worker *k)
{
    w->site->shorts->roles[k - w->workers] = (struct short_role){0};
    world_at(w, w->now + 4 * k->connection.latency, (struct action){ask, k, .epoch = &k->epoch});
}
