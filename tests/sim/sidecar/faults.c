/* What each fault does. Only an alarm also strikes the plain queue. */
#include "sim/sidecar/site.h"

#define RECONNECTS_WITHIN (3 * MONO_S)
#define LONGEST_BACKOFF   (30 * MONO_S) /* of the breaker */

static const char *const names[] = {
    [MISHAP_CHANNEL] = "RabbitMQ closes the intake's channel",
    [MISHAP_CONSUME_LINK] = "the consuming link is lost",
    [MISHAP_PUBLISH_LINK] = "the publishing link is lost",
    [MISHAP_LINKS] = "both links are down",
    [MISHAP_CRASH] = "a crash",
    [MISHAP_STOP] = "a stop",
    [MISHAP_FORBIDDEN] = "publishing is forbidden",
    [MISHAP_ALARM] = "an alarm",
    [MISHAP_RETURNS] = "the work queue has lost its binding",
    [MISHAP_NACKS] = "the work queue refuses every job",
    [MISHAP_WORK_NODE] = "the work queue's node is down",
};

static void lose(struct world *w, struct replica *r, struct link *l)
{
    check_break(w, r);
    link_lose(w, l, world_ms(w, 0, world_chance(w, 80) ? 5 : 1000));
}

/* As a consumer timeout does. The connection stays, so the sidecar goes on forwarding. */
static void close_channel(struct world *w, struct replica *r)
{
    for (unsigned i = 0; i < w->rabbit.n_live; i++) {
        struct session *s = w->rabbit.live[i]->session;
        if (s->connection->replica != r)
            continue;
        check_break(w, r);
        process_of(w, r)->unaware_until = w->now + s->connection->latency;
        rabbit_close(w, s, AMQP_PRECONDITION_FAILED);
        return;
    }
}

static void extend(mono_t *until, const struct incident *f)
{
    *until = mono_max(*until, mono_add(f->from, f->lasts));
}

/* How long the daemons may be hindered. */
static mono_t cost_of(const struct incident *f)
{
    bool backs_off = f->kind == MISHAP_FORBIDDEN || f->kind == MISHAP_RETURNS ||
                     f->kind == MISHAP_NACKS || f->kind == MISHAP_WORK_NODE;
    return f->lasts == MONO_NEVER ? 0
                                  : f->lasts + (backs_off ? LONGEST_BACKOFF : RECONNECTS_WITHIN);
}

static void begin(struct world *w, const struct action *e)
{
    const struct incident *f = e->object;
    struct replica *r = f->replica;
    TRACE(w, "FAULT begins: %s (replica %d)", names[f->kind], NUMBER(w, replicas, r));
    check_trouble(w, w->now + cost_of(f));
    switch (f->kind) {
    case MISHAP_CHANNEL: close_channel(w, r); break;
    case MISHAP_CONSUME_LINK: lose(w, r, &r->consume); break;
    case MISHAP_PUBLISH_LINK: lose(w, r, &r->publish); break;
    case MISHAP_LINKS:
        r->on[FAULT_LINK]++;
        lose(w, r, &r->consume);
        lose(w, r, &r->publish);
        break;
    case MISHAP_CRASH:
        extend(&process_of(w, r)->down_until, f);
        check_break(w, r);
        replica_crash(w, r);
        break;
    case MISHAP_STOP:
        extend(&process_of(w, r)->down_until, f);
        replica_stop(w, r);
        break;
    case MISHAP_FORBIDDEN: r->on[FAULT_COPIES]++; break;
    case MISHAP_ALARM:
        w->on[FAULT_ALARM]++;
        extend(&w->rabbit.alarm_until, f);
        break;
    case MISHAP_RETURNS: extend(&w->work->unbound_until, f); break;
    case MISHAP_NACKS: extend(&w->work->nacks_until, f); break;
    case MISHAP_WORK_NODE:
        extend(&w->work->nacks_until, f);
        extend(&w->work->silent_until, f);
        break;
    }
}

static void end(struct world *w, const struct action *e)
{
    const struct incident *f = e->object;
    TRACE(w, "FAULT ends: %s (replica %d)", names[f->kind], NUMBER(w, replicas, f->replica));
    f->replica->on[FAULT_LINK] -= f->kind == MISHAP_LINKS;
    f->replica->on[FAULT_COPIES] -= f->kind == MISHAP_FORBIDDEN;
    if (f->kind == MISHAP_WORK_NODE)
        rabbit_dispatch(w);
    if (f->kind == MISHAP_ALARM && --w->on[FAULT_ALARM] == 0)
        FOR_EACH_REPLICA (r, w)
            r->publish.connection.is_blocked = false;
}

void incident_plan(struct world *w, struct incident incident)
{
    if (is_plain(w) && incident.kind != MISHAP_ALARM)
        return;
    struct incident *f = world_alloc(w, sizeof *f);
    *f = incident;
    world_at(w, f->from, (struct action){.run = begin, .object = f});
    if (f->lasts != MONO_NEVER)
        world_at(w, f->from + f->lasts, (struct action){.run = end, .object = f});
    w->calm_at = mono_max(w->calm_at, f->from + cost_of(f));
    w->site->may_lag = mono_add(w->site->may_lag, cost_of(f));
}
