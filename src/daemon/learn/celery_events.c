#include "daemon/learn/celery_events.h"

#include "io/amqp/backoff.h"
#include "io/amqp/channel.h"
#include "io/os/clock.h"
#include "io/os/random.h"
#include "io/proxy/runtimes.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    PREFETCH = 32,
    QUEUE_MAX_MESSAGES = 10000, /* beyond either bound RabbitMQ drops the oldest events */
    QUEUE_MAX_BYTES = 16 << 20,
    QUEUE_EXPIRES_MS = 60000, /* removes a queue that the daemon may declare but not consume */
};

#define RETRY_MIN (2 * MONO_S)
#define RETRY_MAX (600 * MONO_S)
/* RabbitMQ does not tell a consumer that the exchange was deleted, and the bindings with it. */
#define REBIND_AFTER (60 * MONO_S)

struct celery_events {
    struct link *link;
    const char *exchange;
    struct pipeline *pipeline;
    struct runtimes runtimes;

    struct channel *channel; /* NULL between attempts */
    char queue[40];
    bool wanted;  /* a task was forwarded since the latest attempt began */
    bool binding; /* RabbitMQ has not answered the latest attempt yet */
    mono_t next_attempt_at;
    struct backoff backoff;

    bool consuming;
    char problem[320];
    uint64_t n_messages, n_runtimes;
};

/* ---- events ---- */

static void report_runtime(void *ctx, void *owner, struct text report_id, double duration_ms)
{
    const struct celery_events *e = ctx;
    struct report report = {.id = report_id, .duration_ms = duration_ms, .has_duration = true};
    report.key = id_cut_key(&report.id);
    report.is_local = true;
    pipeline_report(e->pipeline, &report, clock_now());
}

static void on_delivery(void *ctx, uint64_t tag, bool redelivered, struct message *m)
{
    struct celery_events *e = ctx;
    amqp_basic_ack_t ack = {.delivery_tag = tag};
    e->n_messages++;
    e->n_runtimes += runtimes_match(&e->runtimes, message_body(m),
                                    &(struct runtimes_sender){.ctx = e, .learn = report_runtime});
    message_free(m);
    if (channel_send(e->channel, AMQP_BASIC_ACK_METHOD, &ack) == ERR_NOMEM)
        channel_abort(e->channel, &(struct loss){.kind = LOSS_NOMEM});
}

/* ---- the end of an attempt ---- */

static void back_off(struct celery_events *e)
{
    mono_t now = clock_now();
    channel_free(e->channel);
    e->channel = NULL;
    e->binding = e->consuming = false;
    e->next_attempt_at = now + backoff_down(&e->backoff, now, link_jitter(e->link));
}

static const char *fix_for(const struct loss *why)
{
    switch (why->code) {
    case AMQP_NOT_FOUND:
        return "start a Celery worker with -E, or set celery.event_exchange to Celery's "
               "event_exchange";
    case AMQP_ACCESS_REFUSED:
        return "grant read on the exchange and all permissions on harbinger.events.*, or set "
               "celery.event_exchange to \"\"";
    default: return "see RabbitMQ's log, or set celery.event_exchange to \"\"";
    }
}

/* Workers may report their durations themselves, so a refusal is no warning. It is logged once. */
static void on_closed(void *ctx, const struct loss *why)
{
    struct celery_events *e = ctx;
    if (why->kind == LOSS_CHANNEL) {
        bool is_news = e->problem[0] == '\0';
        loss_format(why, e->problem, sizeof e->problem);
        log_event(link_log(e->link), is_news ? LOG_INFO : LOG_DEBUG, "celery.no_events",
                  "exchange=" LOG_Q " reason=" LOG_Q " fix=" LOG_Q, e->exchange, e->problem,
                  fix_for(why));
    }
    e->wanted = e->wanted || e->consuming;
    back_off(e);
}

/* Someone has deleted the queue. */
static void on_cancel(void *ctx)
{
    on_closed(ctx, &(struct loss){.kind = LOSS_CANCEL});
}

static void on_bound(void *ctx, const amqp_method_t *reply)
{
    struct celery_events *e = ctx;
    mono_t now = clock_now();
    if (!e->consuming) {
        backoff_init(&e->backoff, RETRY_MIN, RETRY_MAX);
        log_event(link_log(e->link), LOG_INFO, "celery.events", "exchange=" LOG_Q " queue=" LOG_Q,
                  e->exchange, e->queue);
    }
    e->binding = false;
    e->consuming = true;
    e->problem[0] = '\0';
    e->next_attempt_at = now + REBIND_AFTER;
}

/* ---- an attempt ---- */

static amqp_table_entry_t number_argument(const char *name, int32_t value)
{
    return (amqp_table_entry_t){.key = lib_bytes(text_of(name)),
                                .value = {.kind = AMQP_FIELD_KIND_I32, .value.i32 = value}};
}

/* Each attempt uses a new name, because the queue of a lost connection may still be locked. */
static int declare_queue(struct celery_events *e)
{
    amqp_table_entry_t arguments[] = {
        number_argument("x-max-length", QUEUE_MAX_MESSAGES),
        number_argument("x-max-length-bytes", QUEUE_MAX_BYTES),
        number_argument("x-expires", QUEUE_EXPIRES_MS),
    };
    (void)snprintf(e->queue, sizeof e->queue, "harbinger.events.%016" PRIx64, random_seed());
    amqp_queue_declare_t declare = {
        .queue = lib_bytes(text_of(e->queue)),
        .exclusive = true,
        .auto_delete = true,
        .arguments = {.num_entries = ARRAY_SIZE(arguments), .entries = arguments},
    };
    return channel_call(e->channel, AMQP_QUEUE_DECLARE_METHOD, &declare, NULL);
}

/* The consumer comes before the bindings, so that RabbitMQ deletes the queue if it refuses them. */
static int open_queue(struct celery_events *e, struct conn *conn)
{
    struct channel_options options = {
        .max_message_bytes = RUNTIMES_EVENT_BYTES,
        .cut_larger = true,
        .on_closed = on_closed,
        .on_delivery = on_delivery,
        .on_cancel = on_cancel,
        .ctx = e,
    };
    amqp_basic_qos_t qos = {.prefetch_count = PREFETCH};
    int r = channel_new(conn, &options, &e->channel);
    if (r == 0)
        r = declare_queue(e);
    if (r == 0)
        r = channel_call(e->channel, AMQP_BASIC_QOS_METHOD, &qos, NULL);
    if (r < 0)
        return r;
    amqp_basic_consume_t consume = {.queue = lib_bytes(text_of(e->queue))};
    return channel_call(e->channel, AMQP_BASIC_CONSUME_METHOD, &consume, NULL);
}

static int bind_queue(struct celery_events *e)
{
    amqp_queue_bind_t bind = {
        .queue = lib_bytes(text_of(e->queue)),
        .exchange = lib_bytes(text_of(e->exchange)),
        .routing_key = lib_bytes(text_of(RUNTIMES_KEY_BATCH)),
    };
    int r = channel_call(e->channel, AMQP_QUEUE_BIND_METHOD, &bind, NULL);
    bind.routing_key = lib_bytes(text_of(RUNTIMES_KEY_SINGLE));
    return r < 0 ? r : channel_call(e->channel, AMQP_QUEUE_BIND_METHOD, &bind, on_bound);
}

void celery_events_tick(struct celery_events *e, mono_t now)
{
    if (e == NULL || !e->wanted || e->binding || now < e->next_attempt_at)
        return;
    struct conn *conn = link_conn(e->link);
    if (conn == NULL)
        return;
    e->wanted = false;
    e->binding = true;
    if ((e->channel == NULL && open_queue(e, conn) < 0) || bind_queue(e) < 0)
        back_off(e);
}

void celery_events_retry_now(struct celery_events *e)
{
    if (e == NULL)
        return;
    e->next_attempt_at = 0;
    e->wanted = e->wanted || e->consuming || e->problem[0] != '\0';
}

void celery_events_expect(struct celery_events *e, const struct message *m, struct text report_id)
{
    if (e == NULL)
        return;
    struct props props = message_props(m);
    if (props_header_text(&props, text_of("task")).n == 0 ||
        !runtimes_put(&e->runtimes, props_text(&props, PROP_CORRELATION_ID), report_id))
        return;
    e->wanted = true;
    if (e->channel == NULL)
        celery_events_tick(e, clock_now());
}

/* ---- life cycle ---- */

int celery_events_new(struct link *l, const char *exchange, struct pipeline *pipeline,
                      struct celery_events **out)
{
    struct celery_events *e = calloc(1, sizeof *e);
    if (e == NULL)
        return ERR_NOMEM;
    e->link = l;
    e->exchange = exchange;
    e->pipeline = pipeline;
    e->runtimes.seed = (struct hash_seed){random_seed(), random_seed()};
    backoff_init(&e->backoff, RETRY_MIN, RETRY_MAX);
    *out = e;
    return 0;
}

void celery_events_free(struct celery_events *e)
{
    if (e == NULL)
        return;
    channel_free(e->channel);
    runtimes_fini(&e->runtimes);
    free(e);
}

struct celery_events_stats celery_events_stats(const struct celery_events *e)
{
    if (e == NULL)
        return (struct celery_events_stats){.problem = ""};
    return (struct celery_events_stats){.consuming = e->consuming,
                                        .problem = e->problem,
                                        .messages = e->n_messages,
                                        .runtimes = e->n_runtimes};
}
