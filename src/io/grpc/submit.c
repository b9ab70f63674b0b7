/* Producers: RegisterProducer, Submit, SubmitStream. */
#include "base/utf8.h"
#include "io/grpc/harbinger.pb-c.h"
#include "io/grpc/methods.h"
#include "io/grpc/submission.h"

#include <stdio.h>

#define PRODUCER "producer-"

void rpc_register_producer(struct rpc_call *c, const ProtobufCMessage *m)
{
    HarbingerRpc__RegisterProducerResponse r = HARBINGER_RPC__REGISTER_PRODUCER_RESPONSE__INIT;
    char id[IDS_BYTES];
    snprintf(id, sizeof id, PRODUCER "%llu", (unsigned long long)c->conn->server->n_producers++);
    r.producer_id = id;
    rpc_call_answer(c, &r.base);
}

static int64_t ttl_ns(const struct submission *in)
{
    if (!in->has_ttl)
        return HB_TTL_DEFAULT;
    return in->ttl_ms > INT64_MAX / MONO_MS ? INT64_MAX : in->ttl_ms * MONO_MS;
}

static void answer_call(struct rpc_call *c, int status, char *text)
{
    HarbingerRpc__SubmitResponse r = HARBINGER_RPC__SUBMIT_RESPONSE__INIT;
    r.message_id = text;
    if (status == GRPC_OK)
        rpc_call_answer(c, &r.base);
    else
        rpc_call_finish(c, status, "%s", text);
}

/* One answer per submission; what comes in one turn goes out in one message. */
static void answer_stream(struct rpc_call *c, int status, char *text)
{
    HarbingerRpc__SubmitResult one = HARBINGER_RPC__SUBMIT_RESULT__INIT;
    HarbingerRpc__SubmitResult *list[] = {&one};
    HarbingerRpc__SubmitResults r = HARBINGER_RPC__SUBMIT_RESULTS__INIT;
    one.status = (uint32_t)status;
    if (status == GRPC_OK)
        one.message_id = text;
    else
        one.error = text;
    r.n_results = 1;
    r.results = list;
    rpc_call_send_more(c, &r.base);
}

/* A protobuf string must be UTF-8, and a reason may have been cut inside a character. */
void rpc_submit_answer(struct rpc_call *c, int status, const char *text)
{
    char copy[256];
    size_t n = strnlen(text, sizeof copy - 1);
    while (status != GRPC_OK && !utf8_is_valid((struct text){text, n}))
        n--;
    memcpy(copy, text, n);
    copy[n] = '\0';
    if (c->method->is_stream)
        answer_stream(c, status, copy);
    else
        answer_call(c, status, copy);
}

static void refuse(struct rpc_call *c, int status, const char *text)
{
    if (c->n_receipts > 0)
        rpc_receipts_refuse(c, status, text);
    else
        rpc_submit_answer(c, status, text);
}

static void hand_over(struct rpc_call *c, const struct submission *in)
{
    struct rpc_server *s = c->conn->server;
    const struct rpc_service *service = &c->queue->service;
    struct rpc_submission submission = {
        .producer = in->producer,
        .payload = {in->payload.p, in->payload.n},
        .headers = {s->headers.p, s->headers.n},
        .ttl_ns = ttl_ns(in),
    };
    if (service->store != NULL) {
        rpc_receipts_store(c, &submission);
        return;
    }
    uint64_t number = 0;
    char id[IDS_BYTES];
    int r = service->submit(service->ctx, &submission, &number);
    rpc_queue_pump(c->queue);
    if (r != HB_BROKER_OK) {
        refuse(c, GRPC_RESOURCE_EXHAUSTED,
               r == HB_BROKER_FULL ? "the broker is full" : "the broker is out of memory");
        return;
    }
    ids_print(service->instance, number, id);
    rpc_submit_answer(c, GRPC_OK, id);
}

static void submit(struct rpc_call *c, struct text body, const struct submission *in)
{
    struct buf *headers = &c->conn->server->headers;
    buf_reset(headers);
    switch (submission_headers(body, in->producer, headers)) {
    case 0: hand_over(c, in); break;
    case ERR_INVALID: refuse(c, GRPC_INVALID_ARGUMENT, "a header is not valid UTF-8"); break;
    default: refuse(c, GRPC_RESOURCE_EXHAUSTED, "the server is out of memory");
    }
}

void rpc_submit(struct rpc_call *c, struct text body)
{
    struct rpc_server *s = c->conn->server;
    const struct rpc_service *service = &c->queue->service;
    struct submission in;
    uint64_t producer;
    if (!submission_read(body, &in)) {
        rpc_call_undecoded(c);
        return;
    }
    c->conn->has_worked = true;
    if (!ids_client(in.producer, PRODUCER, s->n_producers, &producer))
        refuse(c, GRPC_PERMISSION_DENIED, "unknown producer");
    else if (in.ttl_ms < 0)
        refuse(c, GRPC_INVALID_ARGUMENT, "ttl_ms is negative");
    else if (s->shut || s->host.draining(s->host.ctx))
        refuse(c, GRPC_UNAVAILABLE, "the broker is draining");
    else if (service->is_leaving != NULL && service->is_leaving(service->ctx))
        refuse(c, GRPC_UNAVAILABLE, "the queue is being removed");
    else
        submit(c, body, &in);
}
