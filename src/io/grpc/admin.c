/* What operators ask: dead letters, numbers, draining. */
#include "base/utf8.h"
#include "io/grpc/harbinger.pb-c.h"
#include "io/grpc/methods.h"
#include "io/grpc/pb.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LIST_DEFAULT 10 /* the reference's */
#define LIST_MAX     100

/* ---- InspectDlq ---- */

/* The answer as it grows: entries = 1, written by hand since their headers are spliced. */
struct rpc_listing {
    const struct rpc_queue *queue;
    struct buf out;
    size_t max_bytes;
    bool full;
};

static int32_t reason_of(enum hb_dead_reason reason)
{
    switch (reason) {
    case HB_DEAD_MAX_RETRIES: return HARBINGER_RPC__DLQ_REASON__DLQ_MAX_RETRIES_EXCEEDED;
    case HB_DEAD_TTL_EXPIRED: return HARBINGER_RPC__DLQ_REASON__DLQ_TTL_EXPIRED;
    case HB_DEAD_PROCESSING_ERROR: return HARBINGER_RPC__DLQ_REASON__DLQ_PROCESSING_ERROR;
    default: return HARBINGER_RPC__DLQ_REASON__DLQ_UNKNOWN;
    }
}

static void list_one(void *ctx, const struct hb_dead *d)
{
    struct rpc_listing *l = ctx;
    char id[IDS_BYTES];
    size_t n_id = ids_print(l->queue->service.instance, d->id, id), n_details = strlen(d->details);
    uint64_t reason = (uint64_t)reason_of(d->reason), age_ms = (uint64_t)(d->age_ns / MONO_MS);
    size_t n = pb_field_bytes(n_id) + pb_field_bytes(d->payload.n) + d->headers.n + 1 +
               pb_varint_bytes(reason) + pb_field_bytes(n_details) + 1 + pb_varint_bytes(age_ms) +
               1 + pb_varint_bytes(d->failures);
    size_t framed = pb_field_bytes(n);
    l->full = l->full || (l->out.n > 0 && l->out.n + framed > l->max_bytes);
    uint8_t *at = l->full ? NULL : (uint8_t *)buf_extend(&l->out, framed);
    if (at == NULL) {
        l->full = true;
        return;
    }
    at = pb_put_tagged(at, PB_BYTES(1), n);
    at = pb_put_field(at, PB_BYTES(1), id, n_id);
    at = pb_put_field(at, PB_BYTES(2), d->payload.p, d->payload.n);
    if (d->headers.n > 0)
        memcpy(at, d->headers.p, d->headers.n);
    at = pb_put_tagged(at + d->headers.n, PB_VARINT(4), reason);
    at = pb_put_field(at, PB_BYTES(5), d->details, n_details);
    utf8_repair((char *)at - n_details, n_details); /* a reason may be any bytes, and is cut off */
    at = pb_put_tagged(at, PB_VARINT(6), age_ms);
    pb_put_tagged(at, PB_VARINT(7), d->failures);
}

/* Entries that together exceed a message's size are cut off; the client asks again with an offset.
 */
void rpc_inspect_dlq(struct rpc_call *c, const ProtobufCMessage *m)
{
    const HarbingerRpc__InspectDlqRequest *r = (const HarbingerRpc__InspectDlqRequest *)m;
    struct rpc_server *s = c->conn->server;
    struct rpc_listing l = {.queue = c->queue, .max_bytes = s->options.max_message_bytes - 16};
    size_t limit = r->limit <= 0 ? LIST_DEFAULT : r->limit > LIST_MAX ? LIST_MAX : (size_t)r->limit;
    hb_broker_dead(c->queue->service.broker, r->offset > 0 ? (size_t)r->offset : 0, limit,
                   rpc_now(s), list_one, &l);
    struct hb_broker_stats stats;
    hb_broker_stats(c->queue->service.broker, &stats);
    uint8_t *at = rpc_call_extend(c, l.out.n + 1 + pb_varint_bytes(stats.dead));
    if (at != NULL) {
        if (l.out.n > 0)
            memcpy(at, l.out.p, l.out.n);
        pb_put_tagged(at + l.out.n, PB_VARINT(2), stats.dead);
        rpc_call_finish_ok(c);
    }
    buf_fini(&l.out);
}

/* ---- RedriveDlq, PurgeDlq ---- */

static uint64_t id_of(const struct rpc_call *c, const char *text)
{
    return ids_parse(c->queue->service.instance, text_of(text));
}

static void no_dead_letter(struct rpc_call *c, int outcome)
{
    if (outcome == HB_BROKER_FULL)
        rpc_call_finish(c, GRPC_RESOURCE_EXHAUSTED, "the broker is full");
    else if (outcome == HB_BROKER_UNKNOWN)
        rpc_call_finish(c, GRPC_NOT_FOUND, "there is no such dead letter");
    else
        rpc_call_finish(c, GRPC_RESOURCE_EXHAUSTED, "the broker is out of memory");
}

void rpc_redrive_dlq(struct rpc_call *c, const ProtobufCMessage *m)
{
    const HarbingerRpc__RedriveDlqRequest *r = (const HarbingerRpc__RedriveDlqRequest *)m;
    struct rpc_server *s = c->conn->server;
    HarbingerRpc__RedriveDlqResponse answer = HARBINGER_RPC__REDRIVE_DLQ_RESPONSE__INIT;
    rpc_queue_pump(c->queue);
    if (r->message_id[0] == '\0') {
        size_t limit = r->limit > 0 ? r->limit : SIZE_MAX;
        answer.redriven = hb_broker_redrive_oldest(c->queue->service.broker, limit, rpc_now(s));
    } else {
        int outcome =
            hb_broker_redrive(c->queue->service.broker, id_of(c, r->message_id), rpc_now(s));
        if (outcome != HB_BROKER_OK) {
            no_dead_letter(c, outcome);
            return;
        }
        answer.redriven = 1;
    }
    rpc_call_answer(c, &answer.base);
}

void rpc_purge_dlq(struct rpc_call *c, const ProtobufCMessage *m)
{
    const HarbingerRpc__PurgeDlqRequest *r = (const HarbingerRpc__PurgeDlqRequest *)m;
    HarbingerRpc__PurgeDlqResponse answer = HARBINGER_RPC__PURGE_DLQ_RESPONSE__INIT;
    if (r->message_id[0] == '\0') {
        answer.purged = hb_broker_purge_all(c->queue->service.broker);
    } else {
        int outcome = hb_broker_purge(c->queue->service.broker, id_of(c, r->message_id));
        if (outcome != HB_BROKER_OK) {
            no_dead_letter(c, outcome);
            return;
        }
        answer.purged = 1;
    }
    rpc_call_answer(c, &answer.base);
}

/* ---- Stats, Drain ---- */

static void fill_level(HarbingerRpc__LevelStats *out, const struct hb_level_stats *l)
{
    *out = (HarbingerRpc__LevelStats)HARBINGER_RPC__LEVEL_STATS__INIT;
    out->waiting = l->waiting;
    out->promoted = l->promoted;
    out->oldest_wait_ms = l->oldest_wait_ns / MONO_MS;
    out->pulls = l->pulls;
    out->promotions = l->promotions;
    out->clock_ms = l->clock_ms;
    out->charged_ms = l->charged_ms;
    out->average_ms = l->average_ms;
}

static void fill_stats(HarbingerRpc__StatsResponse *out, const struct hb_broker_stats *b)
{
    out->waiting = b->waiting;
    out->in_flight = b->in_flight;
    out->dead = b->dead;
    out->submitted = b->submitted;
    out->refused = b->refused;
    out->acked = b->acked;
    out->nacked = b->nacked;
    out->leases_expired = b->leases_expired;
    out->ttl_expired = b->ttl_expired;
    out->retried = b->retried;
    out->dropped_dead = b->dropped_dead;
    out->learned = b->learned;
    out->censored = b->censored;
}

/* ---- Stats: the clients of the AMQP proxy ---- */

enum { AMQP_CLIENTS = 100, TEXT_BYTES = 96 };

struct amqp_rows {
    size_t n;
    HarbingerRpc__AmqpClient *pointers[AMQP_CLIENTS];
    struct amqp_row {
        HarbingerRpc__AmqpClient message;
        char peer[TEXT_BYTES], user[TEXT_BYTES], product[TEXT_BYTES];
    } rows[AMQP_CLIENTS];
};

static char *copy_text(char out[TEXT_BYTES], const char *text)
{
    snprintf(out, TEXT_BYTES, "%s", text);
    utf8_repair(out, strlen(out));
    return out;
}

static void add_amqp_client(void *ctx, const struct rpc_amqp_client *c)
{
    struct amqp_rows *all = ctx;
    if (all->n == AMQP_CLIENTS)
        return;
    struct amqp_row *row = &all->rows[all->n];
    harbinger_rpc__amqp_client__init(&row->message);
    row->message.peer = copy_text(row->peer, c->peer);
    row->message.user = copy_text(row->user, c->user);
    row->message.product = copy_text(row->product, c->product);
    row->message.state = unconst(c->state);
    row->message.channels = c->channels;
    row->message.consumers = c->consumers;
    row->message.window = c->window;
    row->message.in_flight = c->in_flight;
    row->message.delivered = c->delivered;
    row->message.held_bytes = c->held_bytes;
    all->pointers[all->n++] = &row->message;
}

/* Short of memory there are no rows. NULL, or to be freed when the answer is made. */
static struct amqp_rows *fill_amqp_clients(const struct rpc_host *s, HarbingerRpc__StatsResponse *r)
{
    struct amqp_rows *all = s->amqp_clients != NULL ? calloc(1, sizeof *all) : NULL;
    if (all == NULL)
        return NULL;
    r->amqp_connections = s->amqp_clients(s->ctx, AMQP_CLIENTS, add_amqp_client, all);
    r->amqp_clients = all->pointers;
    r->n_amqp_clients = all->n;
    return all;
}

enum { QUEUE_ROWS = 2000 }; /* as many as a daemon can serve */

struct queue_rows {
    HarbingerRpc__QueueStats rows[QUEUE_ROWS], *pointers[QUEUE_ROWS];
};

/* Protobuf's strings must be UTF-8, and a worker chooses the name of a queue that a glob matches. */
static char *valid_name(const char *name)
{
    return (char *)(name != NULL && utf8_is_valid(text_of(name)) ? name : "");
}

/* The call's own queue comes first. */
static void fill_queues(const struct rpc_call *c, struct queue_rows *all,
                        HarbingerRpc__StatsResponse *r)
{
    struct list *queues = &c->conn->server->queues;
    r->queues = all->pointers;
    for (struct list *node = &c->queue->node; r->n_queues < QUEUE_ROWS;) {
        const struct rpc_service *q = &LIST_ENTRY(node, struct rpc_queue, node)->service;
        HarbingerRpc__QueueStats *row = &all->rows[r->n_queues];
        struct hb_broker_stats stats;
        hb_broker_stats(q->broker, &stats);
        harbinger_rpc__queue_stats__init(row);
        row->name = valid_name(q->queue);
        row->vhost = valid_name(q->vhost);
        row->waiting = stats.waiting;
        row->in_flight = stats.in_flight;
        all->pointers[r->n_queues++] = row;
        node = node->next != queues ? node->next : queues->next;
        if (node == &c->queue->node)
            break;
    }
}

void rpc_stats_now(struct rpc_call *c, const ProtobufCMessage *m)
{
    struct rpc_server *s = c->conn->server;
    HarbingerRpc__StatsResponse r = HARBINGER_RPC__STATS_RESPONSE__INIT;
    HarbingerRpc__LevelStats levels[HB_LEVELS_MAX], *pointers[HB_LEVELS_MAX];
    struct hb_broker_stats stats;
    hb_broker_stats(c->queue->service.broker, &stats);
    fill_stats(&r, &stats);
    if (c->queue->service.learned != NULL)
        r.learned = c->queue->service.learned(c->queue->service.ctx);
    char reason[768];
    if (c->queue->service.hold != NULL) {
        struct rpc_hold hold = c->queue->service.hold(c->queue->service.ctx);
        (void)snprintf(reason, sizeof reason, "%s", hold.reason);
        utf8_repair(reason, strlen(reason)); /* protobuf's strings must be UTF-8 */
        r.hold_state = (char *)hold.state;
        r.hold_obstacle = (char *)hold.obstacle;
        r.hold_reason = reason;
        r.state = (char *)hold.queue_state;
    }
    r.draining = s->host.draining(s->host.ctx);
    r.n_levels = hb_broker_options(c->queue->service.broker)->levels;
    r.levels = pointers;
    for (unsigned i = 0; i < r.n_levels; i++) {
        struct hb_level_stats level;
        hb_broker_level_stats(c->queue->service.broker, i, rpc_now(s), &level);
        fill_level(&levels[i], &level);
        pointers[i] = &levels[i];
    }
    struct queue_rows queues;
    fill_queues(c, &queues, &r);
    struct amqp_rows *clients = fill_amqp_clients(&s->host, &r);
    rpc_call_answer(c, &r.base);
    free(clients);
}

void rpc_drain(struct rpc_call *c, const ProtobufCMessage *m)
{
    struct rpc_server *s = c->conn->server;
    struct hb_broker_stats stats;
    HarbingerRpc__DrainResponse r = HARBINGER_RPC__DRAIN_RESPONSE__INIT;
    s->host.drain(s->host.ctx);
    rpc_server_draining(s);
    hb_broker_stats(c->queue->service.broker, &stats);
    r.waiting = stats.waiting;
    r.in_flight = stats.in_flight;
    rpc_call_answer(c, &r.base);
}

/* The request names the queue, so that a call to the wrong daemon drops nothing. */
void rpc_purge(struct rpc_call *c, const ProtobufCMessage *m)
{
    const HarbingerRpc__PurgeRequest *request = (const HarbingerRpc__PurgeRequest *)m;
    HarbingerRpc__PurgeResponse r = HARBINGER_RPC__PURGE_RESPONSE__INIT;
    if (c->queue->service.purge == NULL ||
        !c->queue->service.purge(c->queue->service.ctx, request->queue, &r.purged)) {
        rpc_call_finish(c, GRPC_NOT_FOUND, "this server has no intake of that name");
        return;
    }
    rpc_queue_pump(c->queue);
    rpc_call_answer(c, &r.base);
}
