#include "sim/world.h"

#include "sim/rabbit.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

void world_trace(const struct world *w, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    printf("# %8.4f ", (double)w->now / (double)MONO_S);
    vprintf(format, arguments);
    putchar('\n');
    va_end(arguments);
}

void world_fail(struct world *w, enum invariant broken, const char *format, ...)
{
    if (w->is_over)
        return;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(w->complaint, sizeof w->complaint, format, arguments);
    va_end(arguments);
    w->broken = broken;
    w->is_over = true;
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

mono_t world_ms(struct world *w, uint32_t least, uint32_t most)
{
    return least * MONO_MS + world_below(w, (most - least) * 1000 + 1) * MONO_US;
}

/* ---- the agenda, a binary heap ---- */

static bool is_before(const struct appointment *a, const struct appointment *b)
{
    return a->at != b->at ? a->at < b->at : a->serial < b->serial;
}

static void push(struct world *w, struct appointment a)
{
    unsigned i = w->n_pending++;
    for (; i > 0 && is_before(&a, &w->agenda[(i - 1) / 2]); i = (i - 1) / 2)
        w->agenda[i] = w->agenda[(i - 1) / 2];
    w->agenda[i] = a;
}

static struct appointment pop(struct world *w)
{
    struct appointment first = w->agenda[0], last = w->agenda[--w->n_pending];
    unsigned i = 0;
    for (unsigned child; (child = 2 * i + 1) < w->n_pending; i = child) {
        child += child + 1 < w->n_pending && is_before(&w->agenda[child + 1], &w->agenda[child]);
        if (!is_before(&w->agenda[child], &last))
            break;
        w->agenda[i] = w->agenda[child];
    }
    w->agenda[i] = last;
    return first;
}

void world_at(struct world *w, mono_t at, struct event e)
{
    if (w->n_pending == MAX_PENDING) {
        world_fail(w, INVARIANT_RECOVERS, "too many events are pending");
        return;
    }
    uint32_t slot = w->n_free > 0 ? w->free_slots[--w->n_free] : w->n_slots++;
    e.epoch_was = e.epoch != NULL ? *e.epoch : 0;
    w->slots[slot] = e;
    push(w, (struct appointment){mono_max(at, w->now), w->serial++, slot});
}

/* A node that is parted from the queue still answers questions. Workers have nodes and links of their own. */
static mono_t held_up_until(const struct event *e)
{
    if (e->over == NULL || e->over->worker != NULL || !e->over->is_open)
        return 0;
    const struct replica *r = e->over->replica;
    bool needs_queue =
        e->run != rabbit_on_ask && e->run != intake_on_answer && e->run != intake_on_checked;
    return mono_max(r->cut_until, needs_queue ? r->parted_until : 0);
}

static void run_next(struct world *w)
{
    struct appointment a = pop(w);
    struct event e = w->slots[a.slot];
    mono_t until = mono_max(e.host != NULL ? e.host->frozen_until : 0, held_up_until(&e));
    if (until > a.at) {
        a.at = until;
        push(w, a);
        return;
    }
    w->free_slots[w->n_free++] = a.slot;
    if (e.epoch != NULL && *e.epoch != e.epoch_was)
        return;
    w->now = a.at;
    e.run(w, &e);
    check_event(w);
}

enum invariant world_run(struct world *w, uint64_t seed, const struct plant *plant, bool traces)
{
    static const struct plant none = {.name = "none"};
    memset(w, 0, offsetof(struct world, agenda));
    w->rng.state = seed;
    w->rng.state = rng_next(&w->rng);
    w->plant = plant != NULL ? plant : &none;
    w->traces = traces;
    w->now = START;
    scenario_make(w);
    while (!w->is_over) {
        if (w->n_pending == 0 || ++w->n_events > MAX_EVENTS)
            world_fail(w, INVARIANT_RECOVERS, "the run has no end");
        else
            run_next(w);
    }
    return w->broken;
}

/* ---- connections ---- */

struct subscription *world_subscription(struct world *w, struct connection *c, uint32_t prefetch)
{
    if (w->n_subscriptions == MAX_SUBSCRIPTIONS) {
        world_fail(w, INVARIANT_RECOVERS, "subscriptions come and go without end");
        w->n_subscriptions--;
    }
    struct subscription *s = &w->subscriptions[w->n_subscriptions++];
    *s = (struct subscription){.connection = c, .prefetch = prefetch};
    return s;
}

void connection_open(struct world *w, struct connection *c)
{
    connection_break(w, c);
    c->is_open = true;
    c->n_known = 0;
    c->latency = world_chance(w, 80) ? world_ms(w, 0, 2) : world_ms(w, 2, 20);
    c->latency += 50 * MONO_US;
}

void connection_break(struct world *w, struct connection *c)
{
    if (!c->is_open)
        return;
    c->is_open = false;
    c->epoch++;
    rabbit_drop(w, c);
}

void connection_up(struct world *w, struct connection *c, handler *run, void *object)
{
    if (c->is_open)
        world_at(w, w->now + c->latency,
                 (struct event){.run = run, .object = object, .over = c, .epoch = &c->epoch});
}

void connection_down(struct world *w, struct connection *c, struct event e)
{
    e.host = c->replica;
    e.epoch = &c->epoch;
    e.over = c;
    world_at(w, w->now + c->latency, e);
}

void connection_know(struct world *w, struct subscription *s)
{
    struct connection *c = s->connection;
    if (c->n_known == MAX_LIVE)
        world_fail(w, INVARIANT_RECOVERS, "a client has too many subscriptions");
    else
        c->known[c->n_known++] = s;
}

void connection_tidy(struct subscription *s)
{
    struct connection *c = s->connection;
    if (!s->has_ended || s->n_unsettled > 0)
        return;
    unsigned n = 0;
    for (unsigned i = 0; i < c->n_known; i++)
        if (c->known[i] != s)
            c->known[n++] = c->known[i];
    c->n_known = n;
}
