#include "io/proxy/context.h"

#include "io/proxy/declarations.h"
#include "io/proxy/local.h"
#include "io/proxy/session.h"

#define TOP_BIT (UINT64_C(1) << 63)

/* During an alarm RabbitMQ may not read a cancel at all. */
#define CANCELS_WITHIN MONO_S

/* The doubt outlasts the time in which the worker's next task can get lost. */
static void on_task_ended(void *owner, uint64_t job, void *doubted)
{
    struct proxy_queue *q = owner;
    struct session *s = doubted;
    if (s != NULL)
        s->doubted_until = mono_add(q->context->now, 2 * RUNTIMES_BELIEVED_FOR);
    proxy_queue_touch(q);
    q->service.follow(q->service.ctx, job, false);
}

void proxy_context_init(struct proxy_context *w, const struct proxy_options *o,
                        const struct proxy_host *host)
{
    *w = (struct proxy_context){.options = *o, .host = *host};
    w->runtimes.seed = (struct hash_seed){o->seed[0], o->seed[1]};
    w->runtimes.ended = on_task_ended;
    struct list *const lists[] = {&w->returning, &w->asking, &w->dirty,   &w->purging,
                                  &w->watched,   &w->queues, &w->pending, &w->used,
                                  &w->offers,    &w->moving, &w->yielding};
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        list_init(lists[i]);
    for (size_t i = 0; i < PROXY_NAME_BUCKETS; i++)
        list_init(&w->names[i]);
}

void proxy_context_fini(struct proxy_context *w)
{
    runtimes_fini(&w->runtimes);
    for (struct list *node = w->queues.next, *next; node != &w->queues; node = next) {
        next = node->next;
        proxy_queue_end_service(LIST_ENTRY(node, struct proxy_queue, node));
    }
}

void proxy_context_wake(struct proxy_context *w)
{
    if (w->wake != NULL && !w->is_pumping)
        w->wake(w);
}

void proxy_context_end_turn(struct proxy_context *w)
{
    struct list *node;
    while ((node = list_first(&w->used)) != NULL) {
        struct proxy_queue *q = LIST_ENTRY(node, struct proxy_queue, used);
        list_remove(node);
        declarations_catch_up(q);
        q->service.touched(q->service.ctx);
    }
    while ((node = list_first(&w->offers)) != NULL) {
        const struct proxy_queue *q = LIST_ENTRY(node, struct proxy_queue, offer);
        list_remove(node);
        if (!q->is_served && !w->shut)
            w->host.consumed(w->host.ctx, q->vhost, q->intake);
    }
}

void proxy_context_shut(struct proxy_context *w)
{
    w->shut = true;
    w->cancels_until = w->now + CANCELS_WITHIN;
    for (struct list *node = w->queues.next; node != &w->queues; node = node->next)
        local_review(LIST_ENTRY(node, struct proxy_queue, node));
}

uint64_t proxy_context_number(struct proxy_context *w)
{
    return TOP_BIT | ++w->n_numbers;
}
