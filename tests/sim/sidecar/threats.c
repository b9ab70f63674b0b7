/*
 * Stories in which the sidecar could lose a job that the plain queue keeps, or run a dead one: a crash loop, a rollback of the workers,
 * and a length limit that leads the way back into its detour. Each invariant stands above its check, with its exceptions.
 */
#include "io/amqp/header_names.h"
#include "sim/sidecar/site.h"

#define SETTLED      (START + 8 * MONO_S)
#define RETRIES_IN   (31 * MONO_S) /* a daemon, to declare the detour */
#define OLD_EXCHANGE "dead"
#define NEW_EXCHANGE "dead.other"

enum { CRASHES = 10, WIDE_LIMIT = 2 * MAX_JOBS };

/* ---- what must hold ---- */

/*
 * once: in a rollback, no worker without the package gets a job that has been rejected or has expired.
 *
 * - Only the stories of rollbacks in this file promise that. In the others, the daemons may be away or unable to hear each other.
 */
void check_dead_delivery(struct world *w, const struct checkout *d)
{
    if (w->site->threats.hides_dead_jobs && !d->taker->rejects_dead_jobs &&
        deaths_is_dead(d->entry.content))
        world_fail(w, INVARIANT_ONCE, "a worker runs job %d, which is dead",
                   NUMBER(w, tasks, d->entry.task));
}

/* ---- a crash loop ---- */

static void crash_while_forwarding(struct world *w, const struct session *s,
                                   const struct content *c)
{
    check_sent(w, s, c);
    if (w->site->threats.n_crashes++ < CRASHES)
        incident_plan(w, (struct incident){MISHAP_CRASH, s->connection->replica, w->now, MONO_MS});
}

/* Each process dies before its first job has reached the work queue. The worker is too busy to save that job. */
static void crash_loop(struct world *w)
{
    w->n_replicas = 1;
    w->site->are_unheard = false;
    w->site->prefetch = 1;
    w->rabbit.is_quorum = true;
    w->rabbit.delivery_limit = 1 + world_below(w, DEFAULT_DELIVERY_LIMIT);
    w->site->rules.drops_from = w->rabbit.delivery_limit < SAFE_LIMIT ? START : 0;
    w->usual_job = 30 * MONO_S;
    w->on_sent = crash_while_forwarding;
    fleet_plan_arrival(w, START, 0, ROLE_BOTH, MONO_MS);
    add_jobs(w, 5, SETTLED, SETTLED);
}

/* ---- a rollback ---- */

/* The workers without the package come before the others leave, or at that moment. Jobs expire one by one all the while. */
static void rollback_with_deaths(struct world *w)
{
    struct rulebook *b = &w->site->rules;
    mono_t at = SETTLED + world_ms(w, 2000, 6000);
    mono_t leaves_at = at + (world_chance(w, 50) ? 0 : world_ms(w, 0, 12000));
    w->work->is_quorum = w->rabbit.is_quorum;
    w->site->are_unheard = false;
    w->site->threats.hides_dead_jobs = true;
    w->usual_job = world_ms(w, 500, 1500);
    b->policies[0].rules.exchange = world_chance(w, 50) ? OLD_EXCHANGE : NULL;
    b->policies[0].rules.ttl = world_chance(w, 50) ? world_ms(w, 4000, 12000) : 0;
    b->percent_rejected = 30;
    w->site->may_lag = MONO_NEVER;
    fleet_plan_arrival(w, START, 0, ROLE_BOTH, MONO_MS);
    fleet_plan_arrival(w, at, 1, ROLE_INTAKE, 0);
    fleet_plan_departure(w, leaves_at, 0, world_chance(w, 50));
    add_jobs(w, 60, SETTLED, SETTLED + 6 * MONO_S);
}

/* The workers without the package come a while after the others have left, perhaps after a wake. Jobs expire before, during and
 * after that wake. Or the work queue is empty until the worker is killed during its only job. */
static void rollback_with_gap(struct world *w)
{
    struct rulebook *b = &w->site->rules;
    mono_t leaves_at = SETTLED + world_ms(w, 2000, 8000);
    bool has_one_job = world_chance(w, 30);
    w->work->is_quorum = w->rabbit.is_quorum;
    w->site->are_unheard = false;
    w->site->threats.hides_dead_jobs = true;
    w->usual_job = has_one_job ? 20 * MONO_S : world_ms(w, 500, 1500);
    b->policies[0].rules.exchange = world_chance(w, 50) ? OLD_EXCHANGE : NULL;
    b->policies[0].rules.ttl = world_ms(w, 8000, 30000);
    w->site->may_lag = MONO_NEVER;
    fleet_plan_arrival(w, START, 0, ROLE_BOTH, MONO_MS);
    fleet_plan_departure(w, leaves_at, 0, has_one_job || world_chance(w, 50));
    fleet_plan_arrival(w, leaves_at + world_ms(w, 0, 40000), 1, ROLE_INTAKE, 0);
    add_jobs(w, has_one_job ? 1 : 60, SETTLED, has_one_job ? SETTLED : SETTLED + 6 * MONO_S);
}

/* ---- a new length limit ---- */

static void use_classic_queues(struct world *w)
{
    w->rabbit.is_quorum = w->work->is_quorum = false;
    w->rabbit.delivery_limit = w->work->delivery_limit = 0;
    w->site->rules.policies[0].rules.exchange = OLD_EXCHANGE;
}

/* A daemon may read the policy at once, while the mover still runs. */
static void limit_after_moved_job(struct world *w, const struct session *s, const struct content *c,
                                  bool is_taken)
{
    struct site *site = w->site;
    check_routed(w, s, c, is_taken);
    if (site->audit.passes.n_moved != site->threats.limit_after_jobs || w->rabbit.max_length > 0)
        return;
    site->rules.late_limit.at = w->now;
    w->rabbit.max_length = WIDE_LIMIT;
    FOR_EACH_REPLICA (r, w)
        rules_teach(w, r,
                    w->now + (world_chance(w, 50) ? 0 : world_ms(w, 0, LEARNS_WITHIN / MONO_MS)));
}

/* The first replica has a slow link. If the mover is its, another replica could reroute the way back between two of its batches. */
static void limit_in_pass(struct world *w)
{
    w->n_replicas = 2 + world_chance(w, 30);
    FOR_EACH_REPLICA (r, w)
        r->latency = r == w->replicas ? 10 * MONO_MS : 50 * MONO_US;
    sort_backlog(w);
    use_classic_queues(w);
    w->site->threats.limit_after_jobs = 1 + world_below(w, 250);
    w->on_routed = limit_after_moved_job;
}

static void begin_to_reject(struct world *w, const struct action *e)
{
    for (unsigned i = 0; i < w->n_tasks; i++)
        w->site->conducts[i].is_rejected = true;
}

/* The work queue has a backlog for minutes, and the producer keeps the intake full. The worker rejects every job from `rejects_at` on. */
static void fill_limited_intake(struct world *w, mono_t limited_at, mono_t rejects_at)
{
    struct rulebook *b = &w->site->rules;
    use_classic_queues(w);
    w->rabbit.has_policy = true;
    b->late_limit.at = limited_at;
    b->late_limit.max_length = 10;
    w->site->may_lag = MONO_NEVER;
    w->site->are_unheard = false;
    w->usual_job = MONO_S;
    fleet_plan_arrival(w, START, 0, ROLE_BOTH, MONO_MS);
    add_jobs(w, 80, SETTLED, SETTLED + MONO_S);
    add_jobs(w, 200, limited_at + 2 * LEARNS_WITHIN, rejects_at + 20 * MONO_S);
    world_at(w, rejects_at, (struct action){.run = begin_to_reject});
}

static void new_exchange_behind_detour(struct world *w)
{
    struct rulebook *b = &w->site->rules;
    mono_t limited_at = SETTLED + 2 * MONO_S, at = limited_at + world_ms(w, 6000, 20000);
    b->policies[++b->n_changes] = (struct policy){at, {.exchange = NEW_EXCHANGE}};
    fill_limited_intake(w, limited_at, at + LEARNS_WITHIN + MONO_S);
}

/* The operator grants the permission on the dead-letter exchange only after the limit. */
static void refused_detour(struct world *w)
{
    mono_t limited_at = SETTLED + 2 * MONO_S, at = limited_at + world_ms(w, 6000, 20000);
    w->site->threats.refuses_detour_until = at;
    fill_limited_intake(w, limited_at, at + RETRIES_IN + MONO_S);
}

/* The way back then leads nowhere. */
static void delete_detour(struct world *w, const struct action *e)
{
    static const struct queue_facts gone = {.dead_letter_exchange = BACK_EXCHANGE_PREFIX};
    w->site->rules.detour = &gone;
}

/* A policy lets unused queues expire. */
static void expired_detour(struct world *w)
{
    mono_t limited_at = SETTLED + 2 * MONO_S, at = limited_at + world_ms(w, 6000, 20000);
    if (!is_plain(w))
        world_at(w, at, (struct action){.run = delete_detour});
    fill_limited_intake(w, limited_at, at + RETRIES_IN + MONO_S);
}

/* ---- the draw ---- */

static const struct {
    const char *name;
    void (*make)(struct world *w);
} stories[] = {
    {"a crash loop", crash_loop},
    {"a rollback in which jobs die", rollback_with_deaths},
    {"a rollback with a time without workers", rollback_with_gap},
    {"a length limit during a pass", limit_in_pass},
    {"a new exchange behind the detour", new_exchange_behind_detour},
    {"a refused detour", refused_detour},
    {"an expired detour", expired_detour},
};

void threats_draw(struct world *w)
{
    uint32_t i = world_below(w, ARRAY_SIZE(stories));
    TRACE(w, "STORY of %s", stories[i].name);
    stories[i].make(w);
}
