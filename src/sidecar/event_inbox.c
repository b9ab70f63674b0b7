#include "sidecar/event_inbox.h"

#include "base/array.h"
#include "base/err.h"
#include "core/pipeline/json_scan.h"
#include "io/amqp/inbox.h"
#include "io/amqp/lib.h"
#include "io/celery/runtimes.h"
#include "io/os/clock.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PREFETCH = 100, QUEUE_MAX_BYTES = 16 << 20 };

#define RETRY_MIN (2 * MONO_S)

#define KEY_HEARTBEAT "worker.heartbeat"
#define KEY_OFFLINE   "worker.offline"

/* With gevent and eventlet, Celery sends no batches. */
static const char *const all_keys[] = {
    RUNTIMES_KEY_BATCH, "task.succeeded", "task.started", "task.failed", "task.retried",
    "task.rejected",    "task.revoked",   KEY_HEARTBEAT,  KEY_OFFLINE,   NULL};
static_assert(sizeof all_keys <= sizeof((struct inbox_options *)0)->keys, "the inbox has room");

struct event_inbox {
    struct list node;
    char exchange[256];
    struct inbox inbox;
    struct audience audience;
    struct multimap by_worker;     /* struct listener */
    struct event_reader **readers; /* of the message that is being read */
    size_t n_readers, readers_cap;
    bool is_wanted; /* since the latest attempt began */
    bool has_tasks; /* it asks for their events */
    char problem[320];
};

static struct event_reader *reader_of(struct listener *l)
{
    return CONTAINER_OF(l, struct event_reader, listener);
}

static uint64_t worker_key(const char *worker, uint32_t pid)
{
    return hash_bytes(&(struct hash_seed){pid, 0}, worker, strlen(worker));
}

/* ---- messages ---- */

/* All events of a batch have the same sender, whose members come first. */
static void read_message(const struct message *m, struct event_message *out)
{
    struct text key = message_routing_key(m);
    out->kind = text_is(key, KEY_HEARTBEAT) ? EVENT_HEARTBEAT
                : text_is(key, KEY_OFFLINE) ? EVENT_OFFLINE
                                            : EVENTS_OF_TASKS;
    out->body = message_body(m);
    struct json_scan s = json_scan_start(out->body);
    (void)json_scan_first_element(&s);
    struct text event = {s.p, (size_t)(s.end - s.p)};
    worker_status_name(event, "hostname", out->worker, sizeof out->worker);
    double pid = worker_status_number(event, "pid", UINT32_MAX);
    out->pid = pid > 0 ? (uint32_t)pid : 0;
    s = json_scan_start(out->body);
    bool has_status = out->kind == EVENT_HEARTBEAT && json_scan_follow(&s, text_of("harbinger"));
    out->status = has_status ? json_scan_whole(s) : (struct text){NULL, 0};
}

/* If memory is short, the reader misses the message. */
static void collect(void *ctx, struct listener *l)
{
    struct event_inbox *in = ctx;
    size_t each = sizeof(struct event_reader *);
    if (array_reserve((void *)&in->readers, &in->readers_cap, in->n_readers + 1, each) == 0)
        in->readers[in->n_readers++] = reader_of(l);
}

static void collect_by_task(struct event_inbox *in, struct json_scan event)
{
    char scratch[JSON_SCAN_TEXT_BYTES];
    if (!json_scan_follow(&event, text_of("uuid")))
        return;
    struct text id = json_scan_text(event, scratch);
    for (size_t i = 0; i < in->n_readers; i++)
        if (in->readers[i]->has_task(in->readers[i]->ctx, id))
            return;
    for (struct list *node = in->audience.all.next; node != &in->audience.all; node = node->next) {
        struct listener *l = LIST_ENTRY(node, struct listener, node);
        if (reader_of(l)->has_task(reader_of(l)->ctx, id))
            audience_call(&in->audience, l, collect, in);
    }
}

static void collect_readers(struct event_inbox *in, const struct event_message *m)
{
    struct multimap_range known = multimap_find(&in->by_worker, worker_key(m->worker, m->pid));
    struct json_scan s = json_scan_start(m->body);
    in->n_readers = 0;
    audience_begin(&in->audience);
    if (in->audience.all.next->next == &in->audience.all) { /* the only queue gets everything */
        collect(in, LIST_ENTRY(in->audience.all.next, struct listener, node));
        return;
    }
    for (size_t i = 0; i < known.n; i++)
        audience_call(&in->audience, known.v[i].value, collect, in);
    if (m->status.n > 0)
        audience_named_by(&in->audience, m->status, collect, in);
    if (m->kind != EVENTS_OF_TASKS)
        return;
    if (json_scan_peek(&s) != '[')
        collect_by_task(in, s);
    for (bool more = json_scan_first_element(&s); more; more = json_scan_next_element(&s))
        collect_by_task(in, s);
}

/* The readers are collected first, because they change by_worker and forget the tasks that end. One that cannot be noted for
 * lack of memory is found again by the next status or task. */
static void on_message(void *ctx, const struct message *m)
{
    struct event_inbox *in = ctx;
    struct event_message message;
    read_message(m, &message);
    collect_readers(in, &message);
    uint64_t sender = worker_key(message.worker, message.pid);
    for (size_t i = 0; i < in->n_readers; i++) {
        struct event_reader *r = in->readers[i];
        if (r->on_message(r->ctx, &message))
            (void)multimap_add(&in->by_worker, sender, &r->listener);
    }
}

void event_inbox_forget(struct event_reader *r, const char *worker, uint32_t pid)
{
    multimap_remove(&r->inbox->by_worker, worker_key(worker, pid), &r->listener);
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
    struct event_inbox *in = ctx;
    if (why->kind == LOSS_CHANNEL && in->has_tasks) {
        bool is_news = in->problem[0] == '\0';
        loss_format(why, in->problem, sizeof in->problem);
        log_event(link_log(in->inbox.o.link), is_news ? LOG_INFO : LOG_DEBUG, "celery.no_events",
                  "exchange=" LOG_Q " reason=" LOG_Q " fix=" LOG_Q, in->exchange, in->problem,
                  fix_for(why));
    }
    in->is_wanted = in->is_wanted || in->inbox.is_open;
}

static void on_open(void *ctx)
{
    struct event_inbox *in = ctx;
    in->problem[0] = '\0';
    if (in->has_tasks)
        log_event(link_log(in->inbox.o.link), LOG_INFO, "celery.events",
                  "exchange=" LOG_Q " queue=" LOG_Q, in->exchange, in->inbox.queue);
}

void event_inbox_tick(struct event_inbox *in, mono_t now)
{
    if (!in->is_wanted || !inbox_is_due(&in->inbox, now))
        return;
    in->is_wanted = false;
    inbox_bind(&in->inbox);
}

/* A queue for the heartbeats alone is replaced. */
static void ask_for_tasks(struct event_inbox *in)
{
    struct inbox_options o = in->inbox.o;
    memcpy((void *)o.keys, (const void *)all_keys, sizeof all_keys);
    inbox_fini(&in->inbox);
    inbox_init(&in->inbox, &o);
    in->has_tasks = true;
}

void event_inbox_want(struct event_inbox *in, bool wants_tasks)
{
    if (wants_tasks && !in->has_tasks)
        ask_for_tasks(in);
    in->is_wanted = true;
    if (in->inbox.channel == NULL)
        event_inbox_tick(in, clock_now());
}

void event_inbox_retry_now(struct event_inbox *in)
{
    in->inbox.next_attempt_at = 0;
    in->is_wanted = in->is_wanted || in->inbox.is_open || in->problem[0] != '\0';
}

bool event_inbox_is_open(const struct event_inbox *in)
{
    return in->inbox.is_open && in->has_tasks;
}

const char *event_inbox_problem(const struct event_inbox *in)
{
    return in->problem;
}

/* ---- life cycle ---- */

static void free_if_unused(struct event_inbox *in)
{
    if (!list_empty(&in->audience.all))
        return;
    list_remove(&in->node);
    inbox_fini(&in->inbox);
    audience_fini(&in->audience);
    multimap_fini(&in->by_worker);
    free((void *)in->readers);
    free(in);
}

/* Returns NULL if memory is short. */
static struct event_inbox *create(struct event_inboxes *all, const char *exchange)
{
    struct event_inbox *in = calloc(1, sizeof *in);
    if (in == NULL)
        return NULL;
    (void)snprintf(in->exchange, sizeof in->exchange, "%s", exchange);
    inbox_init(&in->inbox, &(struct inbox_options){.link = all->link,
                                                   .prefix = "harbinger.events",
                                                   .exchange = in->exchange,
                                                   .keys = {KEY_HEARTBEAT, KEY_OFFLINE},
                                                   .prefetch = PREFETCH,
                                                   .max_message_bytes = RUNTIMES_EVENT_BYTES,
                                                   .max_queue_bytes = QUEUE_MAX_BYTES,
                                                   .retry_min_for = RETRY_MIN,
                                                   .on_message = on_message,
                                                   .on_open = on_open,
                                                   .on_closed = on_closed,
                                                   .ctx = in});
    audience_init(&in->audience);
    list_push_back(&all->all, &in->node);
    return in;
}

static struct event_inbox *find(const struct event_inboxes *all, const char *exchange)
{
    for (struct list *node = all->all.next; node != &all->all; node = node->next) {
        struct event_inbox *in = LIST_ENTRY(node, struct event_inbox, node);
        if (strcmp(in->exchange, exchange) == 0)
            return in;
    }
    return NULL;
}

int event_inbox_join(struct event_inboxes *all, const char *exchange, struct event_reader *r)
{
    struct event_inbox *in = find(all, exchange);
    if (in == NULL && (in = create(all, exchange)) == NULL)
        return ERR_NOMEM;
    if (audience_add(&in->audience, &r->listener, r->queue) < 0) {
        free_if_unused(in);
        return ERR_NOMEM;
    }
    r->inbox = in;
    return 0;
}

void event_inbox_leave(struct event_reader *r)
{
    multimap_remove_value(&r->inbox->by_worker, &r->listener);
    audience_remove(&r->inbox->audience, &r->listener);
    free_if_unused(r->inbox);
}
