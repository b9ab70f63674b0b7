/* A delivery on its way to a consumer: PulledMessage, written by hand into the answer's buffer. */
#include "base/log.h"
#include "io/grpc/pb.h"
#include "io/grpc/rpc_internal.h"

#include <inttypes.h>
#include <string.h>

#define USUAL_CLIENT_BYTES (4 << 20) /* the default receive limit of gRPC's libraries */

/* PulledMessage: its size and its bytes. */
struct rpc_pulled {
    char id[IDS_BYTES], token[IDS_LONG_TOKEN_BYTES];
    size_t n_id, n_token;
    struct rpc_view view;
    uint64_t lease_ms;
};

static void pulled_of(const struct rpc_queue *q, const struct hb_delivery *d,
                      struct rpc_pulled *out)
{
    out->n_id = ids_print(q->service.instance, d->id, out->id);
    out->n_token = ids_print(q->service.instance, d->token, out->token);
    out->view = (struct rpc_view){.payload = d->payload, .headers = d->headers};
    if (d->owner != NULL && q->service.view != NULL)
        q->service.view(q->service.ctx, d->owner, &out->view);
    if (out->view.id.p != NULL && out->view.id.n < IDS_BYTES &&
        ids_token_is_well_formed(out->view.id)) {
        out->n_id = out->view.id.n;
        memcpy(out->id, out->view.id.p, out->n_id);
        out->n_token = ids_print_long_token(q->service.instance, d->token, d->id, out->token);
    }
    /* A lease below a millisecond is still a limit. */
    out->lease_ms = (uint64_t)((d->lease_ns + MONO_MS - 1) / MONO_MS);
}

static size_t pulled_bytes(const struct rpc_pulled *p)
{
    size_t n = pb_field_bytes(p->n_id) + p->view.headers.n + pb_field_bytes(p->n_token);
    if (p->view.payload.n > 0)
        n += pb_field_bytes(p->view.payload.n);
    if (p->lease_ms > 0)
        n += 1 + pb_varint_bytes(p->lease_ms);
    return n;
}

static void pulled_put(uint8_t *at, const struct rpc_pulled *p)
{
    at = pb_put_field(at, PB_BYTES(1), p->id, p->n_id);
    if (p->view.payload.n > 0)
        at = pb_put_field(at, PB_BYTES(2), p->view.payload.p, p->view.payload.n);
    if (p->view.headers.n > 0)
        memcpy(at, p->view.headers.p, p->view.headers.n);
    at += p->view.headers.n;
    at = pb_put_field(at, PB_BYTES(4), p->token, p->n_token);
    if (p->lease_ms > 0)
        pb_put_tagged(at, PB_VARINT(5), p->lease_ms);
}

bool rpc_call_deliver(struct rpc_call *c, uint8_t tag, const struct hb_delivery *d,
                      struct rpc_held *h)
{
    struct rpc_pulled pulled;
    pulled_of(c->queue, d, &pulled);
    *h = (struct rpc_held){.id = d->id, .token = d->token};
    size_t n = pulled_bytes(&pulled);
    uint8_t *at = rpc_call_extend_delivery(c, pb_field_bytes(n), h);
    if (at != NULL)
        pulled_put(pb_put_tagged(at, tag, n), &pulled);
    return at != NULL;
}

bool rpc_call_may_be_refused(const struct rpc_call *c, const struct rpc_held *h)
{
    return h->end - h->begin > USUAL_CLIENT_BYTES && h->begin < c->queued - rpc_call_unsent(c);
}

/* If the job went back at once, it would be first in line again, and the same worker would refuse it
 * in a loop and get nothing else. So it stays in flight until its lease ends, which counts as a failed
 * attempt. Other jobs pass it meanwhile. Without leases the attempt fails now. */
void rpc_call_refused(struct rpc_call *c, const struct rpc_held *h)
{
    static const char reason[] = "the consumer did not accept a message of this size";
    struct rpc_server *s = c->conn->server;
    struct hb_settlement failed = {.consumer = c->consumer,
                                   .id = h->id,
                                   .token = h->token,
                                   .duration_ms = -1,
                                   .reason = {reason, sizeof reason - 1}};
    log_event(s->options.log, LOG_WARN, "rpc.large_message", "bytes=%" PRIu64 " fix=" LOG_Q,
              h->end - h->begin,
              "a worker ended its call at this message: raise the worker's receive limit "
              "(grpc.max_receive_message_length)");
    if (hb_broker_options(c->queue->service.broker)->lease_ns == 0)
        (void)hb_broker_nack(c->queue->service.broker, &failed, rpc_now(s));
}
