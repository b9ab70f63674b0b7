#include "io/proxy/pacing.h"

#include "base/err.h"
#include "base/hash.h"
#include "io/proxy/chan.h"

#include <stdlib.h>
#include <string.h>

#define LEAST_ROUND_TRIP (100 * MONO_US)
#define MOST_ROUND_TRIP  (200 * MONO_MS)

static uint32_t prefetch_of(const struct proxy_consumer *c)
{
    return c->qos.asked > 0 ? c->qos.asked : c->chan->all.asked;
}

/*
 * A narrow window is pointless while the order of jobs does not matter, and for Celery without durations from
 * its events. Beside another queue's deliveries it would be unfair, because those would fill the worker.
 */
static struct window_bounds bounds_of(const struct proxy_consumer *c)
{
    if (c == NULL)
        return (struct window_bounds){.least = UINT32_MAX};
    const struct proxy_context *context = c->chan->session->context;
    struct window_bounds bounds = {.prefetch = prefetch_of(c)};
    bool acks_early = c->pacing->window.acks_early;
    if (!context->reorders || c->chan->theirs > 0 ||
        (acks_early && context->now >= context->runtimes.believed_until))
        bounds.least = bounds.prefetch > 0 ? bounds.prefetch : context->options.unlimited_window;
    return bounds;
}

/* ---- profiles ---- */

static uint64_t profile_id(const struct proxy_consumer *c)
{
    const struct session *s = c->chan->session;
    const uint64_t *seed = s->context->options.seed;
    struct hash_seed by_prefetch = {seed[0], seed[1] + prefetch_of(c)};
    struct hash_seed by_user = {seed[0], hash_bytes(&by_prefetch, s->user, strlen(s->user))};
    return hash_bytes(&by_user, s->product, strlen(s->product));
}

static struct pacing_profile *profile_of(struct proxy_context *context, uint64_t id)
{
    return &context->profiles[id % PACING_PROFILES];
}

static struct pacing *pacing_new(struct chan *ch, const struct proxy_consumer *c)
{
    struct pacing *p = malloc(sizeof *p);
    if (p == NULL)
        return NULL;
    p->profile = c != NULL ? profile_id(c) : 0;
    p->takes_time = false;
    const struct pacing_profile *known = profile_of(ch->session->context, p->profile);
    mono_t trip = mono_max(mono_min(ch->session->round_trip, MOST_ROUND_TRIP), LEAST_ROUND_TRIP);
    window_init(&p->window, known->id == p->profile ? known->slots : 1, trip);
    return p;
}

/* ---- deliveries ---- */

struct pacing *pacing_of(const struct chan *ch, const struct tag *tag)
{
    return tag->consumer != NULL ? tag->consumer->pacing : ch->get_pacing;
}

int pacing_delivered(struct chan *ch, struct tag *tag, const struct proxy_delivery *d)
{
    struct proxy_consumer *c = tag->consumer;
    struct proxy_context *context = ch->session->context;
    struct pacing **p = c != NULL ? &c->pacing : &ch->get_pacing;
    if (c != NULL && !context->options.infer)
        return 0;
    if (*p == NULL && (*p = pacing_new(ch, c)) == NULL)
        return ERR_NOMEM;
    if (ch->session->acks_early && !d->not_celery)
        window_assume_early_acks(&(*p)->window);
    if (tag->due_at > 0)
        return 0;
    tag->flight = malloc(sizeof *tag->flight);
    if (tag->flight == NULL)
        return ERR_NOMEM;
    tag->flight->kind = d->kind;
    tag->flight->estimate = d->estimate > 0 ? d->estimate : DURATION_UNKNOWN;
    window_delivered(&(*p)->window, tag->flight, context->now);
    return 0;
}

void pacing_settled(struct chan *ch, struct tag *tag, enum proxy_outcome outcome, uint32_t batch)
{
    struct proxy_context *context = ch->session->context;
    struct pacing *p = pacing_of(ch, tag);
    if (tag->flight == NULL)
        return;
    if (outcome == PROXY_ACK && batch == 0) {
        tag->ran = window_acked(&p->window, tag->flight, bounds_of(tag->consumer), context->now);
        p->takes_time = p->takes_time || tag->ran >= context->options.early_ack;
        if (tag->consumer != NULL)
            *profile_of(context, p->profile) =
                (struct pacing_profile){p->profile, p->window.worker.slots};
    } else {
        mono_t ran = window_removed(&p->window, tag->flight, context->now);
        tag->ran = batch == 0 ? ran : DURATION_UNKNOWN;
        if (outcome == PROXY_ACK)
            window_acked_batch(&p->window, batch);
    }
    free(tag->flight);
    tag->flight = NULL;
}

/* ---- room ---- */

bool pacing_has_room(const struct proxy_consumer *c)
{
    return c->pacing == NULL || window_has_room(&c->pacing->window, bounds_of(c));
}

void pacing_watch(struct proxy_consumer *c)
{
    bool could_widen = c->pacing != NULL && c->active && c->unsettled != prefetch_of(c);
    if (could_widen && list_empty(&c->watched))
        list_push_back(&c->chan->session->context->watched, &c->watched);
}

void pacing_tick(struct proxy_context *context)
{
    if (context->now < context->tick_at)
        return;
    context->tick_at = context->now + WINDOW_TICK;
    context->reorders =
        context->service.reorders == NULL || context->service.reorders(context->service.ctx);
    for (struct list *node = context->watched.next, *next; node != &context->watched; node = next) {
        struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, watched);
        next = node->next;
        if (!pacing_has_room(c))
            window_tick(&c->pacing->window, bounds_of(c), context->now);
        if (pacing_has_room(c) || c->unsettled == prefetch_of(c)) {
            list_remove(node);
            chan_consumer_wake(c);
        }
    }
}

mono_t pacing_next_tick(const struct proxy_context *context)
{
    return list_empty(&context->watched) ? MONO_NEVER : context->tick_at;
}

/* ---- status ---- */

static const char *acks_of(const struct proxy_consumer *c)
{
    if (c->no_ack)
        return "automatic";
    if (c->pacing == NULL || c->pacing->window.worker.n_settled == 0)
        return "unknown";
    if (c->pacing->window.acks_early)
        return "early";
    return window_hides_durations(&c->pacing->window) ? "batched" : "late";
}

struct proxy_consumer_row pacing_describe(const struct proxy_consumer *c)
{
    struct proxy_consumer_row row = {
        .channel = c->chan->number,
        .prefetch = prefetch_of(c),
        .window = c->no_ack ? QOS_NO_LIMIT : chan_consumer_window(c),
        .in_flight = c->unsettled,
        .acks = acks_of(c),
    };
    if (c->pacing != NULL) {
        row.window = window_size(&c->pacing->window, bounds_of(c));
        row.concurrency = strcmp(row.acks, "late") == 0 ? c->pacing->window.worker.slots : 0;
    } else if (!c->no_ack && chan_window(c->chan) < row.window) {
        row.window = chan_window(c->chan);
    }
    return row;
}
