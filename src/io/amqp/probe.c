#include "io/amqp/probe.h"

#include "base/err.h"
#include "io/amqp/channel.h"
#include "io/amqp/link.h"

#include <event2/event.h>
#include <stdlib.h>
#include <string.h>

#define ANSWER_FOR (10 * MONO_S)

#define NO_SUCH_BINDING "harbinger.permission-probe"

struct probe_call {
    struct probe *probe;
    struct channel *ch;
    struct event *deadline;
    void (*done)(void *ctx);
    void *ctx;
};

enum probe_result probe_result_of(enum probe_kind kind, const struct loss *why)
{
    if (why->kind != LOSS_CHANNEL)
        return PROBE_UNANSWERED;
    if (why->code == 403) {
        bool passed = kind == PROBE_WRITE_EXCHANGE &&
                      strstr(why->text, "not permitted on the default exchange") != NULL;
        return passed ? PROBE_GRANTED : PROBE_DENIED;
    }
    /* RabbitMQ also answers 404, with other words, about a queue whose node is down. */
    bool missing = why->code == 404 && strstr(why->text, "- no queue '") != NULL;
    if (missing && (kind == PROBE_READ_QUEUE || kind == PROBE_COUNT))
        return PROBE_MISSING;
    return kind == PROBE_COUNT ? PROBE_UNANSWERED : PROBE_GRANTED;
}

void probe_call_free(struct probe_call *c)
{
    if (c == NULL)
        return;
    channel_free(c->ch);
    if (c->deadline != NULL)
        event_free(c->deadline);
    free(c);
}

static void finish(struct probe_call *c, enum probe_result result)
{
    evtimer_del(c->deadline);
    channel_free(c->ch);
    c->ch = NULL;
    c->probe->result = result;
    c->done(c->ctx);
}

static void on_reply(void *ctx, const amqp_method_t *reply)
{
    struct probe_call *c = ctx;
    if (reply->id == AMQP_QUEUE_DECLARE_OK_METHOD) {
        const amqp_queue_declare_ok_t *ok = reply->decoded;
        c->probe->n_ready = ok->message_count;
        c->probe->n_consumers = ok->consumer_count;
    }
    finish(c, PROBE_GRANTED);
}

static void on_closed(void *ctx, const struct loss *why)
{
    struct probe_call *c = ctx;
    finish(c, probe_result_of(c->probe->kind, why));
}

static void on_deadline(evutil_socket_t fd, short what, void *ctx)
{
    finish(ctx, PROBE_UNANSWERED);
}

static amqp_bytes_t bytes_of(const char *text)
{
    return lib_bytes(text_of(text));
}

static int send_method(struct channel *ch, const struct probe *p)
{
    amqp_bytes_t name = bytes_of(p->name), key = bytes_of(NO_SUCH_BINDING);
    amqp_table_entry_t invalid = {.value = {.kind = AMQP_FIELD_KIND_UTF8, .value.bytes = key}};
    amqp_table_t arguments = {1, &invalid};
    switch (p->kind) {
    case PROBE_READ_QUEUE: {
        amqp_basic_consume_t m = {.queue = name, .arguments = arguments};
        invalid.key = bytes_of("x-priority");
        return channel_call(ch, AMQP_BASIC_CONSUME_METHOD, &m, on_reply);
    }
    case PROBE_WRITE_EXCHANGE: {
        amqp_exchange_unbind_t m = {.destination = name, .routing_key = key};
        return channel_call(ch, AMQP_EXCHANGE_UNBIND_METHOD, &m, on_reply);
    }
    case PROBE_CONFIGURE_QUEUE: {
        amqp_queue_declare_t m = {.queue = name, .durable = true, .arguments = arguments};
        invalid.key = bytes_of("x-expires");
        return channel_call(ch, AMQP_QUEUE_DECLARE_METHOD, &m, on_reply);
    }
    case PROBE_CONFIGURE_EXCHANGE: {
        amqp_exchange_declare_t m = {
            .exchange = name, .type = bytes_of("fanout"), .durable = true, .arguments = arguments};
        invalid =
            (amqp_table_entry_t){bytes_of("alternate-exchange"), {.kind = AMQP_FIELD_KIND_I32}};
        return channel_call(ch, AMQP_EXCHANGE_DECLARE_METHOD, &m, on_reply);
    }
    case PROBE_BIND: {
        amqp_queue_unbind_t m = {
            .queue = name, .exchange = bytes_of(p->exchange), .routing_key = key};
        return channel_call(ch, AMQP_QUEUE_UNBIND_METHOD, &m, on_reply);
    }
    case PROBE_COUNT: break;
    }
    amqp_queue_declare_t m = {.queue = name, .passive = true};
    return channel_call(ch, AMQP_QUEUE_DECLARE_METHOD, &m, on_reply);
}

int probe_send(struct link *l, struct probe *p, void (*done)(void *ctx), void *ctx,
               struct probe_call **out)
{
    struct conn *conn = link_conn(l);
    if (conn == NULL)
        return ERR_LOST;
    struct probe_call *c = malloc(sizeof *c);
    if (c == NULL)
        return ERR_NOMEM;
    *c = (struct probe_call){.probe = p, .done = done, .ctx = ctx};
    struct channel_options options = {.on_closed = on_closed, .ctx = c};
    struct timeval limit = mono_timeval(ANSWER_FOR);
    c->deadline = evtimer_new(link_base(l), on_deadline, c);
    int r = c->deadline != NULL && evtimer_add(c->deadline, &limit) == 0 ? 0 : ERR_NOMEM;
    if (r == 0)
        r = channel_new(conn, &options, &c->ch);
    if (r == 0)
        r = send_method(c->ch, p);
    if (r < 0)
        probe_call_free(c);
    else
        *out = c;
    return r;
}
