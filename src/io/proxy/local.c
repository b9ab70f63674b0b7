#include "io/proxy/local.h"

#include "base/err.h"
#include "base/hash.h"
#include "io/amqp/header.h"
#include "io/proxy/linger.h"
#include "io/proxy/move.h"
#include "io/proxy/trial.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SYNC_TAG "amq.harbinger.sync"

enum { MOST_ARGUMENT_BYTES = 1024 };

/* ---- requests ---- */

static bool find_argument(struct text arguments, const char *name, struct header *out)
{
    for (size_t at = 0; header_next(arguments, true, &at, out) == 0;)
        if (text_is(out->name, name))
            return true;
    return false;
}

static bool is_integer(const struct header *h)
{
    return strchr("bBsuIil", h->type) != NULL;
}

/* Returns a consumer's own timeout, 0 if it has none, and -1 if RabbitMQ would refuse the value. */
static mono_t own_timeout(struct text arguments)
{
    struct header h;
    double ms;
    if (!find_argument(arguments, "x-consumer-timeout", &h))
        return 0;
    if (!is_integer(&h) || !header_number(&h, &ms) || ms < 0)
        return -1;
    return ms < (double)(MONO_NEVER / MONO_MS) ? mono_max(1, (mono_t)ms * MONO_MS) : MONO_NEVER;
}

bool local_accepts(const struct proxy_queue *q, struct text arguments)
{
    struct header h;
    if (arguments.n > MOST_ARGUMENT_BYTES ||
        (find_argument(arguments, "x-priority", &h) && !is_integer(&h)))
        return false;
    struct proxy_intake intake = proxy_queue_describe(q);
    mono_t timeout = intake.times_consumers ? own_timeout(arguments) : 0;
    return timeout == 0 ||
           (timeout > 0 && proxy_intake_needs_care(intake)); /* a classic queue refuses it */
}

int local_register(struct proxy_consumer *c, const struct frames_consume *request)
{
    c->is_movable = true;
    c->ack_timeout = mono_max(0, own_timeout(request->arguments));
    if (request->arguments.n == 0)
        return 0;
    return buf_append(&c->arguments, request->arguments.p, request->arguments.n);
}

bool local_is_excluded(const struct proxy_queue *q, bool wants_all)
{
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

static int send_sync(struct chan *ch, const struct proxy_awaited *a)
{
    int r = chan_await(ch, a);
    if (r == 0)
        r = frames_put_cancel(&ch->session->out[SIDE_UPSTREAM].bytes, ch->number, text_of(SYNC_TAG),
                              false);
    session_touch(ch->session);
    return r < 0 ? r : SWALLOW;
}

/* The tag has the form and the length of RabbitMQ's. */
void local_name(struct proxy_consumer *c)
{
    if (c->n_tag > 0)
        return;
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
    local_name(c);
    return send_sync(
        c->chan, &(struct proxy_awaited){.reply = REPLY_SYNC, .consumer = c, .unasked = unasked});
}

int local_get(struct chan *ch, struct proxy_queue *q, bool no_ack)
{
    return send_sync(ch, &(struct proxy_awaited){
                             .reply = REPLY_SYNC, .queue = q, .ours = true, .no_ack = no_ack});
}

bool local_is_sync(struct text consumer_tag)
{
    return text_is(consumer_tag, SYNC_TAG);
}

/* ---- changes from the service's side; what cannot be sent now is tried again at the next review ---- */

/* If the client has cancelled meanwhile, the answer to that ends the consumer. */
static void tell_cancelled(struct proxy_consumer *c)
{
    struct chan *ch = c->chan;
    struct session *s = ch->session;
    if (c->left_at > 0 || c->awaited || ch->state != CHAN_OPEN ||
        session_state(s) != SESSION_OPEN || content_is_under_way(&ch->content[SIDE_UPSTREAM]) ||
        trial_announce(ch) < 0)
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
        linger_review(c);
        if (c->owes_cancel && !c->over)
            tell_cancelled(c);
        else
            move_review(c, passes);
    }
}

void local_time_out(struct proxy_consumer *c)
{
    if (c->timed_out)
        return;
    c->timed_out = c->owes_cancel = true;
    chan_consumer_stop(c);
    tell_cancelled(c);
}

bool local_has_timed_out(const struct chan *ch, struct text tag)
{
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next) {
        const struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, node);
        if (c->timed_out && text_equal(chan_consumer_tag(c, SIDE_CLIENT), tag))
            return true;
    }
    return false;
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
