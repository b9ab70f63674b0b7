/* The queues of the gRPC server, and how a call selects one. */
#include "io/grpc/rpc_internal.h"
#include "io/os/timer.h"

#include <stdlib.h>

void rpc_queue_pump(struct rpc_queue *q)
{
    if (!list_empty(&q->pending))
        return;
    list_push_back(&q->server->pending, &q->pending);
    timer_soon(q->server->end_of_turn);
}

static void on_available(void *ctx)
{
    rpc_queue_pump(ctx);
}

struct rpc_queue *rpc_server_serve(struct rpc_server *s, const struct rpc_service *service)
{
    struct rpc_queue *q = calloc(1, sizeof *q);
    if (q == NULL)
        return NULL;
    q->server = s;
    q->service = *service;
    list_init(&q->pending);
    list_init(&q->parked);
    list_init(&q->workers);
    list_push_back(&s->queues, &q->node);
    if (service->available != NULL)
        notifier_subscribe(service->available, &q->available, on_available, q);
    return q;
}

void rpc_server_set_default(struct rpc_server *s, struct rpc_queue *q)
{
    s->default_queue = q;
}

static void cut_loose(struct rpc_call *c)
{
    if (c->method->gone != NULL)
        c->method->gone(c);
    rpc_call_finish(c, GRPC_UNAVAILABLE, "the queue is no longer served here");
    c->method = NULL;
    c->queue = NULL;
    c->opened = false;
}

void rpc_queue_leave(struct rpc_queue *q)
{
    struct rpc_server *s = q->server;
    for (struct list *conn = s->conns.next; conn != &s->conns; conn = conn->next) {
        struct list *calls = &LIST_ENTRY(conn, struct rpc_conn, node)->calls;
        for (struct list *node = calls->next; node != calls; node = node->next)
            if (LIST_ENTRY(node, struct rpc_call, node)->queue == q)
                cut_loose(LIST_ENTRY(node, struct rpc_call, node));
    }
    if (s->default_queue == q)
        s->default_queue = NULL;
    notifier_unsubscribe(&q->available);
    list_remove(&q->pending);
    list_remove(&q->node);
    free(q);
}

const struct rpc_stats *rpc_queue_stats(const struct rpc_queue *q)
{
    return &q->stats;
}

/* ---- selecting ---- */

static bool is_wanted(const struct buf *wanted, const char *name)
{
    return wanted->n == 0 || text_is((struct text){wanted->p, wanted->n}, name != NULL ? name : "");
}

/* Returns the number of queues that fit the call's metadata. */
static unsigned find(const struct rpc_call *c, struct rpc_queue **out)
{
    const struct rpc_server *s = c->conn->server;
    unsigned n = 0;
    for (struct list *node = s->queues.next; node != &s->queues; node = node->next) {
        struct rpc_queue *q = LIST_ENTRY(node, struct rpc_queue, node);
        if (is_wanted(&c->wanted_queue, q->service.queue) &&
            is_wanted(&c->wanted_vhost, q->service.vhost) && n++ == 0)
            *out = q;
    }
    return n;
}

void rpc_queue_select(struct rpc_call *c)
{
    struct rpc_queue *q = c->conn->server->default_queue;
    bool is_named = c->wanted_queue.n + c->wanted_vhost.n > 0;
    unsigned n = is_named ? find(c, &q) : q != NULL;
    if (n == 1)
        c->queue = q;
    else if (!is_named)
        rpc_call_finish(c, GRPC_FAILED_PRECONDITION,
                        "there is no default queue; name one in the metadata harbinger-queue");
    else if (n == 0)
        rpc_call_finish(c, GRPC_NOT_FOUND, "no such queue is served here with backend: proxy");
    else
        rpc_call_finish(
            c, GRPC_INVALID_ARGUMENT,
            "several queues match; set the metadata harbinger-queue and harbinger-vhost");
    buf_fini(&c->wanted_queue);
    buf_fini(&c->wanted_vhost);
}
