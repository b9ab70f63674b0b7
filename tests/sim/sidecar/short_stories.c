/*
 * The stories with a short worker. In most of them, short jobs trickle in while bursts of long ones occupy every ordinary worker.
 *
 * They avoid one limit of the product: jobs stay in the short queue while neither a daemon nor a short worker runs.
 */
#include "sim/sidecar/short.h"
#include "sim/sidecar/short_gain.h"

#include <limits.h>

#define TEACHES_FROM (START + 8 * MONO_S)
#define LASTS        (60 * MONO_S)

enum { LONG_FACTOR = 60, FIRST_SHORT = MAX_WORKERS - 2, FIRST_SUCCESSOR = 4, FLOOD_JOBS = 400 };

struct team {
    unsigned n_others, n_short;
};

static bool is_control;

const struct world *short_play_control(const struct world *w)
{
    static struct world control;
    struct world *running = the_world;
    is_control = true;
    world_play(&control, w->seed, w->plant, NULL, false);
    is_control = false;
    the_world = running;
    return &control;
}

/* ---- the parts of a story ---- */

static void add_job(struct world *w, mono_t at, bool is_long)
{
    w->tasks[w->n_tasks++] = (struct task){.due_at = at / MONO_US * MONO_US, .is_long = is_long};
    w->calm_at = mono_max(w->calm_at, at);
}

static void add_short_worker(struct world *w, mono_t at, unsigned number)
{
    fleet_plan_arrival(w, at, number, is_control ? ROLE_BOTH : ROLE_SHORT, MONO_MS);
}

static void add_others(struct world *w, struct team t, mono_t at, enum role role)
{
    for (unsigned i = 0; i < t.n_others; i++)
        fleet_plan_arrival(w, at + world_ms(w, 0, 300), i, role, world_ms(w, 1, 20));
}

/* The daemons learn both kinds from jobs that do not wait. */
static struct team begin_with(struct world *w, struct team t)
{
    struct site *site = w->site;
    site->has_reports = site->has_statuses = true;
    site->is_shadow = site->are_unheard = false;
    site->prefetch = world_chance(w, 70) ? 1 : 2;
    site->long_factor = LONG_FACTOR;
    w->usual_job = world_ms(w, 30, 80);
    add_others(w, t, START, ROLE_BOTH);
    for (unsigned i = 0; i < t.n_short; i++)
        add_short_worker(w, START + world_ms(w, 0, 5000), FIRST_SHORT + i);
    mono_t at = TEACHES_FROM;
    for (unsigned i = 0; i < 75; i++, at += LONG_FACTOR * w->usual_job / 4)
        add_job(w, at, i % 5 == 0);
    site->shorts->from = at + 10 * MONO_S;
    return t;
}

static void add_work(struct world *w, struct team t)
{
    mono_t from = w->site->shorts->from, burst_every = 6 * w->usual_job * LONG_FACTOR;
    for (mono_t at = from; at < from + LASTS; at += world_ms(w, 0, 800))
        add_job(w, at, false);
    for (mono_t at = from; at < from + LASTS; at += burst_every)
        for (unsigned i = 0; i < 3 * (t.n_others + t.n_short); i++)
            add_job(w, at + i * MONO_MS, true);
}

static struct team begin(struct world *w)
{
    struct team t = {.n_others = 1 + world_below(w, 3)};
    t.n_short = 1 + world_chance(w, 20);
    add_work(w, begin_with(w, t));
    return t;
}

static mono_t some_time(struct world *w)
{
    return w->site->shorts->from + world_ms(w, 1000, 20000);
}

static void add_flood(struct world *w, mono_t at, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        add_job(w, at + i * MONO_MS, false);
}

/* Returns a time at which the short queue has jobs. */
static mono_t fill_short_queue(struct world *w)
{
    mono_t at = some_time(w);
    add_flood(w, at, 100);
    return at + world_ms(w, 0, 600);
}

static void stop_daemons(struct world *w, mono_t at, mono_t lasts)
{
    enum mishap kind = world_chance(w, 50) ? MISHAP_CRASH : MISHAP_STOP;
    FOR_EACH_REPLICA (r, w)
        incident_plan(w, (struct incident){kind, r, at, lasts});
}

/* The run lasts until the daemons must have told of it. */
static void hinder(struct world *w, mono_t from)
{
    w->site->shorts->hindered_from = from;
    w->site->shorts->must_tell = w->site->shorts->may_tell = true;
    w->calm_at = mono_max(w->calm_at, from + 25 * MONO_S);
}

/* ---- the stories ---- */

static void trickle(struct world *w)
{
    begin(w);
    w->site->shorts->wait_ratio = 0.2;
}

/* The short workers alone would need several times as long as all workers. */
static void flood(struct world *w)
{
    struct team t = begin_with(w, (struct team){.n_others = 3, .n_short = 1});
    mono_t at = w->site->shorts->from;
    for (unsigned i = 0; i < 2 * (t.n_others + t.n_short); i++)
        add_job(w, at, true);
    add_flood(w, at + 100 * MONO_MS, FLOOD_JOBS);
    w->site->shorts->wait_ratio = 1;
}

static void worker_goes(struct world *w)
{
    struct team t = begin(w);
    mono_t at = fill_short_queue(w);
    for (unsigned i = 0; i < t.n_short; i++)
        fleet_plan_departure(w, at, FIRST_SHORT + i, world_chance(w, 50));
    if (world_chance(w, 50))
        add_short_worker(w, at + world_ms(w, 0, 20000), FIRST_SUCCESSOR);
    if (world_chance(w, 40))
        stop_daemons(w, at + world_ms(w, 0, 7000), world_ms(w, 1, 10000));
}

static void only_short_workers(struct world *w)
{
    if (world_chance(w, 40)) {
        add_work(w, begin_with(w, (struct team){.n_short = 1 + world_below(w, 2)}));
        hinder(w, START);
        return;
    }
    struct team t = begin(w);
    mono_t at = some_time(w);
    for (unsigned i = 0; i < t.n_others; i++)
        fleet_plan_departure(w, at, i, world_chance(w, 50));
    if (world_chance(w, 50))
        add_others(w, t, at + world_ms(w, 5000, 30000), ROLE_BOTH);
    w->site->shorts->may_tell = true;
}

static void daemons_go(struct world *w)
{
    begin(w);
    mono_t at = fill_short_queue(w);
    stop_daemons(w, at, world_chance(w, 30) ? MONO_NEVER : world_ms(w, 1, 30000));
}

/* The daemons return while the short worker runs a long job from the intake, whose consumer a quorum queue then still counts. */
static void daemons_return(struct world *w)
{
    begin_with(w, (struct team){.n_others = 2, .n_short = 1});
    mono_t at = w->site->shorts->from, back_at = at + 12 * MONO_S;
    struct incident stop = {MISHAP_LINKS, .from = at, .lasts = back_at - at};
    FOR_EACH_REPLICA (r, w) {
        stop.replica = r;
        incident_plan(w, stop);
    }
    for (unsigned i = 0; i < 3; i++) {
        add_job(w, back_at - MONO_S, true);
        w->tasks[w->n_tasks - 1].takes = 30 * MONO_S;
    }
    for (mono_t t = back_at + 5 * MONO_S; t < back_at + 40 * MONO_S; t += MONO_S)
        add_job(w, t, false);
    w->site->shorts->may_tell = true;
}

static void faults(struct world *w)
{
    begin(w);
    mono_t at = fill_short_queue(w) - world_ms(w, 0, 600);
    for (uint32_t n = 1 + world_below(w, 3); n > 0; n--, at += world_ms(w, 0, 8000)) {
        struct incident f = {.kind = world_below(w, MISHAP_NACKS + 1), .from = at};
        f.replica = &w->replicas[world_below(w, w->n_replicas)];
        f.lasts = f.kind >= MISHAP_LINKS ? world_ms(w, 1, 10000) : 0;
        w->n_faults++;
        incident_plan(w, f);
    }
    w->site->shorts->may_tell = true;
}

static void begin_to_refuse(struct world *w, const struct action *e)
{
    *(e->a ? &w->short_queue->nacks_until : &w->short_queue->unbound_until) = w->now + 5 * MONO_S;
}

/* That is no fault of the forwarding, so `ordered` holds throughout. */
static void queue_refuses(struct world *w)
{
    begin(w);
    mono_t at = fill_short_queue(w) - 600 * MONO_MS;
    world_at(w, at, (struct action){.run = begin_to_refuse, .a = world_chance(w, 50)});
    w->site->shorts->may_tell = true;
}

static void mode_changes(struct world *w)
{
    struct site *site = w->site;
    begin(w);
    site->is_shadow = world_chance(w, 60);
    if (site->is_shadow && world_chance(w, 30)) {
        site->shorts->hindered_from = START;
        return;
    }
    if (site->is_shadow) {
        site->orders_from = site->shorts->from - world_ms(w, 0, 10000);
        daemons_plan_reload(w, site->orders_from);
    }
    site->shadows_from = site->shorts->hindered_from = fill_short_queue(w);
    daemons_plan_reload(w, site->shadows_from);
}

static void jobs_expire(struct world *w)
{
    struct short_site *s = w->site->shorts;
    struct rulebook *b = &w->site->rules;
    begin(w);
    bool is_ample = world_chance(w, 40);
    mono_t life = is_ample ? 900 * MONO_S : world_ms(w, 2000, 50000);
    uint32_t how = world_below(w, 3);
    *(how == 0 ? &s->life : how == 1 ? &b->arguments.ttl : &b->policies[0].rules.ttl) = life;
    if (!is_ample)
        hinder(w, how == 0 ? s->from + 2 * MONO_S : START);
    else if (world_chance(w, 50))
        fleet_plan_departure(w, fill_short_queue(w), FIRST_SHORT, true);
}

static void sick_worker(struct world *w)
{
    begin(w);
    mono_t at = fill_short_queue(w);
    fleet_plan_hang(w, at, FIRST_SHORT, world_ms(w, 20000, 70000), world_chance(w, 50));
    w->site->shorts->may_tell = true;
}

static void wrong_estimates(struct world *w)
{
    begin(w);
    (void)fill_short_queue(w);
    uint32_t percent = world_chance(w, 70) ? 2 : 20;
    for (struct task *t = w->tasks; t < w->tasks + w->n_tasks; t++)
        if (!t->is_long && t->due_at >= w->site->shorts->from && world_chance(w, percent))
            t->takes = world_ms(w, 2000, percent == 2 ? 25000 : 5000);
    w->site->shorts->may_tell = true;
}

static void policy_comes(struct world *w)
{
    begin(w);
    w->site->shorts->differs_from = fill_short_queue(w);
    hinder(w, w->site->shorts->differs_from + LEARNS_WITHIN);
}

/* The workers also reject and requeue jobs. */
static void rules_change(struct world *w)
{
    begin(w);
    mono_t at = fill_short_queue(w);
    rules_draw_changes(w, at - 5 * MONO_S, at + 20 * MONO_S);
    w->site->shorts->may_tell = true;
}

/* The intake does not fill up, because the two runs would then lose different jobs. */
static void limit_comes(struct world *w)
{
    begin(w);
    rules_draw_late_limit(w, fill_short_queue(w));
    w->site->rules.late_limit.max_length = MAX_JOBS;
    w->site->shorts->hindered_from = w->site->rules.late_limit.at + LEARNS_WITHIN;
    w->site->shorts->may_tell = true;
}

static void rollback(struct world *w)
{
    struct team t = begin(w);
    mono_t at = fill_short_queue(w);
    for (unsigned i = 0; i < t.n_others + t.n_short; i++) {
        unsigned number = i < t.n_others ? i : FIRST_SHORT + i - t.n_others;
        fleet_plan_departure(w, at, number, true);
        fleet_plan_arrival(w, at + world_ms(w, 0, 1000), FIRST_SUCCESSOR + i, ROLE_INTAKE, 0);
    }
    if (world_chance(w, 40)) {
        at += world_ms(w, 4000, 20000);
        FOR_EACH_REPLICA (r, w)
            incident_plan(w, (struct incident){MISHAP_STOP, r, at, MONO_NEVER});
    }
}

/* Ordering is turned on in a backlog, so the marker opens as the pass begins. */
static void pass(struct world *w)
{
    sort_backlog(w);
    add_short_worker(w, START, FIRST_SHORT);
    w->site->shorts->from = w->site->orders_from;
}

static const struct {
    const char *name;
    void (*make)(struct world *w);
} stories[] = {
    {"a trickle", trickle},
    {"a flood", flood},
    {"a short worker that goes", worker_goes},
    {"only short workers", only_short_workers},
    {"daemons that go", daemons_go},
    {"daemons that return", daemons_return},
    {"faults", faults},
    {"a short queue that refuses jobs", queue_refuses},
    {"changes of the mode", mode_changes},
    {"jobs that can expire", jobs_expire},
    {"a sick short worker", sick_worker},
    {"wrong estimates", wrong_estimates},
    {"a policy for the short queue", policy_comes},
    {"changing rules", rules_change},
    {"a late length limit", limit_comes},
    {"a rollback", rollback},
    {"a pass", pass},
};

/* ---- the draw ---- */

void short_follow_rules(struct world *w)
{
    struct rabbit *q = w->short_queue;
    if (q == NULL)
        return;
    q->is_quorum = w->work->is_quorum;
    q->max_priority = w->work->max_priority;
    q->delivery_limit = w->work->delivery_limit;
    q->max_length = w->work->max_length;
    q->overflow = w->work->overflow;
    q->ttl = w->work->ttl;
    q->on_rejected = w->work->on_rejected;
    q->on_dead = w->work->on_dead;
}

void short_make_story(struct world *w)
{
    struct short_site *s = w->site->shorts = world_alloc(w, sizeof *s);
    w->short_queue = &s->queue;
    w->marker = &s->marker;
    TRACE(w, "STORY with %s", stories[w->seed % ARRAY_SIZE(stories)].name);
    stories[w->seed % ARRAY_SIZE(stories)].make(w);
    short_gain_begin(w);
    w->site->most_passes = UINT_MAX;
    w->site->may_lag = MONO_NEVER; /* the long jobs pay for the slot */
}

void short_complete_jobs(struct world *w)
{
    const struct short_site *s = w->site->shorts;
    for (unsigned i = 0; s != NULL && s->life > 0 && i < w->n_tasks; i += 3)
        if (w->tasks[i].due_at >= s->from)
            content_set_expiration(w, &w->tasks[i], s->life);
}
