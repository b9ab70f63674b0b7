/*
 * RabbitMQ handles the methods of a channel in order, and during an alarm it stops reading a connection at its first
 * publish. So the answer to the tx.rollback behind the canary proves that publishing was not blocked a moment ago. A
 * confirm proves the same, so a steady flow of jobs needs no canary. See `an_alarm_blocks_only_publishers` in the
 * suite `peer` (RabbitMQ 3.10 to 4.3).
 */
#include "io/amqp/canary.h"

#include "base/err.h"
#include "io/amqp/channel.h"
#include "io/os/clock.h"

#include <stdlib.h>

#define CLEAR_FOR (100 * MONO_MS)

struct canary {
    struct link *link;
    struct channel *ch; /* NULL while closed */
    bool is_asking;
    mono_t clear_until;
    struct loss refusal; /* its kind is LOSS_CHANNEL until canary_take_refusal */
    void (*on_clear)(void *ctx);
    void *ctx;
};

int canary_new(struct link *l, void (*on_clear)(void *ctx), void *ctx, struct canary **out)
{
    struct canary *c = malloc(sizeof *c);
    if (c == NULL)
        return ERR_NOMEM;
    *c = (struct canary){.link = l, .on_clear = on_clear, .ctx = ctx};
    *out = c;
    return 0;
}

void canary_free(struct canary *c)
{
    if (c == NULL)
        return;
    channel_free(c->ch);
    free(c);
}

void canary_note_confirm(struct canary *c)
{
    c->clear_until = mono_max(c->clear_until, clock_now() + CLEAR_FOR);
}

static void on_rolled_back(void *ctx, const amqp_method_t *reply)
{
    struct canary *c = ctx;
    c->is_asking = false;
    canary_note_confirm(c);
    c->on_clear(c->ctx);
}

/* The owner asks again, and then sends the canary itself. */
static void on_selected(void *ctx, const amqp_method_t *reply)
{
    struct canary *c = ctx;
    c->is_asking = false;
    c->on_clear(c->ctx);
}

/* After a refusal, the jobs go without a canary for a while. */
static void close_channel(struct canary *c, bool is_refused)
{
    channel_free(c->ch);
    c->ch = NULL;
    c->is_asking = false;
    c->clear_until = is_refused ? clock_now() + CHANNEL_REFUSED_FOR : 0;
}

void canary_start_over(struct canary *c)
{
    close_channel(c, false);
}

static void on_closed(void *ctx, const struct loss *why)
{
    struct canary *c = ctx;
    bool is_refused = why->kind == LOSS_CHANNEL || loss_blames_message(why);
    close_channel(c, is_refused);
    c->refusal = *why;
    if (why->kind == LOSS_CHANNEL)
        c->on_clear(c->ctx);
}

static int open_channel(struct canary *c, struct conn *conn)
{
    struct channel_options o = {.on_closed = on_closed, .ctx = c};
    amqp_tx_select_t select = {0};
    int r = channel_new(conn, &o, &c->ch);
    return r < 0 ? r : channel_call(c->ch, AMQP_TX_SELECT_METHOD, &select, on_selected);
}

static int send_canary(struct canary *c, struct text exchange, struct text routing_key)
{
    static const char no_properties[2];
    struct codec_content content = {.props = {no_properties, sizeof no_properties},
                                    .body = text_of("canary")};
    amqp_tx_rollback_t rollback = {0};
    int r = channel_publish(c->ch, exchange, routing_key, &content);
    return r < 0 ? r : channel_call(c->ch, AMQP_TX_ROLLBACK_METHOD, &rollback, on_rolled_back);
}

bool canary_has_passed(const struct canary *c)
{
    return link_conn(c->link) != NULL && !link_is_blocked(c->link) && clock_now() < c->clear_until;
}

bool canary_is_clear(struct canary *c, struct text exchange, struct text routing_key)
{
    struct conn *conn = link_conn(c->link);
    if (conn == NULL || link_is_blocked(c->link))
        return false;
    if (clock_now() < c->clear_until)
        return true;
    if (c->is_asking)
        return false;
    int r = c->ch == NULL ? open_channel(c, conn) : send_canary(c, exchange, routing_key);
    c->is_asking = r == 0;
    if (r < 0)
        close_channel(c, true);
    return r < 0;
}

bool canary_take_refusal(struct canary *c, struct loss *why)
{
    if (c->refusal.kind != LOSS_CHANNEL)
        return false;
    *why = c->refusal;
    c->refusal.kind = LOSS_CLOSED;
    c->clear_until = 0;
    return true;
}
