/* Harbinger's own broker over gRPC, with its client library. What clients submit is in its memory alone. */
#include "lab/loadgen/face.h"
#include "lab/loadgen/worker.h"

#include <harbinger/client.h>

#include <stdlib.h>
#include <string.h>

static const char scheme[] = "grpc://";

static int failed(struct err *e, const struct hb_rpc_error *why)
{
    return err_set(e, ERR_REFUSED, "%s", why->text);
}

static struct hb_client_options client(const struct face_options *o)
{
    return (struct hb_client_options){.address = o->uri + sizeof scheme - 1};
}

/* ---- producers ---- */

struct face_grpc_link {
    struct hb_producer *producer;
    bool streams;
    int refused; /* the status of the latest message of a stream that was not taken */
};

static void take_result(void *ctx, int status, const char *id)
{
    struct face_grpc_link *l = ctx;
    l->refused = status != HB_RPC_OK ? status : l->refused;
}

static int close_link(void *link, struct err *e)
{
    struct face_grpc_link *l = link;
    struct hb_rpc_error why = {0};
    int code = 0;
    if (l->streams && hb_producer_stream_flush(l->producer, &why) != HB_RPC_OK)
        code = failed(e, &why);
    else if (l->refused != 0)
        code = err_set(e, ERR_REFUSED, "a message was refused: %s", hb_rpc_status_name(l->refused));
    hb_producer_free(l->producer);
    free(l);
    return code;
}

static void *open_link(const struct face_options *o, const char *producer, struct err *e)
{
    struct hb_client_options options = client(o);
    struct hb_rpc_error why = {0};
    struct face_grpc_link *l = calloc(1, sizeof *l);
    if (l == NULL || (l->producer = hb_producer_new(&options)) == NULL) {
        free(l);
        err_set(e, ERR_NOMEM, "no memory for a producer");
        return NULL;
    }
    const struct hb_submit_results results = {.result = take_result, .ctx = l};
    if (!o->streams || hb_producer_stream(l->producer, &results, &why) == HB_RPC_OK) {
        l->streams = o->streams;
        return l;
    }
    failed(e, &why);
    (void)close_link(l, &(struct err){0});
    return NULL;
}

/* In a stream the answer comes later. */
static int submit(const struct face_grpc_link *l, const struct hb_outgoing *out,
                  struct hb_rpc_error *why)
{
    if (!l->streams)
        return hb_producer_submit(l->producer, out, NULL, why);
    int status = hb_producer_stream_submit(l->producer, out, why);
    return status == HB_RPC_OK ? hb_producer_stream_push(l->producer, why) : status;
}

static int send_one(void *link, const struct face_message *m, struct err *e)
{
    struct hb_header headers[8];
    struct hb_rpc_error why;
    struct hb_outgoing out = {m->body, strlen(m->body), headers, 0, HB_RPC_NO_TTL};
    for (; out.n_headers < m->n_headers && out.n_headers < ARRAY_SIZE(headers); out.n_headers++)
        headers[out.n_headers] =
            (struct hb_header){m->headers[out.n_headers].name, m->headers[out.n_headers].value};
    return submit(link, &out, &why) == HB_RPC_OK ? 0 : failed(e, &why);
}

/* ---- workers ---- */

struct handling {
    struct worker *worker;
    struct hb_consumer *consumer;
    struct err err;
};

static bool handle(void *ctx, const struct hb_incoming *m, char *reason)
{
    struct handling *h = ctx;
    double ms;
    int done = worker_handle(h->worker, m->payload, m->n_payload, &ms, &h->err);
    if (done < 0)
        hb_consumer_stop(h->consumer);
    return done > 0;
}

static int serve(const struct face_options *o, struct worker *w, struct err *e)
{
    struct handling h = {.worker = w};
    struct hb_consumer_options options = {
        .client = client(o), .handle = handle, .ctx = &h, .whole_ms = true, .credit = o->streams};
    struct hb_rpc_error why = {0};
    h.consumer = hb_consumer_new(&options);
    if (h.consumer == NULL)
        return err_set(e, ERR_NOMEM, "no memory for a worker");
    (void)ledger_ready(w->ledger);
    int status = hb_consumer_run(h.consumer, &why);
    hb_consumer_free(h.consumer);
    if (h.err.code < 0)
        *e = h.err;
    return h.err.code < 0
               ? h.err.code
               : err_set(e, ERR_LOST, "%s", status != HB_RPC_OK ? why.text : "it was stopped");
}

const struct face face_grpc = {scheme, open_link, send_one, close_link, serve};
