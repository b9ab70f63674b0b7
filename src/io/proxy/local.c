#include "io/proxy/local.h"

#include "base/err.h"
#include "base/hash.h"
#include "io/amqp/header.h"
#include "io/proxy/move.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SYNC_TAG "amq.harbinger.sync"

enum { MOST_ARGUMENT_BYTES = 1024 };

/* ---- requests ---- */

bool local_accepts(struct text arguments)
{
    struct header h;
    if (arguments.n > MOST_ARGUMENT_BYTES)
        return false;
    for (size_t at = 0; header_next(arguments, true, &at, &h) == 0;)
        if (text_equal(h.name, text_of("x-priority")) && strchr("bBsuIil", h.type) == NULL)
            return false;
    return true;
}

int local_register(struct proxy_consumer *c, const struct frames_consume *request)
{
    c->is_movable = true;
    if (request->arguments.n == 0)
        return 0;
    return buf_append(&c->arguments, request->arguments.p, request->arguments.n);
}

bool local_is_excluded(const struct proxy_queue *q, const struct frames_consume *request)
{
    bool wants_all = (request->bits & CONSUME_EXCLUSIVE) != 0;
    bool conflicts = q->n_exclusive > 0 || (wants_all && q->n_local + q->stats.consumers > 0);
    return conflicts && !proxy_queue_describe(q).is_quorum;
}

void local_set(struct proxy_consumer *c, bool local)
{
    struct proxy_queue *q = c->queue;
    if (c->local == local)
        return;
    c->local = local;
    q->n_local += local ? 1 : -1u;
    if (c->exclusive)
        q->n_exclusive += local ? 1 : -1u;
}

void local_channel_ends(struct chan *ch)
{
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next) {
        struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, node);
        local_set(c, false);
        if (c->queue != NULL && c->queue->context->shut)
            proxy_queue_touch(c->queue);
    }
}

static int send_sync(struct chan *ch, const struct awaited *a)
{
    int r = chan_await(ch, a);
    if (r == 0)
        r = frames_put_cancel(&ch->session->out[SIDE_UPSTREAM].bytes, ch->number, text_of(SYNC_TAG),
                              false);
    session_touch(ch->session);
    return r < 0 ? r : SWALLOW;
}

/* The tag has the form and the length of RabbitMQ's. */
static void invent_tag(struct proxy_consumer *c)
{
    const uint64_t *seed = c->chan->session->context->options.seed;
    uint64_t random =
        hash_bytes(&(struct hash_seed){seed[1], seed[0]}, &c->number, sizeof c->number);
    char tag[40];
    snprintf(tag, sizeof tag, "amq.ctag-%016" PRIx64 "%06" PRIx64, random, c->number & 0xffffff);
    chan_consumer_name(c, text_of(tag));
}

int local_consume(struct proxy_consumer *c, bool unasked)
{
    c->ours = true;
    local_set(c, true);
    proxy_queue_touch(c->queue);
    if (c->n_tag == 0)
        invent_tag(c);
    return send_sync(c->chan,
                     &(struct awaited){.reply = REPLY_SYNC, .consumer = c, .unasked = unasked});
}

int local_get(struct chan *ch, struct proxy_queue *q, bool no_ack)
{
    return send_sync(
        ch, &(struct awaited){.reply = REPLY_SYNC, .queue = q, .ours = true, .no_ack = no_ack});
}

bool local_is_sync(struct text consumer_tag)
{
    return text_equal(consumer_tag, text_of(SYNC_TAG));
}

/* ---- changes from the service's side; what cannot be sent now is tried again at the next review ---- */

/* If the client has cancelled meanwhile, the answer to that ends the consumer. */
static void tell_cancelled(struct proxy_consumer *c)
{
    struct chan *ch = c->chan;
    struct session *s = ch->session;
    if (c->left_at > 0 || c->awaited || ch->state != CHAN_OPEN ||
        session_state(s) != SESSION_OPEN || content_is_under_way(&ch->content[SIDE_UPSTREAM]))
        return;
    if (s->hears_cancel && frames_put_cancel(&s->out[SIDE_CLIENT].bytes, ch->number,
                                             chan_consumer_tag(c, SIDE_CLIENT), true) < 0)
        return;
    session_touch(s);
    c->owes_cancel = false;
    chan_consumer_cancel(c);
}

void local_review(struct proxy_queue *q)
{
    bool passes = proxy_queue_describe(q).passes;
    for (struct list *node = q->consumers.next, *next; node != &q->consumers; node = next) {
        struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, of_queue);
        next = node->next;
        if (c->owes_cancel && !c->over)
            tell_cancelled(c);
        else
            move_review(c, passes);
    }
}

void local_cancel_all(struct proxy_queue *q)
{
    for (struct list *node = q->consumers.next; node != &q->consumers; node = node->next) {
        struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, of_queue);
        if (c->local) {
            c->owes_cancel = true;
            chan_consumer_stop(c);
        }
    }
    local_review(q);
}
