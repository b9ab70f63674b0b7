/*
 * Submissions that are answered later, when the service has stored them.
 *
 * A call keeps its receipts in the order of its submissions, and is answered in that order at the end of a turn. A
 * stream with many open receipts is paused: its further requests stay unread, and HTTP/2's flow control holds the
 * client back.
 */
#include "io/grpc/methods.h"
#include "io/os/timer.h"

#include <stdlib.h>
#include <string.h>

/* The most that one stream has open. One larger submission may exceed the bytes. */
#define STREAM_RECEIPTS 1000
#define STREAM_BYTES    (4 << 20)

struct rpc_receipt {
    struct list node;
    struct rpc_call *call;
    void *handle; /* the service's, until it settles the receipt */
    size_t bytes;
    bool is_settled;
    int status;
    char *text; /* the id if the status is OK, or else the reason; NULL if memory was short */
};

static struct rpc_receipt *first_of(struct rpc_call *c)
{
    struct list *node = list_first(&c->receipts);
    return node != NULL ? LIST_ENTRY(node, struct rpc_receipt, node) : NULL;
}

static struct rpc_receipt *receipt_new(struct rpc_call *c, size_t bytes)
{
    struct rpc_receipt *r = malloc(sizeof *r);
    if (r == NULL) {
        rpc_call_finish(c, GRPC_RESOURCE_EXHAUSTED, "the server is out of memory");
        return NULL;
    }
    *r = (struct rpc_receipt){.call = c, .bytes = bytes};
    list_push_back(&c->receipts, &r->node);
    c->n_receipts++;
    c->receipt_bytes += bytes;
    return r;
}

static void receipt_free(struct rpc_receipt *r)
{
    r->call->n_receipts--;
    r->call->receipt_bytes -= r->bytes;
    list_remove(&r->node);
    free(r->text);
    free(r);
}

void rpc_receipt_settle(struct rpc_receipt *r, int status, const char *text)
{
    struct rpc_call *c = r->call;
    r->is_settled = true;
    r->status = status;
    r->text = strdup(text);
    if (list_empty(&c->wait))
        list_push_back(&c->conn->server->answerable, &c->wait);
    timer_soon(c->conn->server->end_of_turn);
}

static bool is_full(const struct rpc_call *c)
{
    return c->n_receipts >= STREAM_RECEIPTS || c->receipt_bytes >= STREAM_BYTES;
}

static void on_deadline(evutil_socket_t fd, short what, void *ctx)
{
    rpc_call_finish(ctx, GRPC_DEADLINE_EXCEEDED,
                    "the deadline passed before RabbitMQ confirmed the job; it may be stored");
}

/* A refusal pauses the stream as well, so that refusals cannot pile up behind one slow confirm. */
void rpc_receipts_store(struct rpc_call *c, const struct rpc_submission *s)
{
    const struct rpc_service *service = &c->queue->service;
    struct rpc_receipt *r = receipt_new(c, s->payload.n + s->headers.n);
    if (r == NULL)
        return;
    r->handle = service->store(service->ctx, s, r);
    if (c->method->is_stream)
        c->is_paused = is_full(c) || (r->is_settled && !first_of(c)->is_settled);
    else if (c->deadline != MONO_NEVER)
        rpc_call_set_timer(c, c->deadline, on_deadline);
}

void rpc_receipts_refuse(struct rpc_call *c, int status, const char *text)
{
    struct rpc_receipt *r = receipt_new(c, 0);
    if (r == NULL)
        return;
    rpc_receipt_settle(r, status, text);
    c->is_paused = true;
}

static void answer(struct rpc_call *c)
{
    struct rpc_receipt *r;
    while ((r = first_of(c)) != NULL && r->is_settled) {
        if (r->text != NULL)
            rpc_submit_answer(c, r->status, r->text);
        else
            rpc_call_finish(c, GRPC_RESOURCE_EXHAUSTED, "the server is out of memory");
        receipt_free(r);
    }
    if (c->is_paused && !is_full(c) &&
        (r == NULL || !LIST_ENTRY(c->receipts.prev, struct rpc_receipt, node)->is_settled))
        rpc_call_resume(c);
    else if (r == NULL && c->client_ended)
        rpc_call_finish_ok(c);
}

/* A call that gets new results meanwhile waits for the next turn. */
void rpc_receipts_answer(struct rpc_server *s)
{
    struct list now, *node;
    list_move_all(&now, &s->answerable);
    while ((node = list_first(&now)) != NULL) {
        list_remove(node);
        answer(LIST_ENTRY(node, struct rpc_call, wait));
    }
}

void rpc_submit_client_ended(struct rpc_call *c)
{
    if (c->n_receipts == 0)
        rpc_call_finish_ok(c);
}

void rpc_submit_gone(struct rpc_call *c)
{
    const struct rpc_service *service = &c->queue->service;
    for (struct list *node = c->receipts.next, *next; node != &c->receipts; node = next) {
        struct rpc_receipt *r = LIST_ENTRY(node, struct rpc_receipt, node);
        next = node->next;
        if (!r->is_settled)
            service->forget(service->ctx, r->handle);
        receipt_free(r);
    }
    list_remove(&c->wait);
}
