/*
 * The stories about what the mover may and may not do, and what must hold in them. Each begins with a backlog that was forwarded in
 * shadow mode, so that a pass pays once ordering is turned on.
 */
#include "io/amqp/copy.h"
#include "io/amqp/header_names.h"
#include "sim/sidecar/site.h"

#include <limits.h>

#define BACK_EXCHANGE BACK_EXCHANGE_PREFIX QUEUE_NAME
#define HOUR          (3600 * MONO_S)

/* ---- a pass must not happen ---- */

static void limit_length(struct world *w, uint32_t max_length)
{
    w->rabbit.max_length = max_length;
    w->site->rules.inherits_length = true;
}

static void near_limit(struct world *w, mono_t at)
{
    limit_length(w, STORY_JOBS + world_below(w, 1000));
    w->site->most_passes = 0;
}

static void limit_in_bytes(struct world *w, mono_t at)
{
    w->site->moves.has_limit_in_bytes = true;
    w->site->most_passes = 0;
}

static void tenants(struct world *w, mono_t at)
{
    w->site->moves.setting = "fair.tenant=[header:customer]";
    w->work->max_priority = 8;
    w->rabbit.is_quorum = w->work->is_quorum = false;
    w->site->most_passes = 0;
}

static void hidden_policies(struct world *w, mono_t at)
{
    w->site->moves.hides_policies = true;
    w->site->most_passes = 0;
}

static const struct queue_facts foreign_detour = {.dead_letter_exchange = BACK_EXCHANGE_PREFIX};

/* The daemons may not change the topology, so they cannot tell where the way back leads. */
static void detour_of_earlier_daemon(struct world *w, mono_t at)
{
    struct rulebook *b = &w->site->rules;
    w->site->moves.setting = "amqp.topology=check";
    b->has_work_queue = true;
    b->work.exchange = BACK_EXCHANGE;
    b->detour = &foreign_detour;
}

/* ---- a pass must gain ---- */

/* The default delivery limit can rule the gain out (order.c). Twice that limit covers the longest backlog. */
static void generous_limit(struct world *w, mono_t at)
{
    limit_length(w, 8000000);
    if (w->work->is_quorum && world_chance(w, 30))
        w->rabbit.delivery_limit = 2 * DEFAULT_DELIVERY_LIMIT;
    w->site->moves.uses_default_exchange = true; /* the work queue has no way back */
    w->site->promise = promise_of_pass(at);
}

static void long_ttl(struct world *w, mono_t at)
{
    struct rulebook *b = &w->site->rules;
    (world_chance(w, 50) ? &b->arguments : &b->policies[0].rules)->ttl = HOUR;
    w->site->promise = promise_of_pass(at);
}

/* ---- a pass meets something ---- */

static mono_t about_the_pass(struct world *w)
{
    w->site->most_passes = UINT_MAX;
    return w->site->orders_from + world_ms(w, 0, 2500);
}

/* The backlog takes longer than that TTL, which applies to none of its jobs. */
static void late_ttl(struct world *w, mono_t at)
{
    struct rulebook *b = &w->site->rules;
    struct policy *p = &b->policies[++b->n_changes];
    p->from = about_the_pass(w);
    p->rules.ttl = world_ms(w, 10000, 20000);
}

/* The mover finds no room, and must not wait for it while the replicas pause. */
static void late_limit(struct world *w, mono_t at)
{
    rules_draw_late_limit(w, about_the_pass(w));
    w->rabbit.overflow = REJECT_PUBLISH;
    w->site->rules.late_limit.is_for_all_queues = false;
    w->site->rules.percent_rejected = 0;
}

/* It outlasts amqp.confirm_timeout. */
static void long_alarm(struct world *w, mono_t at)
{
    w->site->most_passes = UINT_MAX;
    w->site->ambush.incident =
        (struct incident){.kind = MISHAP_ALARM, .lasts = world_ms(w, 31000, 70000)};
    w->site->ambush.after_jobs = 1 + world_below(w, 250);
    w->n_faults++;
}

/* Three of the large jobs overfill this window. A new daemon does not know their size. Batches of two would take too long for
 * `ordered` on a slow link. */
static void large_jobs(struct world *w, mono_t at)
{
    w->window_bytes = 5000;
    FOR_EACH_REPLICA (r, w)
        r->latency = mono_min(r->latency, 2 * MONO_MS);
    w->site->most_passes = UINT_MAX;
    if (world_chance(w, 50))
        FOR_EACH_REPLICA (r, w)
            incident_plan(w, (struct incident){MISHAP_STOP, r, w->site->orders_from - 500 * MONO_MS,
                                               MONO_MS});
}

/* ---- a wake ---- */

static void slow_deploy(struct world *w, mono_t at)
{
    mono_t back_at = at + world_ms(w, 20000, 40000);
    w->work->is_quorum = false;
    w->site->most_passes = UINT_MAX;
    w->site->rules.arguments.ttl = world_chance(w, 50) ? HOUR / 4 : 0;
    for (unsigned i = 0; i < MAX_WORKERS; i++)
        fleet_plan_departure(w, at + 900 * MONO_MS, i, world_chance(w, 50));
    for (uint32_t n = 1 + world_below(w, 3); n > 0; n--)
        fleet_plan_arrival(w, back_at, n, ROLE_BOTH, world_ms(w, 1, 1000));
}

static void leave_detour(struct world *w, const struct action *e)
{
    w->site->rules.detour = &foreign_detour;
}

/* A daemon that the replicas have never heard leaves a detour while the workers are away. No pass follows, because the replicas do
 * not hear each other either. */
static void detour_of_unheard_daemon(struct world *w, mono_t at)
{
    slow_deploy(w, at);
    w->site->are_unheard = true;
    world_at(w, at + world_ms(w, 5000, 14000), (struct action){.run = leave_detour});
}

/* Each replica objects to a pass, which must not keep the others from a wake. */
static void slow_deploy_for_tenants(struct world *w, mono_t at)
{
    slow_deploy(w, at);
    tenants(w, at);
}

/* ---- the draw ---- */

static const struct {
    const char *name;
    void (*add)(struct world *w, mono_t at);
} twists[] = {
    {"a length limit near the backlog", near_limit},
    {"a limit in bytes", limit_in_bytes},
    {"tenants", tenants},
    {"policies that the operator has vouched for", hidden_policies},
    {"the detour of an earlier daemon", detour_of_earlier_daemon},
    {"a generous length limit", generous_limit},
    {"a long TTL", long_ttl},
    {"a TTL that comes late", late_ttl},
    {"a length limit that comes late", late_limit},
    {"a long alarm", long_alarm},
    {"large jobs", large_jobs},
    {"a slow deploy", slow_deploy},
    {"a slow deploy, and the detour of an unheard daemon", detour_of_unheard_daemon},
    {"a slow deploy for tenants", slow_deploy_for_tenants},
};

void moves_draw(struct world *w, mono_t at)
{
    uint32_t i = world_below(w, ARRAY_SIZE(twists));
    TRACE(w, "STORY with %s", twists[i].name);
    w->site->moves.is_story = true;
    twists[i].add(w, at);
}

void moves_show(const struct world *w, struct queue_facts *facts)
{
    const struct moves *m = &w->site->moves;
    facts->policies_known = facts->policies_known && !m->hides_policies;
    if (m->has_limit_in_bytes)
        facts->max_length_bytes = (struct queue_number){true, 1 << 30};
}

/* ---- what must hold ---- */

/*
 * kept: no living job takes the detour or an unbound exchange, in any story.
 *
 * aside: the mover ends within 2 s of the time by which its daemon has seen a length limit.
 *
 * bounded: the mover has at most intake.window_bytes of jobs under way.
 */
void check_move(struct world *w, const struct replica *r, const struct content *c)
{
    if (text_is(c->exchange, WAKE_EXCHANGE)
            ? !w->site->moves.has_wake_exchange
            : is_back_exchange(c->exchange) && w->site->rules.detour != NULL)
        world_fail(w, INVARIANT_KEPT,
                   "job %d is moved through an exchange that does not lead to the intake",
                   NUMBER(w, tasks, content_task(w, c->body)));
    if (!w->site->moves.is_story)
        return;
    mono_t limited_at = w->site->rules.late_limit.at;
    if (limited_at != 0 && w->now > limited_at + LEARNS_WITHIN + 2 * MONO_S)
        world_fail(w, INVARIANT_ASIDE, "the mover goes on under a length limit");
    size_t n_bytes = 0;
    for (unsigned i = 0; i < w->n_tasks; i++)
        if (w->site->audit.jobs[i].n_in_flight[r - w->replicas] > 0)
            n_bytes += w->tasks[i].content.body.n;
    if (n_bytes > w->window_bytes)
        world_fail(w, INVARIANT_BOUNDED, "the mover has %zu bytes under way", n_bytes);
}

/*
 * intact: all workers have the package, so each job reaches them with its producer's exchange and routing key.
 *
 * - A copy that saves a job from a quorum queue's delivery limit has another exchange.
 *
 * lifetime: a job keeps its deadline, apart from the 1 % by which a TTL may stand in for the rest of it, and the second in which
 * it is first forwarded.
 */
void check_unchanged(struct world *w, const struct checkout *d, const struct props *props)
{
    const struct task *t = d->entry.task;
    const struct content *c = d->entry.content;
    struct header h;
    if (!w->site->moves.is_story || props_header(props, text_of(COPY_PREFIX), &h))
        return;
    bool is_restored = d->entry.queue == w->work || is_back_exchange(c->exchange);
    struct text exchange =
        is_restored ? props_header_text(props, text_of(X_HARBINGER_EXCHANGE)) : c->exchange;
    if (!text_equal(exchange, t->content.exchange) ||
        !text_equal(c->routing_key, t->content.routing_key))
        world_fail(w, INVARIANT_INTACT, "job %d has lost its address", NUMBER(w, tasks, t));
    mono_t ttl = rules_longest_ttl(w, t->due_at);
    if (d->entry.expires_at > mono_add(mono_add(t->due_at + MONO_S, ttl), ttl / 99))
        world_fail(w, INVARIANT_LIFETIME, "the TTL of job %d has started again",
                   NUMBER(w, tasks, t));
}

/* run: no rule of these stories ends a job on the plain queue. */
void check_all_run(struct world *w)
{
    for (const struct task *t = w->tasks; w->site->moves.is_story && t < w->tasks + w->n_tasks; t++)
        if (t->n_done == 0)
            world_fail(w, INVARIANT_RUN, "job %d does not run", NUMBER(w, tasks, t));
}
