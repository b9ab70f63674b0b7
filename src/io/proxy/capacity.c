#include "io/proxy/capacity.h"
#include "base/num.h"

#include <string.h>

void capacity_acked(const struct proxy_consumer *c, const struct flight *job)
{
    if (c == NULL)
        return;
    slots_acked(&c->pacing->slots,
                (struct slots_ack){.proved = concurrency_proved(&c->pacing->sharing.window.worker),
                                   .ahead = job->ahead,
                                   .kind = job->kind,
                                   .estimate = job->estimate,
                                   .took = c->queue->context->now - job->sent_at});
}

/* A consumer at its window has no room anyway, so the window does not matter here. */
bool capacity_passes_over(const struct proxy_consumer *c)
{
    const struct proxy_service *service = &c->queue->service;
    if (c->pacing == NULL || service->passes_over == NULL)
        return false;
    const struct slots *s = &c->pacing->slots;
    uint32_t slots = slots_known(s) + slots_unproven(s, UINT32_MAX);
    return c->unsettled >= slots && service->passes_over(service->ctx, c->number, slots);
}

/* A worker of several queues may be busy with another one, and one that acks early may be busy with acked jobs. */
static bool shows_its_work(const struct proxy_consumer *c, const struct proxy_consumer_row *row)
{
    const struct session *s = c->chan->session;
    if (s->group != NULL || (!s->context->options.infer && s->acks_early))
        return false;
    return strcmp(row->acks, "late") == 0 || strcmp(row->acks, "unknown") == 0;
}

/* Without inference, the operator's window is the concurrency. */
static struct proxy_slots slots_of(const struct proxy_consumer *c)
{
    struct proxy_consumer_row row = pacing_describe(c);
    const struct slots *s = c->pacing != NULL ? &c->pacing->slots : &(struct slots){0};
    bool acks_early = c->chan->session->acks_early || strcmp(row.acks, "early") == 0 ||
                      strcmp(row.acks, "automatic") == 0;
    if (!shows_its_work(c, &row))
        return (struct proxy_slots){.is_partial = true, .acks_early = acks_early};
    if (!c->queue->context->options.infer && row.window > UINT16_MAX)
        return (struct proxy_slots){.is_partial = true};
    if (!c->queue->context->options.infer)
        return (struct proxy_slots){.known = row.window};
    uint32_t known = slots_known(s);
    return (struct proxy_slots){.known =
                                    row.prefetch > 0 && row.prefetch < known ? row.prefetch : known,
                                .unproven = slots_unproven(s, row.window)};
}

static bool hides_its_runs(const struct proxy_consumer *c)
{
    const struct session *s = c->chan->session;
    return c->no_ack ||
           (s->context->now < s->doubted_until && strcmp(pacing_describe(c).acks, "late") != 0);
}

/* A prefetch for the whole channel is a pool too, as far as the queues are concerned. */
static uint64_t queues_of_pool(const struct proxy_consumer *c)
{
    const struct sharing *own = &c->pacing->sharing, *pool = sharing_pool(own);
    if (pool == own && own->parent != NULL && c->chan->all.asked > 0)
        pool = own->parent;
    return pool->queues != own->queues ? pool->queues : 0;
}

static uint64_t fleet_of(const struct proxy_queue *q)
{
    uint64_t fleet = 0;
    for (struct list *node = q->consumers.next; node != &q->consumers; node = node->next) {
        const struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, of_queue);
        if (c->pacing == NULL)
            continue;
        if (queues_of_pool(c) == 0 || (fleet != 0 && fleet != queues_of_pool(c)))
            return 0;
        fleet = queues_of_pool(c);
    }
    return fleet;
}

struct proxy_slots proxy_queue_slots(const struct proxy_queue *q)
{
    struct proxy_slots all = {.fleet = fleet_of(q)};
    bool has_waiting = proxy_queue_waiting(q) > 0;
    for (struct list *node = q->consumers.next; node != &q->consumers; node = node->next) {
        const struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, of_queue);
        if (!c->ours || !c->active)
            continue;
        struct proxy_slots own = slots_of(c);
        all.known += own.known;
        all.unproven += own.unproven;
        all.n_unseen += hides_its_runs(c);
        all.idle += without(own.known, c->unsettled);
        all.acks_early = all.acks_early || own.acks_early;
        all.is_partial = all.is_partial || own.is_partial;
        has_waiting = has_waiting || (own.known > 0 && c->pacing != NULL &&
                                      c->unsettled > c->pacing->sharing.window.worker.slots &&
                                      c->unsettled > own.known);
    }
    all.idle = has_waiting ? all.idle : 0;
    return all;
}
