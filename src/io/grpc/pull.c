/*
 * Pull: answered at once when a message waits, else parked until one does or the time is over. The
 * longest-parked one is served first.
 */
#include "io/grpc/harbinger.pb-c.h"
#include "io/grpc/methods.h"
#include "io/grpc/pb.h"

static void answer_timed_out(struct rpc_call *c)
{
    HarbingerRpc__PullResponse r = HARBINGER_RPC__PULL_RESPONSE__INIT;
    r.timed_out = true;
    if (!list_empty(&c->wait))
        RPC_COUNT(c->queue, parked_pulls, -1u);
    rpc_call_answer(c, &r.base);
}

/* PullResponse with its message = 2. */
static void answer_delivery(struct rpc_call *c, const struct hb_delivery *d)
{
    if (!rpc_call_deliver(c, PB_BYTES(2), d, &c->delivered))
        return;
    c->conn->n_pulled++;
    rpc_call_finish_ok(c);
}

/* HB_BROKER_OK when the call is answered, EMPTY when nothing waits. */
static int serve(struct rpc_call *c)
{
    struct rpc_server *s = c->conn->server;
    struct hb_delivery d;
    int outcome = hb_broker_pull(c->queue->service.broker, c->consumer, rpc_now(s), &d);
    if (outcome == HB_BROKER_OK)
        answer_delivery(c, &d);
    else if (outcome != HB_BROKER_EMPTY)
        rpc_call_finish(c, GRPC_INTERNAL, "the delivery could not be stored");
    return outcome == HB_BROKER_EMPTY ? HB_BROKER_EMPTY : HB_BROKER_OK;
}

static void on_time(evutil_socket_t fd, short what, void *ctx)
{
    struct rpc_call *c = ctx;
    if (c->deadline < c->waits_until) {
        RPC_COUNT(c->queue, parked_pulls, -1u);
        rpc_call_finish(c, GRPC_DEADLINE_EXCEEDED, "the call's deadline has passed");
    } else {
        answer_timed_out(c);
    }
}

static mono_t wait_of(const struct rpc_server *s, int64_t timeout_ms)
{
    mono_t most = s->options.max_pull_wait;
    return timeout_ms <= 0 || timeout_ms > most / MONO_MS ? most : timeout_ms * MONO_MS;
}

void rpc_pull(struct rpc_call *c, const ProtobufCMessage *m)
{
    const HarbingerRpc__PullRequest *r = (const HarbingerRpc__PullRequest *)m;
    struct rpc_server *s = c->conn->server;
    if (!rpc_consumer(c, r->consumer_id, &c->consumer))
        return;
    if (s->shut) {
        answer_timed_out(c);
        return;
    }
    RPC_COUNT(c->queue, pulls, 1);
    rpc_queue_pump(c->queue); /* the pull may have moved a deadline */
    if (list_empty(&c->queue->parked) && !rpc_conn_is_full(c->conn) && serve(c) == HB_BROKER_OK)
        return;
    c->waits_until = mono_add(rpc_now(s), wait_of(s, r->timeout_ms));
    rpc_call_set_timer(c, mono_min(c->waits_until, c->deadline), on_time);
    if (c->finished)
        return;
    list_push_back(&c->queue->parked, &c->wait);
    RPC_COUNT(c->queue, parked_pulls, 1);
}

/* A delivery whose answer did not even reach the connection is as if it had never been made. */
void rpc_pull_gone(struct rpc_call *c)
{
    struct rpc_server *s = c->conn->server;
    if (!list_empty(&c->wait))
        RPC_COUNT(c->queue, parked_pulls, -1u);
    if (c->delivered.token == 0 || rpc_call_has_sent(c, &c->delivered))
        return;
    struct hb_settlement back = {
        .consumer = c->consumer, .id = c->delivered.id, .token = c->delivered.token};
    if (rpc_call_may_be_refused(c, &c->delivered))
        rpc_call_refused(c, &c->delivered);
    else
        (void)hb_broker_return(c->queue->service.broker, &back, rpc_now(s));
    rpc_queue_pump(c->queue);
}

void rpc_pull_release(struct rpc_server *s)
{
    for (struct list *node = s->conns.next; node != &s->conns; node = node->next)
        rpc_pull_unblock(LIST_ENTRY(node, struct rpc_conn, node));
    for (struct list *node = s->queues.next; node != &s->queues; node = node->next) {
        struct rpc_queue *q = LIST_ENTRY(node, struct rpc_queue, node);
        while (!list_empty(&q->parked))
            answer_timed_out(LIST_ENTRY(list_first(&q->parked), struct rpc_call, wait));
    }
}

void rpc_pull_release_conn(struct rpc_conn *conn)
{
    for (struct list *node = conn->calls.next; node != &conn->calls; node = node->next) {
        struct rpc_call *c = LIST_ENTRY(node, struct rpc_call, node);
        if (!list_empty(&c->wait) && c->method->message == rpc_pull)
            answer_timed_out(c);
    }
}

struct rpc_call *rpc_pull_next(struct list *waiting)
{
    struct list *node;
    while ((node = list_first(waiting)) != NULL) {
        struct rpc_call *c = LIST_ENTRY(node, struct rpc_call, wait);
        if (!rpc_conn_is_full(c->conn))
            return c;
        list_remove(node);
        list_push_back(&c->conn->blocked, node);
    }
    return NULL;
}

void rpc_pull_unblock(struct rpc_conn *conn)
{
    while (!list_empty(&conn->blocked)) {
        struct list *last = conn->blocked.prev;
        struct rpc_call *c = LIST_ENTRY(last, struct rpc_call, wait);
        list_remove(last);
        list_push_front(c->method->is_stream ? &c->queue->workers : &c->queue->parked, last);
        rpc_queue_pump(c->queue);
    }
}

/* One message to the longest-parked pull; false when there is none, or no message. */
static bool serve_pull(struct rpc_queue *q)
{
    struct rpc_call *c = rpc_pull_next(&q->parked);
    if (c == NULL || serve(c) == HB_BROKER_EMPTY)
        return false;
    RPC_COUNT(c->queue, parked_pulls, -1u);
    return true;
}

/* Pulls and streams take turns, so that neither kind starves the other. */
void rpc_pull_pump(struct rpc_queue *q)
{
    bool pulls = true, streams = true;
    while (pulls || streams) {
        pulls = pulls && serve_pull(q);
        streams = streams && rpc_work_serve(q);
    }
}
