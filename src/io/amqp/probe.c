#include "io/amqp/probe.h"

#include "base/err.h"
#include "io/amqp/channel.h"
#include "io/amqp/link.h"
#include "io/os/timer.h"

#include <event2/event.h>
#include <stdlib.h>
#include <string.h>

#define NO_SUCH_BINDING "harbinger.permission-probe"

struct probe_call {
    struct probe *probe;
    struct link *link;
    bool is_quiet; /* the question under way */
    struct channel *ch;
    struct event *deadline;
    void (*done)(void *ctx);
    void *ctx;
};

/* What it means that the probe's channel has ended for this reason. Pure. */
static enum probe_result probe_result_of(enum probe_kind kind, const struct loss *why)
{
    if (why->kind != LOSS_CHANNEL)
        return PROBE_UNANSWERED;
    if (why->code == 403) {
        bool passed = kind == PROBE_WRITE_EXCHANGE &&
                      strstr(why->text, "not permitted on the default exchange") != NULL;
        return passed ? PROBE_GRANTED : PROBE_DENIED;
    }
    /* RabbitMQ also answers 404, with other words, about a queue whose node is down. */
    bool missing = loss_says_missing(why);
    if (missing && (kind == PROBE_READ_QUEUE || kind == PROBE_COUNT))
        return PROBE_MISSING;
    return kind == PROBE_COUNT ? PROBE_UNANSWERED : PROBE_GRANTED;
}

void probe_call_free(struct probe_call *c)
{
    if (c == NULL)
        return;
    channel_free(c->ch);
    timer_free(c->deadline);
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

static int ask(struct probe_call *c, const char *readable);

static void on_closed(void *ctx, const struct loss *why)
{
    struct probe_call *c = ctx;
    if (!c->is_quiet)
        finish(c, probe_result_of(c->probe->kind, why));
    else if (why->kind != LOSS_CHANNEL || ask(c, NULL) < 0)
        finish(c, PROBE_UNANSWERED);
}

static void on_deadline(evutil_socket_t fd, short what, void *ctx)
{
    finish(ctx, PROBE_UNANSWERED);
}

static int send_method(struct channel *ch, const struct probe *p)
{
    amqp_bytes_t name = lib_string(p->name), key = lib_string(NO_SUCH_BINDING);
    amqp_table_entry_t invalid = {.value = {.kind = AMQP_FIELD_KIND_UTF8, .value.bytes = key}};
    amqp_table_t arguments = {1, &invalid};
    switch (p->kind) {
    case PROBE_READ_QUEUE: {
        amqp_basic_consume_t m = {.queue = name, .arguments = arguments};
        invalid.key = lib_string("x-priority");
        return channel_call(ch, AMQP_BASIC_CONSUME_METHOD, &m, on_reply);
    }
    case PROBE_WRITE_EXCHANGE: {
        amqp_exchange_unbind_t m = {.destination = name, .routing_key = key};
        return channel_call(ch, AMQP_EXCHANGE_UNBIND_METHOD, &m, on_reply);
    }
    case PROBE_CONFIGURE_QUEUE: {
        amqp_queue_declare_t m = {.queue = name, .durable = true, .arguments = arguments};
        invalid.key = lib_string("x-expires");
        return channel_call(ch, AMQP_QUEUE_DECLARE_METHOD, &m, on_reply);
    }
    case PROBE_CONFIGURE_EXCHANGE: {
        amqp_exchange_declare_t m = {.exchange = name,
                                     .type = lib_string("fanout"),
                                     .durable = true,
                                     .arguments = arguments};
        invalid =
            (amqp_table_entry_t){lib_string("alternate-exchange"), {.kind = AMQP_FIELD_KIND_I32}};
        return channel_call(ch, AMQP_EXCHANGE_DECLARE_METHOD, &m, on_reply);
    }
    case PROBE_BIND: {
        amqp_queue_unbind_t m = {
            .queue = name, .exchange = lib_string(p->exchange), .routing_key = key};
        return channel_call(ch, AMQP_QUEUE_UNBIND_METHOD, &m, on_reply);
    }
    case PROBE_COUNT: break;
    }
    amqp_queue_declare_t m = {.queue = name, .passive = true};
    return channel_call(ch, AMQP_QUEUE_DECLARE_METHOD, &m, on_reply);
}

/* RabbitMQ checks the default exchange under this name. */
#define DEFAULT_EXCHANGE "amq.default"

static int send_quietly(struct channel *ch, const struct probe *p, const char *readable)
{
    bool reads = p->kind == PROBE_READ_QUEUE;
    amqp_exchange_unbind_t m = {
        .destination = lib_string(reads || p->name[0] == '\0' ? DEFAULT_EXCHANGE : p->name),
        .source = lib_string(reads ? p->name : readable),
        .routing_key = lib_string(NO_SUCH_BINDING)};
    return channel_call(ch, AMQP_EXCHANGE_UNBIND_METHOD, &m, on_reply);
}

static int ask(struct probe_call *c, const char *readable)
{
    struct channel_options options = {.on_closed = on_closed, .ctx = c};
    struct conn *conn = link_conn(c->link);
    enum probe_kind kind = c->probe->kind;
    channel_free(c->ch);
    c->ch = NULL;
    c->is_quiet = readable != NULL && (kind == PROBE_READ_QUEUE || kind == PROBE_WRITE_EXCHANGE);
    int r = conn != NULL ? channel_new(conn, &options, &c->ch) : ERR_LOST;
    if (r < 0)
        return r;
    return c->is_quiet ? send_quietly(c->ch, c->probe, readable) : send_method(c->ch, c->probe);
}

int probe_send(struct link *l, struct probe *p, const char *readable, void (*done)(void *ctx),
               void *ctx, struct probe_call **out)
{
    struct probe_call *c = malloc(sizeof *c);
    if (c == NULL)
        return ERR_NOMEM;
    *c = (struct probe_call){.probe = p, .link = l, .done = done, .ctx = ctx};
    c->deadline = timer_new(link_base(l), on_deadline, c);
    int r = c->deadline != NULL && timer_in(c->deadline, CHANNEL_ANSWER_FOR) ? 0 : ERR_NOMEM;
    if (r == 0)
        r = ask(c, readable);
    if (r < 0)
        probe_call_free(c);
    else
        *out = c;
    return r;
}
