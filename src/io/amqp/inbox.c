#include "io/amqp/inbox.h"

#include "io/amqp/channel.h"
#include "io/os/clock.h"
#include "io/os/random.h"
#include "io/os/timer.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    QUEUE_MAX_MESSAGES = 10000,
    QUEUE_EXPIRES_MS = 60000, /* removes a queue that never gets a consumer, as after a restore */
};

#define RETRY_MAX    (600 * MONO_S) /* RabbitMQ logs each refusal as an error */
#define REBIND_AFTER (60 * MONO_S)
#define ACKS_WITHIN  (250 * MONO_MS)

/* ---- what RabbitMQ says ---- */

/* A lone ack wakes as many of RabbitMQ's processes as a publish does. So one ack covers many deliveries. */
static void on_delivery(void *ctx, uint64_t tag, bool redelivered, struct message *m)
{
    struct inbox *in = ctx;
    if (2 * (tag - in->acked_tag) >= in->o.prefetch)
        timer_soon(in->ack_timer);
    else if (in->latest_tag == in->acked_tag)
        timer_in(in->ack_timer, ACKS_WITHIN);
    in->latest_tag = tag;
    in->o.on_message(in->o.ctx, m);
    message_free(m);
}

static void on_ack_due(evutil_socket_t fd, short what, void *ctx)
{
    struct inbox *in = ctx;
    amqp_basic_ack_t ack = {.delivery_tag = in->latest_tag, .multiple = true};
    if (in->latest_tag == in->acked_tag)
        return;
    in->acked_tag = in->latest_tag;
    if (channel_send(in->channel, AMQP_BASIC_ACK_METHOD, &ack) == ERR_NOMEM)
        channel_abort(in->channel, &(struct loss){.kind = LOSS_NOMEM});
}

static void on_returned(void *ctx, uint16_t code, struct text why, struct message *m)
{
    struct inbox *in = ctx;
    message_free(m);
    in->o.on_returned(in->o.ctx);
}

static void back_off(struct inbox *in, const struct loss *why)
{
    mono_t now = clock_now();
    in->o.on_closed(in->o.ctx, why);
    inbox_fini(in);
    in->next_attempt_at = now + backoff_down(&in->backoff, now, link_jitter(in->o.link));
}

void inbox_fail(struct inbox *in, const struct loss *why)
{
    if (why->kind != LOSS_CHANNEL) /* nothing was refused, and the link has its own backoff */
        backoff_init(&in->backoff, in->o.retry_min_for, RETRY_MAX);
    back_off(in, why);
}

static void on_closed(void *ctx, const struct loss *why)
{
    inbox_fail(ctx, why);
}

static void on_cancel(void *ctx)
{
    inbox_fail(ctx, &(struct loss){.kind = LOSS_CANCEL, .text = "its queue was deleted"});
}

/* The queue of a failed node keeps its bindings, and RabbitMQ nacks every message that is routed to it. That would reach the
 * publishers of an exchange that is not Harbinger's own. */
static void unbind_previous(struct inbox *in)
{
    amqp_queue_unbind_t unbind = {.queue = lib_string(in->last_bound),
                                  .exchange = lib_string(in->o.exchange)};
    for (const char *const *key = in->o.keys; *key != NULL; key++) {
        unbind.routing_key = lib_string(*key);
        if (channel_call(in->channel, AMQP_QUEUE_UNBIND_METHOD, &unbind, NULL) < 0)
            return;
    }
}

static void on_bound(void *ctx, const amqp_method_t *reply)
{
    struct inbox *in = ctx;
    in->is_binding = false;
    in->next_attempt_at = clock_now() + REBIND_AFTER;
    if (in->is_open)
        return;
    if (!in->o.declares_exchange && in->last_bound[0] != '\0')
        unbind_previous(in);
    memcpy(in->last_bound, in->queue, sizeof in->last_bound);
    in->is_open = true;
    backoff_up(&in->backoff, clock_now());
    in->o.on_open(in->o.ctx);
}

/* ---- an attempt ---- */

static amqp_table_entry_t number_argument(const char *name, int32_t value)
{
    return (amqp_table_entry_t){.key = lib_string(name),
                                .value = {.kind = AMQP_FIELD_KIND_I32, .value.i32 = value}};
}

static amqp_table_entry_t text_argument(const char *name, const char *value)
{
    return (amqp_table_entry_t){
        .key = lib_string(name),
        .value = {.kind = AMQP_FIELD_KIND_UTF8, .value.bytes = lib_string(value)}};
}

/* Each attempt uses a new name, because the queue of a lost connection may still have its consumer. The texts override the
 * vhost's defaults and policies. No exchange has the queue's name, so a dropped message reaches nobody's dead letters. */
static int declare_queue(struct inbox *in)
{
    bool has_locator = server_version_at_least(link_server_version(in->o.link), 4, 0);
    (void)snprintf(in->queue, sizeof in->queue, "%s.%016" PRIx64, in->o.prefix, random_seed());
    amqp_table_entry_t arguments[] = {
        number_argument("x-max-length", in->o.max_queue_messages > 0 ? in->o.max_queue_messages
                                                                     : QUEUE_MAX_MESSAGES),
        number_argument("x-max-length-bytes", in->o.max_queue_bytes),
        number_argument("x-expires", QUEUE_EXPIRES_MS),
        text_argument("x-queue-type", "classic"),
        text_argument("x-overflow", "drop-head"),
        text_argument("x-dead-letter-exchange", in->queue),
        text_argument("x-queue-leader-locator", "client-local"), /* must be the last */
    };
    amqp_queue_declare_t declare = {
        .queue = lib_string(in->queue),
        .durable = true, /* RabbitMQ 4.3 refuses a transient queue that is not exclusive */
        .auto_delete = true,
        .arguments = {.num_entries = (int)ARRAY_SIZE(arguments) - (has_locator ? 0 : 1),
                      .entries = arguments},
    };
    return channel_call(in->channel, AMQP_QUEUE_DECLARE_METHOD, &declare, NULL);
}

/* The consumer comes before the bindings, so that RabbitMQ deletes the queue if it refuses them. */
static int open_queue(struct inbox *in, struct conn *conn)
{
    struct channel_options options = {
        .max_message_bytes = in->o.max_message_bytes,
        .cut_larger = true,
        .on_closed = on_closed,
        .on_delivery = on_delivery,
        .on_returned = in->o.on_returned != NULL ? on_returned : NULL,
        .on_cancel = on_cancel,
        .ctx = in,
    };
    amqp_basic_qos_t qos = {.prefetch_count = in->o.prefetch};
    in->ack_timer = timer_new(link_base(in->o.link), on_ack_due, in);
    int r = in->ack_timer != NULL ? channel_new(conn, &options, &in->channel) : ERR_NOMEM;
    if (r == 0)
        r = declare_queue(in);
    if (r == 0)
        r = channel_call(in->channel, AMQP_BASIC_QOS_METHOD, &qos, NULL);
    amqp_basic_consume_t consume = {.queue = lib_string(in->queue), .exclusive = true};
    return r < 0 ? r : channel_call(in->channel, AMQP_BASIC_CONSUME_METHOD, &consume, NULL);
}

/* The exchange must not end with its last queue. If RabbitMQ 4.3 deletes an exchange while a queue is being bound to it, each later
 * declare or delete of that name ends the connection with an internal error. RabbitMQ refuses to redeclare an existing exchange without
 * auto-delete, so the exchange is bound to itself instead, with a key that no message has. */
static int declare_exchange(struct inbox *in)
{
    amqp_exchange_declare_t declare = {
        .exchange = lib_string(in->o.exchange),
        .type = lib_string("direct"),
        .durable = true,
        .auto_delete = true,
    };
    amqp_exchange_bind_t keep = {.source = declare.exchange,
                                 .destination = declare.exchange,
                                 .routing_key = lib_string("keep")};
    int r = channel_call(in->channel, AMQP_EXCHANGE_DECLARE_METHOD, &declare, NULL);
    return r < 0 ? r : channel_call(in->channel, AMQP_EXCHANGE_BIND_METHOD, &keep, NULL);
}

static int bind_queue(struct inbox *in)
{
    amqp_queue_bind_t bind = {.queue = lib_string(in->queue),
                              .exchange = lib_string(in->o.exchange)};
    int r = in->o.declares_exchange ? declare_exchange(in) : 0;
    for (const char *const *key = in->o.keys; r == 0 && *key != NULL; key++) {
        bind.routing_key = lib_string(*key);
        r = channel_call(in->channel, AMQP_QUEUE_BIND_METHOD, &bind,
                         key[1] == NULL ? on_bound : NULL);
    }
    return r;
}

bool inbox_is_due(const struct inbox *in, mono_t now)
{
    return !in->is_binding && now >= in->next_attempt_at && link_is_up(in->o.link);
}

void inbox_bind(struct inbox *in)
{
    struct conn *conn = link_conn(in->o.link);
    int r = in->channel == NULL ? open_queue(in, conn) : 0;
    if (r == 0)
        r = bind_queue(in);
    in->is_binding = true;
    if (r < 0) {
        struct loss why = channel_refusal(conn, r);
        back_off(in, &why);
    }
}

/* ---- life cycle ---- */

void inbox_init(struct inbox *in, const struct inbox_options *o)
{
    *in = (struct inbox){.o = *o};
    backoff_init(&in->backoff, o->retry_min_for, RETRY_MAX);
}

void inbox_fini(struct inbox *in)
{
    channel_free(in->channel);
    timer_free(in->ack_timer);
    in->channel = NULL;
    in->ack_timer = NULL;
    in->is_binding = in->is_open = false;
    in->latest_tag = in->acked_tag = 0;
}
