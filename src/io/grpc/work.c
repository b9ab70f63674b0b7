/*
 * Work: one stream per consumer. Streams with credit stand in a ring and get one message each in
 * turn. What a stream has and has not settled is remembered here, to go back when it ends: as it
 * was when the consumer ended its side in order; when the stream broke, the oldest has failed.
 *
 * Node's gRPC library closes its side before it cancels a stream, so its cancellations count as clean closes.
 */
#include "base/array.h"
#include "io/grpc/harbinger.pb-c.h"
#include "io/grpc/methods.h"
#include "io/grpc/pb.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CREDIT_MAX 1000 /* of one stream, what it has included */

static void set_credit(struct rpc_call *c, uint32_t credit)
{
    RPC_COUNT(c->queue, credit, (uint64_t)credit - c->credit);
    c->credit = credit;
}

static void leave_ring(struct rpc_call *c)
{
    list_remove(&c->wait);
}

static void join_ring(struct rpc_call *c)
{
    if (c->credit > 0 && !c->client_ended && !c->finished && list_empty(&c->wait)) {
        list_push_back(&c->queue->workers, &c->wait);
        rpc_queue_pump(c->queue);
    }
}

/* ---- what the stream has ---- */

static bool has_room(struct rpc_call *c)
{
    return array_reserve(&c->held, &c->room_held, c->n_held + 1, sizeof *c->held) == 0;
}

/* Mostly the oldest one is settled first. */
static void forget(struct rpc_call *c, uint64_t token)
{
    for (size_t i = 0; i < c->n_held; i++)
        if (c->held[i].token == token) {
            c->n_held--;
            memmove(c->held + i, c->held + i + 1, (c->n_held - i) * sizeof *c->held);
            return;
        }
}

/* All that is left, the newest first, which is cheapest to give back. A lost worker was at the
 * oldest, and had hardly begun the others; what was not even sent has never failed. If a large
 * delivery has probably broken the stream, the oldest is not to blame. */
static void give_back(struct rpc_call *c, bool lost)
{
    static const char reason[] = "the consumer's stream broke";
    struct rpc_server *s = c->conn->server;
    bool refused = false;
    while (c->n_held > 0) {
        struct rpc_held *h = &c->held[--c->n_held];
        if (rpc_call_may_be_refused(c, h) && (lost || !rpc_call_has_sent(c, h))) {
            rpc_call_refused(c, h);
            refused = true;
            continue;
        }
        bool may_have_begun = lost && rpc_call_has_sent(c, h);
        struct hb_settlement settled = {.consumer = c->consumer,
                                        .id = h->id,
                                        .token = h->token,
                                        .duration_ms = -1,
                                        .reason = {reason, sizeof reason - 1}};
        (void)(!may_have_begun ? hb_broker_return(c->queue->service.broker, &settled, rpc_now(s))
               : c->n_held > 0 || refused
                   ? hb_broker_abandon(c->queue->service.broker, &settled, rpc_now(s))
                   : hb_broker_nack(c->queue->service.broker, &settled, rpc_now(s)));
    }
    rpc_queue_pump(c->queue);
}

/* ---- down ---- */

bool rpc_work_serve(struct rpc_queue *q)
{
    struct hb_delivery d;
    struct rpc_call *c = rpc_pull_next(&q->workers);
    if (c == NULL || !has_room(c) ||
        hb_broker_pull(c->queue->service.broker, c->consumer, rpc_now(q->server), &d) !=
            HB_BROKER_OK)
        return false;
    leave_ring(c);
    set_credit(c, c->credit - 1);
    (void)rpc_call_deliver(c, PB_BYTES(1), &d, &c->held[c->n_held++]); /* WorkResponse.deliveries */
    join_ring(c);
    return true;
}

/* ---- up ---- */

/* Only what was not OK is reported. */
static void report(struct rpc_call *c, const HarbingerRpc__Settlement *x,
                   struct rpc_refusal refusal)
{
    HarbingerRpc__SettlementResult one = HARBINGER_RPC__SETTLEMENT_RESULT__INIT;
    HarbingerRpc__SettlementResult *list[] = {&one};
    HarbingerRpc__WorkResponse r = HARBINGER_RPC__WORK_RESPONSE__INIT;
    one.message_id = x->message_id;
    one.attempt_token = x->attempt_token;
    one.status = (uint32_t)refusal.status;
    one.error = unconst(refusal.text);
    r.n_results = 1;
    r.results = list;
    rpc_call_send_more(c, &r.base);
}

static void settle(struct rpc_call *c, const HarbingerRpc__Settlement *x)
{
    struct rpc_server *s = c->conn->server;
    if (!ids_token_is_well_formed(text_of(x->attempt_token))) {
        report(c, x,
               (struct rpc_refusal){GRPC_INVALID_ARGUMENT, "attempt_token is not well-formed"});
        return;
    }
    struct ids_attempt attempt = ids_parse_attempt(
        c->queue->service.instance, text_of(x->message_id), text_of(x->attempt_token));
    struct hb_settlement settled = {
        .consumer = c->consumer,
        .id = attempt.message,
        .token = attempt.token,
        .duration_ms = x->duration_ms,
        .reason = {x->reason, strlen(x->reason)},
    };
    int outcome = x->failed ? hb_broker_nack(c->queue->service.broker, &settled, rpc_now(s))
                            : hb_broker_ack(c->queue->service.broker, &settled, rpc_now(s));
    forget(c, settled.token);
    if (outcome != HB_BROKER_OK)
        report(c, x, rpc_refusal_of(outcome));
}

static bool open_stream(struct rpc_call *c, const char *consumer_id)
{
    if (!c->opened && rpc_consumer(c, consumer_id, &c->consumer)) {
        c->opened = true;
        c->conn->server->stats.work_streams++;
    }
    return c->opened;
}

/* The server goes: whoever has nothing left to settle can go elsewhere. */
static void end_when_shut(struct rpc_call *c)
{
    if ((c->conn->server->shut || (c->conn->must_leave && c->conn->shut)) && c->n_held == 0)
        rpc_call_finish(c, GRPC_UNAVAILABLE, RPC_SHUT_TEXT);
}

void rpc_work(struct rpc_call *c, const ProtobufCMessage *m)
{
    const HarbingerRpc__WorkRequest *r = (const HarbingerRpc__WorkRequest *)m;
    if (!open_stream(c, r->consumer_id))
        return;
    if (r->n_settlements >
        CREDIT_MAX) { /* of what it has, or had: each costs a search and an answer */
        rpc_call_finish(c, GRPC_INVALID_ARGUMENT, "more than %d settlements at once", CREDIT_MAX);
        return;
    }
    for (size_t i = 0; i < r->n_settlements && !c->finished; i++)
        settle(c, r->settlements[i]);
    if (r->n_settlements > 0)
        rpc_queue_pump(c->queue);
    if (r->credit > CREDIT_MAX - c->n_held || c->credit > CREDIT_MAX - c->n_held - r->credit) {
        rpc_call_finish(c, GRPC_INVALID_ARGUMENT,
                        "credit and unsettled deliveries together exceed %d", CREDIT_MAX);
        return;
    }
    set_credit(c, c->credit + r->credit);
    join_ring(c);
    end_when_shut(c);
}

void rpc_work_release_conn(struct rpc_conn *conn)
{
    for (struct list *node = conn->calls.next; node != &conn->calls; node = node->next) {
        struct rpc_call *c = LIST_ENTRY(node, struct rpc_call, node);
        if (c->opened && c->method->message == rpc_work)
            end_when_shut(c);
    }
}

static bool is_sending_large(const struct rpc_call *c)
{
    for (size_t i = 0; i < c->n_held; i++)
        if (rpc_call_may_be_refused(c, &c->held[i]) && !rpc_call_has_sent(c, &c->held[i]))
            return true;
    return false;
}

/* The consumer is done: what it has not settled it has not begun. Node's gRPC also ends its side when
 * it refuses a large delivery. Only the end of the stream shows whether the client reads that one. */
void rpc_work_client_ended(struct rpc_call *c)
{
    leave_ring(c);
    set_credit(c, 0);
    if (!is_sending_large(c))
        give_back(c, false);
    rpc_call_finish_ok(c);
}

void rpc_work_gone(struct rpc_call *c)
{
    if (c->opened)
        c->conn->server->stats.work_streams--;
    set_credit(c, 0);
    give_back(c, !c->client_ended);
}
