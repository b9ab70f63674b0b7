/* What is said on channel 0: the handshake, alarms, a new secret, and close. */
#include "io/amqp/conn_internal.h"

#include "base/err.h"
#include "io/amqp/wire.h"
#include "base/num.h"

#include <event2/event.h>

#include <stdio.h>
#include <string.h>

static int say(struct conn *c, amqp_method_number_t id, void *decoded)
{
    conn_wake(c);
    return codec_put_method(&c->tx, 0, id, decoded);
}

static amqp_table_entry_t flag(const char *name)
{
    return (amqp_table_entry_t){
        .key = lib_string(name),
        .value = {.kind = AMQP_FIELD_KIND_BOOLEAN, .value = {.boolean = 1}},
    };
}

static amqp_table_entry_t words(const char *name, const char *value)
{
    return (amqp_table_entry_t){
        .key = lib_string(name),
        .value = {.kind = AMQP_FIELD_KIND_UTF8, .value = {.bytes = lib_string(value)}},
    };
}

/* True when `word` is one of the space-separated mechanisms. */
static bool offers(struct text mechanisms, struct text word)
{
    for (struct text one; (one = text_cut(&mechanisms, ' ')).p != NULL;)
        if (text_equal(one, word))
            return true;
    return false;
}

static int say_start_ok(struct conn *c, struct text mechanism)
{
    /* Without these RabbitMQ hides alarms, cancels and nacks from us. */
    amqp_table_entry_t capabilities[] = {
        flag("authentication_failure_close"), flag("basic.nack"),
        flag("connection.blocked"),           flag("consumer_cancel_notify"),
        flag("exchange_exchange_bindings"),   flag("publisher_confirms"),
    };
    amqp_table_entry_t properties[] = {
        words("product", "harbinger"),
        words("version", HARBINGER_VERSION),
        words("platform", "C"),
        words("connection_name", c->name),
        {.key = lib_string("capabilities"),
         .value = {.kind = AMQP_FIELD_KIND_TABLE,
                   .value = {.table = {ARRAY_SIZE(capabilities), capabilities}}}},
    };
    /* EXTERNAL sends nothing: the client certificate names the user. */
    struct text response = {c->login.p, c->uri.mechanism == URI_EXTERNAL ? 0 : c->login.n};
    amqp_connection_start_ok_t ok = {
        .client_properties = {ARRAY_SIZE(properties), properties},
        .mechanism = lib_bytes(mechanism),
        .response = lib_bytes(response),
        .locale = lib_string("en_US"),
    };
    size_t before = c->tx.n;
    conn_wake(c);
    int r = codec_put_long_method(&c->tx, AMQP_CONNECTION_START_OK_METHOD, &ok,
                                  CODEC_FRAME_MIN + response.n);
    c->login_bytes = c->tx.n - before;
    buf_wipe(&c->login);
    return r;
}

void conn_explain_login(const struct conn *c, struct loss *why)
{
    bool hung_up = c->sm.state == CONN_TUNE && why->code == 0 && why->kind != LOSS_CLOSED;
    if (hung_up && c->login_bytes > server_version_frame_min(c->version))
        snprintf(why->text, sizeof why->text,
                 "RabbitMQ did not answer a login of %zu bytes; for a password this long, set "
                 "initial_frame_max in rabbitmq.conf to at least that",
                 c->login_bytes);
}

/* A string among the server's properties; empty when it is missing. */
static struct text property(const amqp_table_t *properties, const char *name)
{
    for (int i = 0; i < properties->num_entries; i++) {
        const amqp_table_entry_t *e = &properties->entries[i];
        if (e->value.kind == AMQP_FIELD_KIND_UTF8 && text_is(lib_text(e->key), name))
            return lib_text(e->value.value.bytes);
    }
    return text_of("");
}

/* The version numbers of other brokers say nothing about RabbitMQ's behaviour. Commercial editions have
 * RabbitMQ somewhere in their name. */
static struct server_version version_of(const amqp_table_t *properties)
{
    static const char name[] = "RabbitMQ";
    struct text product = property(properties, "product");
    if (memmem(product.p, product.n, name, sizeof name - 1) == NULL)
        return (struct server_version){0};
    return server_version_parse(property(properties, "version"));
}

static int on_start(struct conn *c, const amqp_connection_start_t *start)
{
    struct text mechanism = text_of(c->uri.mechanism == URI_EXTERNAL ? "EXTERNAL" : "PLAIN");
    if (start->version_major != 0 || start->version_minor != 9)
        return ERR_PROTOCOL;
    if (!offers(lib_text(start->mechanisms), mechanism)) {
        conn_fail(c, LOSS_ACCESS, "the broker does not offer the mechanism %s", mechanism.p);
        return 0;
    }
    c->version = version_of(&start->server_properties);
    struct text cluster = property(&start->server_properties, "cluster_name");
    (void)snprintf(c->cluster_name, sizeof c->cluster_name, "%.*s", (int)cluster.n, cluster.p);
    sm_move(&c->sm, CONN_TUNE);
    return say_start_ok(c, mechanism);
}

/* 0 means no limit on either side. */
static uint32_t smaller(uint32_t ours, uint32_t theirs)
{
    return theirs == 0 || ours < theirs ? ours : theirs;
}

static uint32_t wanted(int64_t given, uint32_t most)
{
    return given > 0 && given < most ? (uint32_t)given : most;
}

/* As RabbitMQ's own clients: the smaller one; if one side wants none, the other's. */
static int negotiate_heartbeat(const struct conn *c, int theirs)
{
    int ours = c->uri.heartbeat_s >= 0 ? c->uri.heartbeat_s : c->o.heartbeat_s;
    if (ours == 0 || theirs == 0)
        return ours > theirs ? ours : theirs;
    return ours < theirs ? ours : theirs;
}

static int on_tune(struct conn *c, const amqp_connection_tune_t *tune)
{
    uint32_t ours = c->o.frame_max > 0 ? c->o.frame_max : CODEC_FRAME_MAX;
    if (c->uri.frame_max > 0)
        ours = (uint32_t)c->uri.frame_max;
    ours = maximum(ours, server_version_frame_min(c->version));
    c->frame_max = smaller(ours, tune->frame_max);
    c->frames_are_largest = c->frame_max == tune->frame_max;
    unsigned channels = c->o.has_many_channels ? CONN_CHANNELS : CONN_USUAL_CHANNELS;
    c->channel_max = (uint16_t)smaller(wanted(c->uri.channel_max, channels), tune->channel_max);
    c->heartbeat_s = negotiate_heartbeat(c, tune->heartbeat);
    if (c->frame_max < CODEC_FRAME_MIN)
        return ERR_PROTOCOL;
    amqp_connection_tune_ok_t ok = {
        .channel_max = c->channel_max,
        .frame_max = c->frame_max,
        .heartbeat = (uint16_t)c->heartbeat_s,
    };
    amqp_connection_open_t open = {
        .virtual_host = lib_string(c->uri.vhost),
        .capabilities = lib_string(""),
    };
    sm_move(&c->sm, CONN_OPEN);
    conn_start_beat(c);
    int r = say(c, AMQP_CONNECTION_TUNE_OK_METHOD, &ok);
    return r < 0 ? r : say(c, AMQP_CONNECTION_OPEN_METHOD, &open);
}

static int on_open_ok(struct conn *c)
{
    sm_move(&c->sm, CONN_UP);
    event_del(c->deadline);
    c->o.on_up(c->o.ctx);
    return 0;
}

static int on_close(struct conn *c, const amqp_connection_close_t *close)
{
    bool refused = c->sm.state < CONN_UP && (close->reply_code == 403 || close->reply_code == 530);
    struct loss why = {.kind = refused ? LOSS_ACCESS : LOSS_CONNECTION, .code = close->reply_code};
    snprintf(why.text, sizeof why.text, "%.*s", (int)close->reply_text.len,
             (char *)close->reply_text.bytes);
    if (c->sm.state == CONN_CLOSING)
        why.kind = LOSS_CLOSED;

    /* A courtesy: the broker ends the connection in any case, so it is worth one try and no
     * waiting. */
    amqp_connection_close_ok_t ok = {0};
    if (say(c, AMQP_CONNECTION_CLOSE_OK_METHOD, &ok) == 0)
        conn_push_output(c);
    conn_finish(c, &why);
    return 0;
}

static int on_blocked(struct conn *c, bool blocked, struct text reason)
{
    char words_of[256];
    snprintf(words_of, sizeof words_of, "%.*s", (int)reason.n, reason.p);
    c->blocked = blocked;
    if (c->o.on_blocked != NULL)
        c->o.on_blocked(c->o.ctx, blocked, words_of);
    return 0;
}

/* What may come on channel 0, and when. */
static int handle_in_state(struct conn *c, const amqp_method_t *m)
{
    switch (m->id) {
    case AMQP_CONNECTION_START_METHOD:
        return c->sm.state == CONN_START ? on_start(c, m->decoded) : ERR_PROTOCOL;
    case AMQP_CONNECTION_TUNE_METHOD:
        return c->sm.state == CONN_TUNE ? on_tune(c, m->decoded) : ERR_PROTOCOL;
    case AMQP_CONNECTION_OPEN_OK_METHOD:
        return c->sm.state == CONN_OPEN ? on_open_ok(c) : ERR_PROTOCOL;
    case AMQP_CONNECTION_CLOSE_METHOD: return on_close(c, m->decoded);
    case AMQP_CONNECTION_CLOSE_OK_METHOD:
        if (c->sm.state != CONN_CLOSING)
            return ERR_PROTOCOL;
        conn_fail(c, LOSS_CLOSED, "%s", "");
        return 0;
    case AMQP_CONNECTION_BLOCKED_METHOD:
        return on_blocked(c, true, lib_text(((amqp_connection_blocked_t *)m->decoded)->reason));
    case AMQP_CONNECTION_UNBLOCKED_METHOD: return on_blocked(c, false, text_of(""));
    default: return ERR_PROTOCOL;
    }
}

int conn_handle(struct conn *c, const struct codec_frame *frame)
{
    amqp_method_t m;
    if (frame->payload.n == 4 && wire_get32(frame->payload.p) == UPDATE_SECRET_OK_METHOD)
        return 0;
    int r = codec_method(frame, &c->pool, &m);
    return r < 0 ? r : handle_in_state(c, &m);
}

int conn_update_secret(struct conn *c, struct text secret)
{
    conn_wake(c);
    return codec_put_update_secret(&c->tx, secret);
}

int conn_say_close(struct conn *c)
{
    amqp_connection_close_t close = {
        .reply_code = AMQP_REPLY_SUCCESS,
        .reply_text = lib_string("goodbye"),
    };
    return say(c, AMQP_CONNECTION_CLOSE_METHOD, &close);
}
