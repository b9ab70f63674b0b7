#include "proxy/serve/grpc.h"

#include "base/utf8.h"
#include "queue/intake/delivery.h"
#include "proxy/serve/grpc_durable.h"
#include "io/amqp/submitted.h"
#include "io/os/clock.h"
#include "io/os/random.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct serve_grpc {
    const struct job_source *source;
    struct rpc_queue *queue;
    struct durable *durable; /* NULL without rpc.durable */
    struct buf headers;      /* of the latest view */
    uint64_t seen_pulls;
};

/* ---- jobs from the intake ---- */

static const struct {
    enum prop which;
    const char *name;
} properties[] = {
    {PROP_CONTENT_TYPE, "content-type"},
    {PROP_CONTENT_ENCODING, "content-encoding"},
    {PROP_CORRELATION_ID, "correlation-id"},
    {PROP_REPLY_TO, "reply-to"},
    {PROP_MESSAGE_ID, "message-id"},
    {PROP_TYPE, "type"},
    {PROP_APP_ID, "app-id"},
};

static int put(void *out, struct text name, struct text value)
{
    if (value.p == NULL || !utf8_is_valid(name) || !utf8_is_valid(value))
        return 0;
    return rpc_put_header(out, name, value);
}

int serve_grpc_headers(const struct message *m, struct buf *out)
{
    int r = 0;
    char scratch[HEADER_SCRATCH_BYTES];
    struct props props = message_props(m);
    struct header h;
    size_t at = 0;
    if (submitted_is(&props))
        return submitted_headers(&props, put, out);
    for (size_t i = 0; i < ARRAY_SIZE(properties) && r == 0; i++)
        r = put(out, text_of(properties[i].name), props_text(&props, properties[i].which));
    while (r == 0 && props_header_next(&props, &at, &h))
        r = put(out, h.name, header_value(&h, scratch));
    return r;
}

/* If memory is short, the job goes out with fewer headers. */
static void view(void *ctx, void *owner, struct rpc_view *out)
{
    struct serve_grpc *w = ctx;
    const struct delivery *d = owner;
    struct props props = message_props(&d->message);
    buf_reset(&w->headers);
    if (serve_grpc_headers(&d->message, &w->headers) < 0)
        log_event(w->source->log, LOG_WARN, "rpc.headers", "reason=" LOG_Q, err_name(ERR_NOMEM));
    *out = (struct rpc_view){
        .payload = {message_body(&d->message).p, message_body(&d->message).n},
        .headers = {w->headers.p, w->headers.n},
    };
    if (submitted_is(&props))
        out->id = props_text(&props, PROP_MESSAGE_ID);
}

/* ---- submitted jobs ---- */

static struct text job_header(const void *message, const char *name,
                              char scratch[JOB_SCRATCH_BYTES])
{
    return rpc_submission_header(message, name);
}

static int submit(void *ctx, const struct rpc_submission *s, uint64_t *id)
{
    struct serve_grpc *w = ctx;
    struct job job = {
        .app_id = s->producer,
        .body = {s->payload.p, s->payload.n},
        .body_bytes = s->payload.n,
        .message = s,
        .header = job_header,
    };
    struct scheduler_message m = {
        .job = &job, .payload = s->payload, .headers = s->headers, .ttl_ns = s->ttl_ns};
    int r = scheduler_submit(w->source->scheduler, &m, clock_now());
    *id = m.id;
    return r;
}

static void *store(void *ctx, const struct rpc_submission *s, struct rpc_receipt *receipt)
{
    const struct serve_grpc *w = ctx;
    return durable_store(w->durable, s, receipt);
}

static void forget(void *ctx, void *handle)
{
    const struct serve_grpc *w = ctx;
    durable_forget(w->durable, handle);
}

/* ---- the server ---- */

static mono_t now(void *ctx)
{
    return clock_now();
}

static void touched(void *ctx)
{
    struct serve_grpc *w = ctx;
    w->source->used(w->source->ctx);
}

static void drain(void *ctx)
{
    listeners_request_drain(ctx);
}

static bool draining(void *ctx)
{
    const struct listeners *l = ctx;
    return l->drain_requested || l->stopping;
}

static bool is_leaving(void *ctx)
{
    const struct serve_grpc *w = ctx;
    return w->source->is_draining;
}

static bool purge(void *ctx, const char *queue, uint64_t *n)
{
    const struct serve_grpc *w = ctx;
    if (strcmp(queue, w->source->conf->intake.queue) != 0)
        return false;
    *n = job_source_purge(w->source);
    return true;
}

/* Counts the durations from acks, reports and Celery's events. */
static uint64_t learned(void *ctx)
{
    const struct serve_grpc *w = ctx;
    struct hb_predictor_stats s;
    hb_predictor_stats(pipeline_predictor(scheduler_pipeline(w->source->scheduler)), &s);
    return s.observations;
}

static struct rpc_hold hold(void *ctx)
{
    const struct serve_grpc *w = ctx;
    struct rpc_hold out = {"", "", "", ""};
    if (w->source->hold != NULL)
        w->source->hold(w->source->ctx, &out);
    return out;
}

struct client_visitor {
    void (*each)(void *ctx, const struct rpc_amqp_client *c);
    void *ctx;
};

static void visit_client(void *ctx, const struct proxy_client_row *r)
{
    const struct client_visitor *t = ctx;
    struct rpc_amqp_client c = {
        .peer = r->peer,
        .user = r->user,
        .product = r->product,
        .state = r->state,
        .channels = r->channels,
        .consumers = r->consumers,
        .window = r->window != UINT32_MAX ? r->window : 0,
        .in_flight = r->in_flight,
        .delivered = r->delivered,
        .held_bytes = r->held_bytes,
    };
    t->each(t->ctx, &c);
}

static size_t amqp_clients(void *ctx, size_t limit,
                           void (*each)(void *each_ctx, const struct rpc_amqp_client *c),
                           void *each_ctx)
{
    struct client_visitor visitor = {each, each_ctx};
    return listeners_proxy_clients(ctx, limit, visit_client, &visitor);
}

static void log_up(const struct listeners *l)
{
    const struct conf *c = l->conf;
    const char *address = rpc_server_address(l->grpc);
    if (address[0] == '\0')
        log_event(l->log, LOG_INFO, "admin.up", "socket=" LOG_Q, l->socket);
    else
        log_event(l->log, LOG_INFO, "rpc.up",
                  "address=%s tls=%s token=%s admin_token=%s socket=" LOG_Q, address,
                  c->rpc.certificate[0] != '\0' ? "yes" : "no",
                  c->rpc.token_file[0] != '\0' ? "yes" : "no",
                  c->admin.token_file[0] != '\0' ? "yes" : "no", l->socket);
}

static void find_socket(struct listeners *l)
{
    const char *path = l->conf->admin.socket, *directory = getenv("RUNTIME_DIRECTORY");
    if (strcmp(path, CONF_PATH_AUTO) != 0)
        snprintf(l->socket, sizeof l->socket, "%s", path);
    else if (directory != NULL && directory[0] != '\0')
        snprintf(l->socket, sizeof l->socket, "%s/admin.sock", directory);
}

int serve_grpc_listen(struct listeners *l, struct err *err)
{
    const struct conf *c = l->conf;
    find_socket(l);
    if (c->rpc.listen[0] == '\0' && l->socket[0] == '\0')
        return 0;
    struct rpc_options options = {
        .listen = c->rpc.listen,
        .ports = l->ports,
        .certificate = c->rpc.certificate,
        .key = c->rpc.key,
        .token_file = c->rpc.token_file,
        .admin_token_file = c->admin.token_file,
        .socket = l->socket,
        .max_connections = c->rpc.max_connections,
        .max_streams = c->rpc.max_streams,
        .max_message_bytes = c->rpc.max_message,
        .max_connection_bytes = c->rpc.max_connection_bytes,
        .max_pull_wait = c->rpc.max_pull_wait,
        .log = l->log,
    };
    struct rpc_host host = {
        .ctx = l, .now = now, .drain = drain, .draining = draining, .amqp_clients = amqp_clients};
    int r = rpc_server_new(l->base, &options, &host, &l->grpc, err);
    if (r == 0)
        log_up(l);
    return r;
}

/* ---- one queue ---- */

int serve_grpc_new(struct listeners *l, const struct job_source *source, struct serve_grpc **out)
{
    struct serve_grpc *w = calloc(1, sizeof *w);
    if (w == NULL)
        return ERR_NOMEM;
    w->source = source;
    struct rpc_service service = {
        .ctx = w,
        .vhost = source->conf->vhost,
        .queue = source->conf->intake.queue,
        .available = scheduler_available(source->scheduler),
        .broker = scheduler_broker(source->scheduler),
        .instance = random_seed(),
        .submit = submit,
        .store = source->conf->rpc.durable ? store : NULL,
        .forget = forget,
        .is_leaving = is_leaving,
        .view = view,
        .touched = touched,
        .purge = purge,
        .learned = learned,
        .hold = hold,
    };
    if (service.store == NULL || durable_new(source, service.instance, &w->durable) == 0)
        w->queue = rpc_server_serve(l->grpc, &service);
    if (w->queue == NULL) {
        serve_grpc_free(w);
        return ERR_NOMEM;
    }
    *out = w;
    return 0;
}

void serve_grpc_free(struct serve_grpc *w)
{
    if (w == NULL)
        return;
    durable_free(w->durable);
    buf_fini(&w->headers);
    free(w);
}

struct rpc_queue *serve_grpc_queue(struct serve_grpc *w)
{
    return w->queue;
}

uint64_t serve_grpc_free_slots(struct serve_grpc *w, bool *asked)
{
    struct rpc_stats s = *rpc_queue_stats(w->queue);
    if (s.pulls != w->seen_pulls)
        *asked = true;
    w->seen_pulls = s.pulls;
    return s.parked_pulls + s.credit;
}

size_t serve_grpc_unanswered(const struct serve_grpc *w)
{
    return w->durable != NULL ? durable_unanswered(w->durable) : 0;
}
