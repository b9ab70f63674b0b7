#include "daemon/backend/queue_depth.h"

#include "base/err.h"
#include "io/amqp/channel.h"
#include "io/amqp/lib.h"
#include "io/amqp/link.h"
#include "io/os/clock.h"

#include <stdlib.h>

#define ANSWER_FOR (10 * MONO_S) /* what was said before is too old by then */

/* Each refusal is an error in RabbitMQ's log. */
#define REFUSED_FOR (30 * MONO_S)

struct queue_depth {
    struct link *link;
    const char *queue;
    struct channel *ch; /* NULL: closed */
    bool asking, known;
    mono_t asked_at;
    mono_t not_before;
    struct queue_depth_value size; /* while known */
};

int queue_depth_new(struct link *l, const char *queue, struct queue_depth **out)
{
    struct queue_depth *b = calloc(1, sizeof *b);
    if (b == NULL)
        return ERR_NOMEM;
    b->link = l;
    b->queue = queue;
    *out = b;
    return 0;
}

void queue_depth_free(struct queue_depth *b)
{
    if (b == NULL)
        return;
    channel_free(b->ch);
    free(b);
}

static void on_answer(void *ctx, const amqp_method_t *reply)
{
    struct queue_depth *b = ctx;
    const amqp_queue_declare_ok_t *ok = reply->decoded;
    b->size =
        (struct queue_depth_value){.waiting = ok->message_count, .consumers = ok->consumer_count};
    b->asking = false;
    b->known = true;
}

static void on_closed(void *ctx, const struct loss *why)
{
    struct queue_depth *b = ctx;
    channel_free(b->ch);
    b->ch = NULL;
    b->asking = b->known = false;
    if (why->kind == LOSS_CHANNEL)
        b->not_before = clock_now() + REFUSED_FOR;
}

static int ask(struct queue_depth *b)
{
    struct channel_options o = {.on_closed = on_closed, .ctx = b};
    amqp_queue_declare_t declare = {.queue = lib_bytes(text_of(b->queue)), .passive = true};
    struct conn *conn = link_conn(b->link);
    if (conn == NULL)
        return ERR_LOST;
    int r = b->ch == NULL ? channel_new(conn, &o, &b->ch) : 0;
    return r < 0 ? r : channel_call(b->ch, AMQP_QUEUE_DECLARE_METHOD, &declare, on_answer);
}

void queue_depth_look(struct queue_depth *b, mono_t now)
{
    if (b->asking && now - b->asked_at >= ANSWER_FOR)
        b->known = false;
    if (b->asking || now < b->not_before || ask(b) < 0)
        return;
    b->asking = true;
    b->asked_at = now;
}

bool queue_depth_value(const struct queue_depth *b, struct queue_depth_value *out)
{
    if (b == NULL || !b->known)
        return false;
    *out = b->size;
    return true;
}
