/* Counts the slots of a queue's workers, and those that sit idle although a job waits. */
#include "core/window/concurrency.h"
#include "io/proxy/chan.h"
#include "io/proxy/pacing.h"

/* A worker of several queues may be busy with another one, and one that acks early may be busy with acked jobs. */
static bool shows_its_work(const struct proxy_consumer *c)
{
    return c->local && c->ours && !c->no_ack && c->pacing != NULL &&
           !pacing_acks_early(c->pacing) && c->chan->session->group == NULL;
}

struct proxy_slots proxy_queue_slots(const struct proxy_queue *q)
{
    struct proxy_slots slots = {0};
    bool has_waiting = proxy_queue_waiting(q) > 0;
    for (struct list *node = q->consumers.next; node != &q->consumers; node = node->next) {
        const struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, of_queue);
        if (!shows_its_work(c))
            continue;
        const struct concurrency *worker = &c->pacing->sharing.window.worker;
        uint32_t proved = concurrency_proved(worker);
        slots.known += proved;
        slots.idle += proved > c->unsettled ? proved - c->unsettled : 0;
        has_waiting = has_waiting || c->unsettled > worker->slots;
    }
    slots.idle = has_waiting ? slots.idle : 0;
    return slots;
}
