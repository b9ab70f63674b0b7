#include "daemon/replicas/mailbox.h"

#include "core/replica/bulletin.h"
#include "core/replica/roll_call.h"
#include "io/amqp/channel.h"
#include "io/os/clock.h"
#include "io/os/random.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    PREFETCH = 8,
    QUEUE_MAX_MESSAGES = 10000,
    QUEUE_MAX_BYTES = 64 << 20,
    QUEUE_EXPIRES_MS = 60000, /* removes a queue that the daemon may declare but not consume */
    UNSENT_BYTES = 1 << 20,   /* with more on the connection, jobs go first */
    KEY_BYTES = 17,
};

#define RETRY_MIN (1 * MONO_S)
#define RETRY_MAX (600 * MONO_S) /* RabbitMQ logs each refusal as an error */
/* RabbitMQ does not tell a consumer that the exchange was deleted, and the bindings with it. */
#define REBIND_AFTER (60 * MONO_S)

static struct text key_for(uint64_t id, char out[KEY_BYTES])
{
    if (id == MAILBOX_ALL)
        return text_of("all");
    (void)snprintf(out, KEY_BYTES, "%016" PRIx64, id);
    return text_of(out);
}

/* ---- events ---- */

static void on_delivery(void *ctx, uint64_t tag, bool redelivered, struct message *message)
{
    struct mailbox *m = ctx;
    amqp_basic_ack_t ack = {.delivery_tag = tag};
    /* Only the echo of an own bulletin shows that publishing is permitted too. */
    if (m->on_bulletin(m->ctx, message))
        m->problem[0] = '\0';
    message_free(message);
    if (channel_send(m->in, AMQP_BASIC_ACK_METHOD, &ack) == ERR_NOMEM)
        channel_abort(m->in, &(struct loss){.kind = LOSS_NOMEM});
}

static void back_off(struct mailbox *m)
{
    mono_t now = clock_now();
    mailbox_fini(m);
    m->next_attempt_at = now + backoff_down(&m->backoff, now, link_jitter(m->consume));
}

/* A missing exchange is no problem: it was deleted with the last queue, and the next attempt declares it. */
static void on_closed(void *ctx, const struct loss *why)
{
    struct mailbox *m = ctx;
    back_off(m);
    if (why->kind != LOSS_CHANNEL) { /* the link has its own backoff */
        backoff_init(&m->backoff, RETRY_MIN, RETRY_MAX);
        m->next_attempt_at = clock_now() + RETRY_MIN / 2;
        return;
    }
    if (why->code == AMQP_NOT_FOUND)
        return;
    bool is_news = m->problem[0] == '\0';
    loss_format(why, m->problem, sizeof m->problem);
    log_event(link_log(m->consume), is_news ? LOG_WARN : LOG_DEBUG, "replicas.unavailable",
              "exchange=" LOG_Q " reason=" LOG_Q " effect=" LOG_Q " fix=" LOG_Q, m->exchange,
              m->problem, "replicas share neither samples nor a backlog",
              "grant configure, write and read on names that begin with this exchange's, or set "
              "reports.share to false");
}

/* Someone has deleted the queue. */
static void on_cancel(void *ctx)
{
    on_closed(ctx, &(struct loss){.kind = LOSS_CANCEL});
}

static void on_bound(void *ctx, const amqp_method_t *reply)
{
    struct mailbox *m = ctx;
    bool was_bound = m->bound;
    m->binding = false;
    m->bound = true;
    m->next_attempt_at = clock_now() + REBIND_AFTER;
    if (was_bound)
        return;
    backoff_up(&m->backoff, clock_now());
    m->on_open(m->ctx);
}

/* ---- an attempt ---- */

static amqp_table_entry_t number_argument(const char *name, int32_t value)
{
    return (amqp_table_entry_t){.key = lib_bytes(text_of(name)),
                                .value = {.kind = AMQP_FIELD_KIND_I32, .value.i32 = value}};
}

/* Each attempt uses a new name, because the queue of a lost connection may still be locked. */
static int consume_queue(struct mailbox *m)
{
    amqp_table_entry_t arguments[] = {
        number_argument("x-max-length", QUEUE_MAX_MESSAGES),
        number_argument("x-max-length-bytes", QUEUE_MAX_BYTES),
        number_argument("x-expires", QUEUE_EXPIRES_MS),
    };
    (void)snprintf(m->queue, sizeof m->queue, "%s.%016" PRIx64, m->exchange, random_seed());
    amqp_queue_declare_t declare = {
        .queue = lib_bytes(text_of(m->queue)),
        .exclusive = true,
        .auto_delete = true,
        .arguments = {.num_entries = ARRAY_SIZE(arguments), .entries = arguments},
    };
    amqp_basic_qos_t qos = {.prefetch_count = PREFETCH};
    amqp_basic_consume_t consume = {.queue = declare.queue};
    int r = channel_call(m->in, AMQP_QUEUE_DECLARE_METHOD, &declare, NULL);
    if (r == 0)
        r = channel_call(m->in, AMQP_BASIC_QOS_METHOD, &qos, NULL);
    return r < 0 ? r : channel_call(m->in, AMQP_BASIC_CONSUME_METHOD, &consume, NULL);
}

/* The consumer comes before the bindings, so that RabbitMQ deletes the queue if it refuses them. */
static int open_channels(struct mailbox *m)
{
    struct channel_options options = {
        .max_message_bytes = BULLETIN_MAX_BYTES,
        .cut_larger = true,
        .on_closed = on_closed,
        .on_delivery = on_delivery,
        .on_cancel = on_cancel,
        .ctx = m,
    };
    int r = channel_new(link_conn(m->consume), &options, &m->in);
    if (r == 0)
        r = channel_new(link_conn(m->publish), &options, &m->out);
    return r < 0 ? r : consume_queue(m);
}

static int bind_queue(struct mailbox *m)
{
    char key[KEY_BYTES];
    amqp_exchange_declare_t declare = {
        .exchange = lib_bytes(text_of(m->exchange)),
        .type = lib_bytes(text_of("direct")),
        .durable = true,
        .auto_delete = true,
    };
    amqp_queue_bind_t bind = {
        .queue = lib_bytes(text_of(m->queue)),
        .exchange = declare.exchange,
        .routing_key = lib_bytes(key_for(m->id, key)),
    };
    int r = channel_call(m->in, AMQP_EXCHANGE_DECLARE_METHOD, &declare, NULL);
    if (r == 0)
        r = channel_call(m->in, AMQP_QUEUE_BIND_METHOD, &bind, NULL);
    bind.routing_key = lib_bytes(text_of(ROLL_CALL_KEY));
    if (r == 0)
        r = channel_call(m->in, AMQP_QUEUE_BIND_METHOD, &bind, NULL);
    bind.routing_key = lib_bytes(key_for(MAILBOX_ALL, key));
    return r < 0 ? r : channel_call(m->in, AMQP_QUEUE_BIND_METHOD, &bind, on_bound);
}

void mailbox_tick(struct mailbox *m, mono_t now)
{
    if (m->binding || now < m->next_attempt_at || !link_is_up(m->consume) ||
        !link_is_up(m->publish))
        return;
    m->binding = true;
    if ((m->in == NULL && open_channels(m) < 0) || bind_queue(m) < 0)
        back_off(m);
}

void mailbox_retry_now(struct mailbox *m)
{
    m->next_attempt_at = 0;
}

/* ---- sending ---- */

bool mailbox_is_open(const struct mailbox *m)
{
    return m->bound && channel_is_open(m->out);
}

bool mailbox_can_send(const struct mailbox *m)
{
    return mailbox_is_open(m) && !link_is_blocked(m->publish) &&
           link_pending_bytes(m->publish) < UNSENT_BYTES;
}

bool mailbox_send(struct mailbox *m, uint64_t to, struct text bytes)
{
    static const char no_properties[2] = {0};
    char key[KEY_BYTES];
    struct codec_content content = {{no_properties, sizeof no_properties}, bytes};
    return mailbox_is_open(m) &&
           channel_publish(m->out, text_of(m->exchange), key_for(to, key), &content) == 0;
}

/* ---- life cycle ---- */

void mailbox_init(struct mailbox *m, const struct conf *daemon_conf)
{
    conf_replicas_exchange(daemon_conf, m->exchange);
    backoff_init(&m->backoff, RETRY_MIN, RETRY_MAX);
}

void mailbox_fini(struct mailbox *m)
{
    channel_free(m->in);
    channel_free(m->out);
    m->in = m->out = NULL;
    m->binding = m->bound = false;
}
