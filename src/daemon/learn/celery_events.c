#include "daemon/learn/celery_events.h"

#include "io/amqp/inbox.h"
#include "io/amqp/lib.h"
#include "io/os/clock.h"
#include "io/os/random.h"
#include "io/proxy/runtimes.h"

#include <stdlib.h>
#include <string.h>

enum { PREFETCH = 32, QUEUE_MAX_BYTES = 16 << 20 };

#define RETRY_MIN (2 * MONO_S)

struct celery_events {
    struct pipeline *pipeline;
    struct runtimes runtimes;

    struct inbox inbox;
    bool wanted; /* a task was forwarded since the latest attempt began */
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

static void count_failure(void *ctx, void *owner, struct text report_id, bool is_final)
{
    const struct celery_events *e = ctx;
    struct id id;
    (void)id_cut_key(&report_id);
    if (id_parse(report_id, &id) == 0)
        pipeline_meter_failure(e->pipeline, id.sequence, is_final, clock_now());
}

static void on_message(void *ctx, const struct message *m)
{
    struct celery_events *e = ctx;
    e->n_messages++;
    e->n_runtimes += runtimes_match(
        &e->runtimes, message_body(m),
        &(struct runtimes_sender){.ctx = e, .learn = report_runtime, .failed = count_failure});
}

/* ---- attempts ---- */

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
        log_event(link_log(e->inbox.o.link), is_news ? LOG_INFO : LOG_DEBUG, "celery.no_events",
                  "exchange=" LOG_Q " reason=" LOG_Q " fix=" LOG_Q, e->inbox.o.exchange, e->problem,
                  fix_for(why));
    }
    e->wanted = e->wanted || e->inbox.is_open;
}

static void on_open(void *ctx)
{
    struct celery_events *e = ctx;
    e->problem[0] = '\0';
    log_event(link_log(e->inbox.o.link), LOG_INFO, "celery.events",
              "exchange=" LOG_Q " queue=" LOG_Q, e->inbox.o.exchange, e->inbox.queue);
}

void celery_events_tick(struct celery_events *e, mono_t now)
{
    if (e == NULL || !e->wanted || !inbox_is_due(&e->inbox, now))
        return;
    e->wanted = false;
    inbox_bind(&e->inbox);
}

void celery_events_retry_now(struct celery_events *e)
{
    if (e == NULL)
        return;
    e->inbox.next_attempt_at = 0;
    e->wanted = e->wanted || e->inbox.is_open || e->problem[0] != '\0';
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
    if (e->inbox.channel == NULL)
        celery_events_tick(e, clock_now());
}

/* ---- life cycle ---- */

int celery_events_new(struct link *l, const char *exchange, struct pipeline *pipeline,
                      struct celery_events **out)
{
    struct celery_events *e = calloc(1, sizeof *e);
    if (e == NULL)
        return ERR_NOMEM;
    struct inbox_options o = {
        .link = l,
        .prefix = "harbinger.events",
        .exchange = exchange,
        .keys = {RUNTIMES_KEY_BATCH, RUNTIMES_KEY_SINGLE},
        .prefetch = PREFETCH,
        .max_message_bytes = RUNTIMES_EVENT_BYTES,
        .max_queue_bytes = QUEUE_MAX_BYTES,
        .retry_min_for = RETRY_MIN,
        .on_message = on_message,
        .on_open = on_open,
        .on_closed = on_closed,
        .ctx = e,
    };
    inbox_init(&e->inbox, &o);
    e->pipeline = pipeline;
    e->runtimes.seed = (struct hash_seed){random_seed(), random_seed()};
    *out = e;
    return 0;
}

void celery_events_free(struct celery_events *e)
{
    if (e == NULL)
        return;
    inbox_fini(&e->inbox);
    runtimes_fini(&e->runtimes);
    free(e);
}

struct celery_events_stats celery_events_stats(const struct celery_events *e)
{
    if (e == NULL)
        return (struct celery_events_stats){.problem = ""};
    return (struct celery_events_stats){.consuming = e->inbox.is_open,
                                        .problem = e->problem,
                                        .messages = e->n_messages,
                                        .runtimes = e->n_runtimes};
}
