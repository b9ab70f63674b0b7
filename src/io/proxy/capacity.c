#include "io/proxy/capacity.h"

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

/* A consumer at its prefetch has no room anyway, so the prefetch does not matter here. */
bool capacity_passes_over(const struct proxy_consumer *c)
{
    const struct proxy_service *service = &c->queue->service;
    if (c->pacing == NULL || service->passes_over == NULL)
        return false;
    uint32_t slots = slots_count(&c->pacing->slots, 0);
    return c->unsettled >= slots && service->passes_over(service->ctx, c->number, slots);
}

/* Returns 0 if the acks do not tell when jobs end. Without inference, the operator's window is the concurrency. */
static uint32_t slots_of(const struct proxy_consumer *c)
{
    struct proxy_consumer_row row = pacing_describe(c);
    if (strcmp(row.acks, "late") != 0 && strcmp(row.acks, "unknown") != 0)
        return 0;
    if (!c->queue->context->options.infer)
        return c->chan->session->acks_early ? 0 : row.window;
    return slots_count(c->pacing != NULL ? &c->pacing->slots : &(struct slots){0}, row.prefetch);
}

uint32_t proxy_queue_slots(const struct proxy_queue *q)
{
    uint64_t all = 0;
    for (struct list *node = q->consumers.next; node != &q->consumers; node = node->next) {
        const struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, of_queue);
        if (!c->ours || !c->active)
            continue;
        uint32_t slots = slots_of(c);
        if (slots == 0)
            return 0;
        all += slots;
    }
    return all < UINT32_MAX ? (uint32_t)all : 0;
}
