/* The part of the server's interface that concerns its queues. */
#include "io/proxy/conn.h"
#include "io/proxy/hosts.h"
#include "io/proxy/local.h"
#include "base/num.h"

int proxy_server_serve(struct proxy_server *s, const struct proxy_service *service,
                       struct proxy_queue **out)
{
    return proxy_context_serve(&s->context, service, out);
}

void proxy_queue_leave(struct proxy_queue *q, bool may_return)
{
    bool lives_on = q->n_uses > 0;
    q->was_offered = !may_return;
    proxy_queue_end_service(q);
    if (lives_on)
        proxy_queue_review(q);
}

bool proxy_queue_has_consumers(const struct proxy_queue *q)
{
    for (struct list *node = q->consumers.next; node != &q->consumers; node = node->next)
        if (LIST_ENTRY(node, struct proxy_consumer, of_queue)->active)
            return true;
    return false;
}

void proxy_queue_review(struct proxy_queue *q)
{
    struct proxy_intake intake = proxy_queue_describe(q);
    q->ack_timeout = intake.ack_timeout;
    q->times_consumers = intake.times_consumers && proxy_intake_needs_care(intake);
    local_review(q);
    proxy_queue_wake(q);
    if (!q->is_served && !q->was_offered && proxy_queue_has_consumers(q))
        proxy_queue_offer(q);
    proxy_context_wake(q->context);
}

void proxy_queue_cancel_consumers(struct proxy_queue *q)
{
    local_cancel_all(q);
    proxy_context_wake(q->context);
}

static mono_t shortest_timeout(const struct proxy_queue *q)
{
    mono_t least = q->ack_timeout > 0 ? q->ack_timeout : MONO_NEVER;
    for (struct list *node = q->consumers.next; q->times_consumers && node != &q->consumers;
         node = node->next) {
        mono_t own = LIST_ENTRY(node, struct proxy_consumer, of_queue)->ack_timeout;
        least = own > 0 ? mono_min(least, own) : least;
    }
    return least;
}

void proxy_server_review(struct proxy_server *s, bool checks_upstream)
{
    struct list *queues = &s->context.queues;
    mono_t least = MONO_NEVER;
    proxy_server_read_clock(s);
    runtimes_review(&s->context.runtimes, s->context.now);
    for (struct list *node = queues->next; node != queues; node = node->next) {
        struct proxy_queue *q = LIST_ENTRY(node, struct proxy_queue, node);
        proxy_queue_review(q);
        least = mono_min(least, shortest_timeout(q));
    }
    for (struct list *node = s->conns.next; least < MONO_NEVER && node != &s->conns;
         node = node->next)
        session_enforce_timeout(&LIST_ENTRY(node, struct proxy_conn, node)->session, least);
    if (checks_upstream)
        hosts_check(s);
    else
        s->unreachable[0] = '\0';
}

void proxy_server_offer_again(struct proxy_server *s)
{
    struct list *queues = &s->context.queues;
    for (struct list *node = queues->next; node != queues; node = node->next) {
        struct proxy_queue *q = LIST_ENTRY(node, struct proxy_queue, node);
        q->was_offered = !list_empty(&q->offer);
        proxy_queue_review(q);
    }
}

static uint32_t room_in(uint32_t window, uint32_t used)
{
    return without(window, used);
}

uint64_t proxy_queue_free_slots(const struct proxy_queue *q)
{
    uint64_t slots = 0;
    for (struct list *node = q->consumers.next; node != &q->consumers; node = node->next) {
        const struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, of_queue);
        if (!c->ours || !c->active)
            continue;
        uint32_t own = room_in(chan_consumer_window(c), c->unsettled);
        uint32_t shared = room_in(chan_window(c->chan), c->chan->counted);
        /* A worker that is busy with other queues still waits for its share of this one. */
        if (shared == 0 && c->unsettled == 0)
            shared = 1;
        slots += c->no_ack ? QOS_NO_LIMIT : own < shared ? own : shared;
    }
    return slots;
}

const struct proxy_stats *proxy_queue_stats(const struct proxy_queue *q)
{
    return &q->stats;
}
