/*
 * Each seed plays one pair of traits of different factors, and the seeds take the pairs in turn. The daemon first learns the kinds from
 * a trickle. Then comes a load that lasts for about two minutes, and the traits strike during its first half.
 */
#include "sim/sidecar/figures/figures.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SETTLED (START + 8 * MONO_S)
/* The figures may lag behind a change for so long. A frozen RabbitMQ looks like a slow one at first. */
#define NOTICED_WITHIN        (5 * MONO_S)
#define FREEZE_NOTICED_WITHIN (15 * MONO_S)

enum { TAUGHT_JOBS = 60, LOAD_JOBS = STORY_JOBS - TAUGHT_JOBS, LONG_FACTOR = 10 };
enum { RARE_EVERY = 57, CUSTOMERS = 8, SLOW_CUSTOMERS = 2 };

const struct plant figures_always_order = {.name = "always-order"};

static struct book *book_of(const struct world *w)
{
    return w->site->book;
}

static void add_change(struct world *w, struct change c)
{
    struct book *b = book_of(w);
    if (b->n_changes == MOST_CHANGES)
        abort();
    c.noticed_within = c.noticed_within != 0 ? c.noticed_within : NOTICED_WITHIN;
    b->changes[b->n_changes++] = c;
    w->calm_at = mono_max(w->calm_at, c.until);
}

/* Draws a change that lasts between so many seconds. */
static struct change draw_change(struct world *w, uint32_t least, uint32_t most)
{
    struct change c = {.from = book_of(w)->from + world_ms(w, 10000, 50000)};
    c.until = c.from + world_ms(w, 1000 * least, 1000 * most);
    return c;
}

/* ---- kinds ---- */

static void draw_usual_kinds(struct world *w)
{
    for (struct task *t = w->tasks; t < w->tasks + STORY_JOBS; t++)
        t->is_long = world_chance(w, 25);
}

/* A few short jobs pass a flood of long ones, or a few long ones are passed by short ones. */
static void rare_kind(struct world *w)
{
    bool is_long = world_chance(w, 50), is_alone = world_chance(w, 50);
    for (unsigned i = 0; i < STORY_JOBS; i++) {
        struct task *t = &w->tasks[i];
        t->is_renamed = i % RARE_EVERY == 20 || i == 10 || i == 30;
        t->is_long = t->is_renamed ? is_long : is_alone ? !is_long : t->is_long;
    }
}

static void split_kind(struct world *w)
{
    for (struct task *t = w->tasks; t < w->tasks + STORY_JOBS; t++) {
        t->customer = world_chance(w, 80) ? (char)('a' + world_below(w, CUSTOMERS)) : 0;
        t->is_long = t->customer != 0 && t->customer < 'a' + SLOW_CUSTOMERS;
    }
}

static void failing_kind(struct world *w)
{
    struct book *b = book_of(w);
    b->retries = world_chance(w, 50);
    b->rejects = !b->retries;
    for (struct task *t = w->tasks; t < w->tasks + STORY_JOBS; t++)
        if (b->retries && t->is_long && world_chance(w, 40))
            t->n_fails = 1 + world_below(w, MOST_ATTEMPTS - 1);
}

static void expiring_kind(struct world *w)
{
    book_of(w)->life = (10 + world_below(w, 50)) * MONO_S;
}

/* ---- the workers' queues ---- */

static void other_queue(struct world *w)
{
    book_of(w)->other_job = world_ms(w, 100, 400) * w->n_workers;
}

/* ---- producers ---- */

/* Gives the jobs their durations, so that the workers need 250 to 450 ms for each, and the trickle its times. */
static void teach(struct world *w)
{
    struct book *b = book_of(w);
    unsigned n_long = 0;
    for (struct task *t = w->tasks; t < w->tasks + STORY_JOBS; t++)
        n_long += t->is_long;
    w->usual_job = world_ms(w, 250, 450) * w->n_workers;
    mono_t unit_us =
        w->usual_job / MONO_US * STORY_JOBS / (STORY_JOBS + (LONG_FACTOR - 1) * n_long);
    for (struct task *t = w->tasks; t < w->tasks + STORY_JOBS; t++)
        t->takes =
            unit_us * (t->is_long ? LONG_FACTOR : 1) * (80 + world_below(w, 41)) / 100 * MONO_US;
    b->from = SETTLED;
    for (; w->n_tasks < TAUGHT_JOBS; w->n_tasks++) {
        w->tasks[w->n_tasks].due_at = b->from;
        b->from += w->tasks[w->n_tasks].takes + b->other_job + 10 * MONO_MS;
    }
    b->from += 10 * MONO_S;
    b->first_job = w->n_tasks;
}

static mono_t time_for_jobs(const struct world *w, unsigned n)
{
    return (w->usual_job + book_of(w)->other_job) / MONO_US * n / w->n_workers * MONO_US;
}

/* The jobs come at random, and are 90 to 250 % of what the workers can do. */
static void steady_producer(struct world *w)
{
    mono_t at = book_of(w)->from;
    mono_t every_us = time_for_jobs(w, 100) / MONO_US / (90 + world_below(w, 161));
    while (w->n_tasks < STORY_JOBS) {
        at += (1 + every_us * world_below(w, 201) / 100) * MONO_US;
        add_jobs(w, 1, at, at);
    }
}

static void bursty_producer(struct world *w)
{
    mono_t at = book_of(w)->from;
    unsigned n_bursts = 1 + world_below(w, 3), n = LOAD_JOBS / n_bursts;
    for (unsigned i = 0; i < n_bursts; i++) {
        add_jobs(w, n, at, at + n * MONO_MS);
        add_change(w, (struct change){at, at + n * MONO_MS, .is_burst = true});
        at += time_for_jobs(w, n * (30 + world_below(w, 90)) / 100);
    }
}

/* These times only keep the jobs in their order. */
static void waiting_producers(struct world *w)
{
    struct book *b = book_of(w);
    b->n_callers = 12 + world_below(w, 40);
    add_jobs(w, LOAD_JOBS, b->from, b->from + LOAD_JOBS * MONO_MS);
    add_change(w, (struct change){b->from, b->from + b->n_callers * MONO_MS, .is_burst = true});
}

/* ---- workers ---- */

static void add_worker(struct world *w, mono_t at, unsigned number)
{
    fleet_plan_arrival(w, at, number, ROLE_BOTH, world_ms(w, 1, 20));
}

static void remove_worker(struct world *w, mono_t at, unsigned number)
{
    fleet_plan_departure(w, at, number, book_of(w)->kills_workers);
}

static void workers_away(struct world *w)
{
    struct change c = draw_change(w, 20, 70);
    for (unsigned i = 0; i < w->n_workers; i++) {
        remove_worker(w, c.from, i);
        add_worker(w, c.until, i);
    }
    add_change(w, c);
}

static void fewer_workers(struct world *w)
{
    struct change c = draw_change(w, 0, 0);
    for (unsigned i = (w->n_workers + 1) / 2; i < w->n_workers; i++)
        remove_worker(w, c.from, i);
    add_change(w, c);
}

/* Each new worker comes a few seconds after an old one has left. */
static void replaced_workers(struct world *w)
{
    struct change c = draw_change(w, 0, 0);
    for (unsigned i = 0; i < w->n_workers; i++) {
        remove_worker(w, c.until, i);
        c.until += world_ms(w, 500, 5000);
        add_worker(w, c.until, MAX_WORKERS / 2 + i);
    }
    add_change(w, c);
}

/* ---- the daemon ---- */

static void take_down(struct world *w, struct change c)
{
    enum mishap kind = world_chance(w, 50) ? MISHAP_STOP : MISHAP_CRASH;
    if (world_chance(w, 70))
        actors_plan_snapshot(w, c.from);
    incident_plan(w, (struct incident){kind, w->replicas, c.from, c.until - c.from});
    w->n_faults += 2; /* an outage of RabbitMQ may hold the stop up */
    add_change(w, c);
}

static void restart(struct world *w)
{
    take_down(w, draw_change(w, 1, 3));
}

/* The load begins while the daemon is down. */
static void absent_daemon(struct world *w)
{
    struct change c = draw_change(w, 0, 0);
    c.from = book_of(w)->from - 2 * MONO_S;
    take_down(w, c);
}

/* ---- RabbitMQ ---- */

static void frozen_rabbitmq(struct world *w)
{
    struct book *b = book_of(w);
    b->outage = draw_change(w, 20, 50);
    b->outage.noticed_within = FREEZE_NOTICED_WITHIN;
    add_change(w, b->outage);
    actors_plan_outage(w, false);
}

static void killed_rabbitmq(struct world *w)
{
    struct book *b = book_of(w);
    b->outage = draw_change(w, 20, 50);
    add_change(w, b->outage);
    actors_plan_outage(w, true);
}

/* ---- the mode ---- */

static void shadow(struct world *w)
{
    w->site->is_shadow = w->plant != &figures_always_order;
}

static void switch_mode(struct world *w, const struct action *e)
{
    w->site->is_shadow = !w->site->is_shadow && w->plant != &figures_always_order;
    book_of(w)->compares_from = w->now;
}

static void change_mode(struct world *w)
{
    struct change c = draw_change(w, 0, 0);
    world_at(w, c.from, (struct action){.run = switch_mode});
    daemons_plan_reload(w, c.from);
    add_change(w, c);
}

static void ordering_on(struct world *w)
{
    shadow(w);
    change_mode(w);
}

static void ordering_on_unsorted(struct world *w)
{
    w->site->moves.has_limit_in_bytes = true;
    ordering_on(w);
}

/* ---- the draw ---- */

/* The traits are applied in this order. */
enum factor { KINDS, QUEUES, PRODUCER, WORKERS, DAEMON, BROKER, MODE, N_FACTORS };

struct trait {
    enum factor factor;
    const char *name;
    void (*apply)(struct world *w);
};

/* A pair without a producer gets one of the first two. */
static const struct trait traits[] = {
    {PRODUCER, "a steady producer", steady_producer},
    {PRODUCER, "bursts", bursty_producer},
    {PRODUCER, "waiting callers", waiting_producers},
    {KINDS, "a rare kind", rare_kind},
    {KINDS, "a split kind", split_kind},
    {KINDS, "a failing kind", failing_kind},
    {KINDS, "an expiring kind", expiring_kind},
    {QUEUES, "another queue", other_queue},
    {WORKERS, "the workers are away", workers_away},
    {WORKERS, "fewer workers", fewer_workers},
    {WORKERS, "replaced workers", replaced_workers},
    {DAEMON, "a restart", restart},
    {DAEMON, "a late daemon", absent_daemon},
    {BROKER, "RabbitMQ freezes", frozen_rabbitmq},
    {BROKER, "RabbitMQ is killed", killed_rabbitmq},
    {MODE, "shadow mode", shadow},
    {MODE, "ordering is turned on", ordering_on},
    {MODE, "ordering is turned on without a pass", ordering_on_unsorted},
    {MODE, "ordering is turned off", change_mode},
};

static void choose_pair(uint64_t seed, const struct trait *chosen[N_FACTORS])
{
    const struct trait *pairs[ARRAY_SIZE(traits) * ARRAY_SIZE(traits)][2];
    size_t n = 0;
    for (const struct trait *a = traits; a < traits + ARRAY_SIZE(traits); a++)
        for (const struct trait *b = traits; b < a; b++)
            if (a->factor != b->factor) {
                pairs[n][0] = a;
                pairs[n++][1] = b;
            }
    for (size_t i = 0; i < 2; i++)
        chosen[pairs[seed % n][i]->factor] = pairs[seed % n][i];
}

static void apply(struct world *w, const struct trait *t)
{
    char *title = book_of(w)->title;
    size_t n = strlen(title);
    (void)snprintf(title + n, sizeof book_of(w)->title - n, "%s%s", n > 0 ? ", " : "", t->name);
    t->apply(w);
}

void figures_make_story(struct world *w)
{
    struct site *site = w->site;
    struct book *b = site->book = world_alloc(w, sizeof *b);
    const struct trait *chosen[N_FACTORS] = {[PRODUCER] = &traits[world_below(w, 2)]};
    choose_pair(w->seed, chosen);
    site->has_reports = true;
    site->is_shadow = site->are_unheard = false;
    site->prefetch = 1;
    site->most_passes = UINT_MAX;
    w->n_replicas = 1;
    w->n_workers = 2 + world_below(w, 4);
    b->kills_workers = world_chance(w, 30);
    for (unsigned i = 0; i < w->n_workers; i++)
        add_worker(w, START, i);
    draw_usual_kinds(w);
    for (enum factor f = 0; f < N_FACTORS; f++) {
        if (f == PRODUCER)
            teach(w);
        if (chosen[f] != NULL)
            apply(w, chosen[f]);
    }
    TRACE(w, "TRAITS %s: workers=%u from=%d s", b->title, w->n_workers, (int)(b->from / MONO_S));
}

void figures_complete_story(struct world *w)
{
    struct book *b = book_of(w);
    w->site->n_queues = 1;
    w->site->lasts_until = 0;
    for (struct task *t = w->tasks; t < w->tasks + w->n_tasks; t++) {
        if (t->is_long && b->life != 0)
            content_set_expiration(w, t, b->life);
        w->site->conducts[t - w->tasks].is_rejected =
            t->is_long && b->rejects && world_chance(w, 40);
    }
    actors_plan(w);
    ledger_plan(w);
}
