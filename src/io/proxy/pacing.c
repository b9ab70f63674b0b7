#include "io/proxy/pacing.h"

#include "base/err.h"
#include "base/hash.h"
#include "base/num.h"
#include "io/proxy/capacity.h"
#include "io/proxy/chan.h"

#include <stdlib.h>
#include <string.h>

#define LEAST_ROUND_TRIP (100 * MONO_US)
#define MOST_ROUND_TRIP  (200 * MONO_MS)

static uint32_t prefetch_of(const struct proxy_consumer *c)
{
    return c->qos.asked > 0 ? c->qos.asked : c->chan->all.asked;
}

static bool is_at_prefetch(const struct proxy_consumer *c)
{
    return c->unsettled > 0 && c->unsettled == prefetch_of(c);
}

/* A narrow window is pointless while the order of jobs does not matter, and for Celery without durations from
 * its events. */
static bool gains_from_narrow_window(const struct proxy_consumer *c)
{
    return proxy_queue_reorders(c->queue) &&
           (!pacing_acks_early(c->pacing) || c->queue->context->now < c->queue->evented_until);
}

/* RabbitMQ gives a passed consumer its whole prefetch. Beside such deliveries, a narrow window would be unfair, because
 * those would fill the worker. What a consumer still has from the time when it was passed is in its own window. */
static bool is_beside_rabbitmq(const struct proxy_consumer *c)
{
    return !c->ours || c->chan->theirs > c->n_watched;
}

static uint32_t equal_share_of(const struct proxy_queue *q)
{
    if (q->stats.consumers <= 1)
        return 0;
    uint64_t share = (proxy_queue_waiting(q) + q->stats.in_flight) / q->stats.consumers;
    return share < UINT32_MAX ? (uint32_t)share + (share == 0) : 0;
}

static struct window_bounds bounds_of(const struct proxy_consumer *c)
{
    if (c == NULL)
        return (struct window_bounds){.least = UINT32_MAX};
    const struct proxy_context *context = c->chan->session->context;
    struct window_bounds bounds = {.prefetch = prefetch_of(c)};
    if (is_beside_rabbitmq(c) || !gains_from_narrow_window(c) ||
        sharing_is_crowded(&c->pacing->sharing))
        bounds.least = bounds.prefetch > 0 ? bounds.prefetch : context->options.unlimited_window;
    else if (c->pacing->sharing.window.phase == WINDOW_PROBING)
        bounds.equal_share = equal_share_of(c->queue);
    return bounds;
}

static enum sharing_wish wish_of(const struct proxy_consumer *c)
{
    const struct proxy_service *service = &c->queue->service;
    if (is_beside_rabbitmq(c) ||
        (service->keeps_prefetch != NULL && service->keeps_prefetch(service->ctx)))
        return WISH_WIDE;
    return gains_from_narrow_window(c) ? WISH_NARROW : WISH_ANY;
}

static mono_t round_trip_of(const struct session *s)
{
    return mono_max(mono_min(s->round_trip, MOST_ROUND_TRIP), LEAST_ROUND_TRIP);
}

/* ---- groups ---- */

static struct sharing *group_new(const struct session *s, struct sharing *parent)
{
    struct sharing *group = malloc(sizeof *group);
    if (group == NULL)
        return NULL;
    sharing_init(group, 1, round_trip_of(s));
    if (parent != NULL)
        sharing_join(group, parent);
    return group;
}

void pacing_free_group(struct sharing *group)
{
    if (group != NULL)
        sharing_leave(group);
    free(group);
}

/* Whether a consumer of another queue has had a job on this channel. */
static bool paces_other_queue(const struct chan *ch, const struct proxy_queue *q)
{
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next) {
        const struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, node);
        if (c->pacing != NULL && c->queue != q)
            return true;
    }
    return false;
}

static bool needs_groups(const struct session *s, const struct proxy_queue *q)
{
    for (unsigned i = 0; s->group == NULL && i < s->n_channels; i++)
        if (s->channels[i] != NULL && paces_other_queue(s->channels[i], q))
            return true;
    return s->group != NULL;
}

static int group_channel(struct chan *ch)
{
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next) {
        struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, node);
        if (c->pacing == NULL || c->pacing->sharing.parent != NULL)
            continue;
        if (ch->group == NULL && (ch->group = group_new(ch->session, ch->session->group)) == NULL)
            return ERR_NOMEM;
        c->pacing->sharing.wish = wish_of(c);
        sharing_join(&c->pacing->sharing, ch->group);
    }
    return 0;
}

/* Puts each consumer that has had a job into its channel's group. After a failure, the next call continues. */
static int group_consumers(struct session *s)
{
    int r = 0;
    if (s->group == NULL && (s->group = group_new(s, NULL)) == NULL)
        return ERR_NOMEM;
    for (unsigned i = 0; r == 0 && i < s->n_channels; i++)
        r = s->channels[i] != NULL ? group_channel(s->channels[i]) : 0;
    return r;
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

static uint64_t queue_id(const struct proxy_consumer *c)
{
    const uint64_t *seed = c->queue->context->options.seed;
    const char *name = c->queue->intake;
    const char *vhost = c->queue->vhost;
    uint64_t by_vhost = hash_bytes(&(struct hash_seed){seed[0], seed[1]}, vhost, strlen(vhost));
    return hash_bytes(&(struct hash_seed){seed[0], by_vhost}, name, strlen(name));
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
    p->slots = (struct slots){0};
    const struct pacing_profile *known = profile_of(ch->session->context, p->profile);
    sharing_init(&p->sharing, known->id == p->profile ? known->slots : 1,
                 round_trip_of(ch->session));
    p->sharing.queues = c != NULL ? queue_id(c) : 0;
    p->is_familiar =
        c != NULL && known->id == p->profile && known->confirmed_on == p->sharing.queues;
    return p;
}

void pacing_free(struct pacing *p)
{
    if (p != NULL)
        sharing_leave(&p->sharing);
    free(p);
}

/* ---- deliveries ---- */

struct pacing *pacing_of(const struct chan *ch, const struct tag *tag)
{
    return tag->consumer != NULL ? tag->consumer->pacing : ch->get_pacing;
}

bool pacing_acks_early(const struct pacing *p)
{
    return sharing_acks_early(&p->sharing);
}

/* `c` is NULL for a basic.get. */
static int start_pacing(struct chan *ch, struct proxy_consumer *c, struct pacing **p)
{
    if ((*p = pacing_new(ch, c)) == NULL)
        return ERR_NOMEM;
    int r = c != NULL && needs_groups(ch->session, c->queue) ? group_consumers(ch->session) : 0;
    if (r < 0) {
        pacing_free(*p);
        *p = NULL;
    }
    return r;
}

/* The consumer's part of the jobs that its queue could hand out, rounded up. */
static uint32_t backlog_of(const struct proxy_consumer *c)
{
    const struct proxy_queue *q = c->queue;
    if (!chan_consumer_has_jobs(c) || q->stats.consumers == 0)
        return 0;
    return clamped((proxy_queue_waiting(q) + q->stats.consumers - 1) / q->stats.consumers);
}

static void note_backlogs(const struct session *s, const struct sharing *served,
                          const struct sharing_job *job)
{
    for (unsigned i = 0; i < s->n_channels; i++) {
        if (s->channels[i] == NULL)
            continue;
        struct list *all = &s->channels[i]->consumers;
        for (struct list *node = all->next; node != all; node = node->next) {
            struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, node);
            if (c->pacing != NULL)
                sharing_note_backlog(&c->pacing->sharing, backlog_of(c), served, job);
        }
    }
}

int pacing_delivered(struct chan *ch, struct tag *tag, const struct proxy_delivery *d)
{
    struct proxy_consumer *c = tag->consumer;
    struct proxy_context *context = ch->session->context;
    struct pacing **p = c != NULL ? &c->pacing : &ch->get_pacing;
    if (c != NULL && !context->options.infer)
        return 0;
    if (*p == NULL && start_pacing(ch, c, p) < 0)
        return ERR_NOMEM;
    if (ch->session->acks_early && !d->not_celery)
        sharing_assume_early_acks(&(*p)->sharing);
    if (tag->due_at > 0)
        return 0;
    tag->job = malloc(sizeof *tag->job);
    if (tag->job == NULL)
        return ERR_NOMEM;
    tag->job->expected = d->expected;
    tag->job->flights[0].kind = d->kind;
    tag->job->flights[0].estimate = d->estimate > 0 ? d->estimate : DURATION_UNKNOWN;
    sharing_delivered(&(*p)->sharing, tag->job, context->now);
    if (ch->session->group != NULL && sharing_queues_differ(ch->session->group))
        note_backlogs(ch->session, &(*p)->sharing, tag->job);
    return 0;
}

static void note_ack(struct pacing *p, struct tag *tag, struct proxy_context *context)
{
    const struct proxy_consumer *c = tag->consumer;
    if (c != NULL && p->sharing.parent != NULL)
        p->sharing.wish = wish_of(c);
    tag->ran = sharing_acked(&p->sharing, tag->job, bounds_of(c), context->now);
    p->takes_time = p->takes_time || tag->ran >= context->options.early_ack;
    const struct concurrency *pool = &sharing_pool(&p->sharing)->window.worker;
    if (c != NULL)
        *profile_of(context, p->profile) = (struct pacing_profile){
            p->profile, pool->slots, pool->confirmed ? p->sharing.queues : 0};
}

void pacing_settled(struct chan *ch, struct tag *tag, enum proxy_outcome outcome, uint32_t batch)
{
    struct proxy_context *context = ch->session->context;
    struct pacing *p = pacing_of(ch, tag);
    if (tag->job == NULL)
        return;
    if (outcome == PROXY_ACK && batch == 0) {
        note_ack(p, tag, context);
        capacity_acked(tag->consumer, &tag->job->flights[0]);
    } else {
        mono_t ran = sharing_removed(&p->sharing, tag->job, context->now);
        tag->ran = batch == 0 ? ran : DURATION_UNKNOWN;
        if (outcome == PROXY_ACK)
            sharing_acked_batch(&p->sharing, batch);
    }
    free(tag->job);
    tag->job = NULL;
    session_wake_sharers(ch->session);
}

/* ---- room ---- */

bool pacing_has_room(const struct proxy_consumer *c)
{
    return c->pacing == NULL || sharing_has_own_room(&c->pacing->sharing, bounds_of(c));
}

bool pacing_has_shared_room(const struct proxy_consumer *c)
{
    return c->pacing == NULL || sharing_has_room(&c->pacing->sharing);
}

uint32_t pacing_load(const struct proxy_consumer *c)
{
    if (c->pacing == NULL || !proxy_queue_reorders(c->queue))
        return 0;
    const struct concurrency *worker = &c->pacing->sharing.window.worker;
    return (uint32_t)(UINT64_C(1000) * worker->n_unacked / worker->slots);
}

void pacing_watch(struct proxy_consumer *c)
{
    bool could_widen = c->pacing != NULL && c->active && !is_at_prefetch(c);
    if (could_widen && list_empty(&c->watched))
        list_push_back(&c->chan->session->context->watched, &c->watched);
}

/* A consumer at a long job is as silent as a large pool with idle handlers. If similar consumers of its queue have
 * shown their concurrency, it has its jobs already. Otherwise it may take its share of the backlog, but no more. */
static uint32_t share_of(const struct proxy_consumer *c)
{
    return c->pacing->is_familiar ? 1 : equal_share_of(c->queue);
}

/* Returns whether the consumer still waits for a window that can widen. */
static bool tick(struct proxy_consumer *c, mono_t now)
{
    if (!pacing_has_room(c)) {
        struct window_bounds bounds = bounds_of(c);
        bounds.share = share_of(c);
        window_tick(&c->pacing->sharing.window, bounds, now);
    }
    sharing_tick(&c->pacing->sharing, now);
    bool waits_for_group = !pacing_has_shared_room(c) && !list_empty(&c->stalled);
    return !is_at_prefetch(c) && (!pacing_has_room(c) || waits_for_group);
}

void pacing_tick(struct proxy_context *context)
{
    if (context->now < context->tick_at)
        return;
    context->tick_at = context->now + WINDOW_TICK;
    for (struct list *node = context->watched.next, *next; node != &context->watched; node = next) {
        struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, watched);
        next = node->next;
        if (tick(c, context->now))
            continue;
        list_remove(node);
        session_wake_sharers(c->chan->session);
        chan_consumer_wake(c);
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
    if (c->pacing == NULL || c->pacing->sharing.window.worker.n_settled == 0)
        return "unknown";
    if (pacing_acks_early(c->pacing))
        return "early";
    return window_hides_durations(&sharing_pool(&c->pacing->sharing)->window) ? "batched" : "late";
}

struct proxy_consumer_row pacing_describe(const struct proxy_consumer *c)
{
    struct proxy_consumer_row row = {
        .vhost = c->queue->vhost,
        .queue = c->queue->intake,
        .channel = c->chan->number,
        .prefetch = prefetch_of(c),
        .window = c->no_ack ? QOS_NO_LIMIT : chan_consumer_window(c),
        .in_flight = c->unsettled,
        .acks = acks_of(c),
    };
    if (c->pacing != NULL) {
        const struct sharing *pool = sharing_pool(&c->pacing->sharing);
        row.window = sharing_window_size(&c->pacing->sharing, bounds_of(c));
        row.concurrency = strcmp(row.acks, "late") == 0 ? pool->window.worker.slots : 0;
    } else if (!c->no_ack && chan_window(c->chan) < row.window) {
        row.window = chan_window(c->chan);
    }
    if (!c->ours)
        row.window = c->no_ack || row.prefetch == 0 ? QOS_NO_LIMIT : row.prefetch;
    return row;
}
