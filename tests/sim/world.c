#include "sim/world.h"

#include "sim/rabbit.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct world *the_world;

void world_trace(const struct world *w, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    printf("# %s%8.4f ", is_plain(w) ? "plain " : "", (double)w->now / (double)MONO_S);
    vprintf(format, arguments);
    putchar('\n');
    va_end(arguments);
}

void world_fail(struct world *w, enum invariant broken, const char *format, ...)
{
    struct breach *b = &w->breaches[broken];
    if (w->broken != INVARIANT_NONE || w->rabbit.is_deleted || b->at != 0)
        return;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(b->complaint, sizeof b->complaint, format, arguments);
    va_end(arguments);
    b->at = w->now;
    if (is_tolerance(broken))
        return;
    w->broken = broken;
    w->is_over = true;
}

/* The run ends when half is used, so that the action under way finds enough. */
void *world_alloc(struct world *w, size_t n)
{
    void *p = w->arena + w->n_used;
    w->n_used += (n + sizeof(max_align_t) - 1) / sizeof(max_align_t) * sizeof(max_align_t);
    if (w->n_used > ARENA_BYTES)
        abort();
    if (w->n_used > ARENA_BYTES / 2)
        world_fail(w, INVARIANT_RECOVERS, "jobs or subscriptions come and go without end");
    return memset(p, 0, n);
}

/* ---- chance ---- */

/* C leaves the order of arguments and initializers open, so an expression must not draw twice. */
uint32_t world_below(struct world *w, uint32_t n)
{
    return (uint32_t)((rng_next(&w->rng) >> 32) * n >> 32);
}

bool world_chance(struct world *w, uint32_t percent)
{
    return world_below(w, 100) < percent;
}

void world_skip_draw(struct world *w)
{
    (void)world_below(w, 1);
}

mono_t world_ms(struct world *w, uint32_t least, uint32_t most)
{
    return least * MONO_MS + world_below(w, (most - least) * 1000 + 1) * MONO_US;
}

/* ---- the agenda, a binary heap ---- */

static bool is_before(const struct appointment *a, const struct appointment *b)
{
    return a->at != b->at ? a->at < b->at : a->serial < b->serial;
}

static void put(struct world *w, unsigned i, struct appointment a)
{
    w->agenda[i] = a;
    w->places[a.slot] = i;
}

/* Fills the gap at `i`. */
static void sift(struct world *w, unsigned i, struct appointment a)
{
    for (; i > 0 && is_before(&a, &w->agenda[(i - 1) / 2]); i = (i - 1) / 2)
        put(w, i, w->agenda[(i - 1) / 2]);
    for (unsigned child; (child = 2 * i + 1) < w->n_pending; i = child) {
        child += child + 1 < w->n_pending && is_before(&w->agenda[child + 1], &w->agenda[child]);
        if (!is_before(&w->agenda[child], &a))
            break;
        put(w, i, w->agenda[child]);
    }
    put(w, i, a);
}

uint32_t world_at(struct world *w, mono_t at, struct action e)
{
    if (w->n_pending == MAX_PENDING)
        abort();
    if (w->n_pending > MAX_PENDING / 2)
        world_fail(w, INVARIANT_RECOVERS, "too many actions are pending");
    uint32_t slot = w->n_free > 0 ? w->free_slots[--w->n_free] : w->n_slots++;
    e.epoch_was = e.epoch != NULL ? *e.epoch : 0;
    w->slots[slot] = e;
    sift(w, w->n_pending++, (struct appointment){mono_max(at, w->now), w->serial++, slot});
    return slot;
}

void world_cancel(struct world *w, uint32_t slot)
{
    w->free_slots[w->n_free++] = slot;
    if (w->places[slot] != --w->n_pending)
        sift(w, w->places[slot], w->agenda[w->n_pending]);
}

static mono_t held_up_until(const struct world *w, const struct action *e)
{
    const struct replica *r = e->over != NULL ? e->over->replica : NULL;
    mono_t until =
        mono_max(e->host != NULL ? e->host->frozen_until : 0, r != NULL ? r->cut_until : 0);
    if (e->session == NULL)
        return until;
    until = mono_max(until, e->session->busy_until);
    if (e->queue != NULL && e->queue == w->work)
        until = mono_max(until, w->work->silent_until);
    if (e->need >= NEEDS_LEADER)
        until = mono_max(until, w->rabbit.silent_until);
    if (e->need == NEEDS_QUEUE && r != NULL)
        until = mono_max(until, r->parted_until);
    if (e->session->connection->is_blocked)
        until = mono_max(until, w->rabbit.alarm_until);
    return e->session->busy_until = until;
}

static void run_next(struct world *w)
{
    struct appointment a = w->agenda[0];
    struct action e = w->slots[a.slot];
    bool is_dropped = e.epoch != NULL && *e.epoch != e.epoch_was;
    mono_t until = is_dropped ? 0 : held_up_until(w, &e);
    if (until > a.at) {
        a.at = until;
        sift(w, 0, a);
        return;
    }
    world_cancel(w, a.slot);
    if (is_dropped)
        return;
    if (a.at > w->now)
        check_time(w, a.at);
    w->now = a.at;
    e.run(w, &e);
}

/* ---- a run ---- */

static void look_around(struct world *w, const struct action *e)
{
    rabbit_tick(w);
    check_now_and_then(w);
    world_at(w, w->now + CHECK_EVERY, *e);
}

#define FIRST_HARSH_SEED UINT64_C(1000000000000)

void world_play(struct world *w, uint64_t seed, const struct plant *plant,
                const struct world *rival, bool traces)
{
    static const struct plant none = {.name = "none"};
    memset(w, 0, offsetof(struct world, agenda));
    uint64_t range = seed / FIRST_HARSH_SEED;
    w->harsh_limit = range == 1 ? LOW_LIMIT : range == 2 ? SAFE_LIMIT : 0;
    w->rng.state = w->harsh_limit > 0 ? seed % FIRST_HARSH_SEED : seed;
    w->rng.state = rng_next(&w->rng);
    w->plant = plant != NULL ? plant : &none;
    w->seed = seed;
    w->rival = rival;
    w->traces = traces;
    w->now = w->ledger.at = START;
    the_world = w;
    scenario_make(w, seed);
    world_at(w, START, (struct action){.run = look_around});
    while (!w->is_over) {
        if (++w->n_events > MAX_EVENTS)
            world_fail(w, INVARIANT_RECOVERS, "the run has no end");
        else
            run_next(w);
    }
    w->traces = false;
    FOR_EACH_REPLICA (r, w) {
        r->consume.connection.is_open = r->publish.connection.is_open = false;
        steering_close(r);
    }
    w->traces = traces;
}

static void compare(struct world *w, const struct world *plain)
{
    for (enum invariant i = 0; i < N_INVARIANTS; i++)
        if (plain->breaches[i].at != 0)
            world_fail(w, i, "on the plain queue, %s", plain->breaches[i].complaint);
    if (plain->broken == INVARIANT_NONE && !plain->rabbit.is_deleted)
        check_against_plain(w, plain);
}

/* The jobs of a deleted queue are gone in either run, so nothing is left to compare. */
bool world_run(struct world *w, struct world *plain, uint64_t seed, const struct plant *plant,
               bool traces)
{
    world_play(w, seed, plant, NULL, traces);
    if (w->broken == INVARIANT_NONE && !w->rabbit.is_deleted) {
        world_play(plain, seed, NULL, w, traces);
        compare(w, plain);
    }
    for (enum invariant i = 0; i < N_INVARIANTS; i++)
        if (w->breaches[i].at != 0)
            return false;
    return true;
}

/* ---- connections ---- */

void connection_open(struct world *w, struct connection *c)
{
    connection_break(w, c);
    c->is_open = true;
    list_init(&c->sessions);
    /* The connections of a replica share their way, which is the same in both runs. */
    c->latency = c->replica != NULL ? c->replica->latency : MONO_MS;
    c->latency += world_below(w, 100) * MONO_US;
}

void connection_break(struct world *w, struct connection *c)
{
    if (!c->is_open)
        return;
    c->is_open = c->is_blocked = false;
    c->epoch++;
    rabbit_drop(w, c);
}

struct session *session_new(struct world *w, struct connection *c)
{
    struct session *s = world_alloc(w, sizeof *s);
    s->connection = c;
    s->is_open = c->is_open;
    list_init(&s->checkouts);
    if (c->is_open)
        list_push_back(&c->sessions, &s->node);
    return s;
}

void session_up(struct world *w, struct session *s, struct action e)
{
    e.session = s;
    e.over = s->connection;
    e.epoch = &s->connection->epoch;
    if (s->is_open && s->connection->is_open)
        world_at(w, w->now + s->connection->latency, e);
}

void session_down(struct world *w, struct session *s, struct action e)
{
    e.host = s->connection->replica;
    e.over = s->connection;
    e.epoch = &s->connection->epoch;
    world_at(w, w->now + s->connection->latency, e);
}
