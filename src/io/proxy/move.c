#include "io/proxy/move.h"

#include "base/err.h"
#include "io/proxy/arrival.h"
#include "io/proxy/defer.h"
#include "io/proxy/frames.h"
#include "io/proxy/linger.h"
#include "io/proxy/local.h"
#include "io/proxy/trial.h"
#include "io/proxy/workers.h"

#include <inttypes.h>
#include <stdio.h>

/* For a move that has to wait for the end of a content, for an answer, or for memory. */
#define RETRY_AFTER (10 * MONO_MS)

static struct proxy_consumer *consumer_at(struct list *node)
{
    return LIST_ENTRY(node, struct proxy_consumer, node);
}

static bool wants_to_move(const struct proxy_consumer *c, bool passes)
{
    bool may_move =
        c->chan->session->context->shut ? !passes && workers_may_retire(c) : c->is_movable;
    bool awaits_trial =
        c->trial.stage != TRIAL_NONE && !c->trial.lingers && (!passes || c->exclusive);
    return may_move && !awaits_trial && c->active && c->linger.stage != LINGER_CANCELLED &&
           !c->joining && c->local == passes;
}

/* The service may have changed its mind since the review. */
static bool is_due(const struct proxy_consumer *c, bool passes)
{
    return wants_to_move(c, passes) && proxy_queue_describe(c->queue).passes == passes;
}

void move_schedule(struct chan *ch)
{
    struct proxy_context *w = ch->session->context;
    if (!list_empty(&ch->move.node))
        return;
    list_push_back(&w->moving, &ch->move.node);
    proxy_context_wake(w);
}

void move_review(struct proxy_consumer *c, bool passes)
{
    if (wants_to_move(c, passes))
        move_schedule(c->chan);
}

/* ---- to RabbitMQ ---- */

/* Sets the prefetch of the channel's next consumers. That clears a global prefetch, which `with_global` sets again. */
static int put_prefetch(const struct chan *ch, struct buf *out, uint32_t count, bool with_global)
{
    int r = frames_put_qos(out, ch->number, (uint16_t)count, false);
    if (r == 0 && with_global)
        r = frames_put_qos(out, ch->number, (uint16_t)ch->all.asked, true);
    return r;
}

/* Where a global prefetch would replace the consumer's own, it is restored only after the basic.consume. */
int move_put_subscription(struct chan *ch, const struct frames_consume *request, uint32_t prefetch)
{
    struct buf *out = chan_to_upstream(ch);
    bool has_global = ch->move.has_global;
    bool is_replaced = has_global && ch->session->may_ignore_global && prefetch > 0;
    bool global_first = has_global && !is_replaced;
    if (prefetch == ch->each.asked && !is_replaced)
        return frames_put_consume(out, ch->number, request);
    size_t before = out->n;
    if (put_prefetch(ch, out, prefetch, global_first) < 0 ||
        frames_put_consume(out, ch->number, request) < 0 ||
        put_prefetch(ch, out, ch->each.asked, has_global) < 0) {
        out->n = before;
        return ERR_NOMEM;
    }
    ch->move.n_own_qos += 2U + global_first + has_global;
    ch->move.n_client_first = ch->move.n_client_qos;
    return 0;
}

static int subscribe(struct proxy_consumer *c)
{
    struct session *s = c->chan->session;
    if (c->was_real)
        snprintf(c->alias, sizeof c->alias, "amq.harbinger.%" PRIx64,
                 proxy_context_number(s->context));
    struct frames_consume request = {.queue = text_of(c->queue->intake),
                                     .tag = chan_consumer_tag(c, SIDE_UPSTREAM),
                                     .bits = CONSUME_NOWAIT | (c->no_ack ? CONSUME_NO_ACK : 0) |
                                             (c->exclusive ? CONSUME_EXCLUSIVE : 0),
                                     .arguments = {c->arguments.p, c->arguments.n}};
    int r = move_put_subscription(c->chan, &request, c->qos.asked);
    if (r < 0)
        return r;
    c->share.is_subscribed = true;
    c->subscribed_after = c->chan->last_tag;
    return 0;
}

static int make_real(struct proxy_consumer *c)
{
    int r = c->linger.stage == LINGER_SUBSCRIBED ? linger_resume(c) : subscribe(c);
    if (r < 0)
        return r;
    local_set(c, false);
    chan_consumer_set_ours(c, false);
    return 0;
}

/* Returns when to try again, or MONO_NEVER. */
static mono_t pass_consumers_through(struct chan *ch)
{
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next) {
        struct proxy_consumer *c = consumer_at(node);
        if (!is_due(c, true))
            continue;
        /* The answers to the proxy's basic.qos and to the client's differ only in their order. */
        bool must_retry = c->qos.asked != ch->each.asked && ch->move.n_client_qos > 0;
        if (must_retry || make_real(c) < 0)
            return ch->session->context->now + RETRY_AFTER;
    }
    return MONO_NEVER;
}

/* ---- to the proxy ---- */

/* Returns false if no consumer is to become local. */
static bool plan_cancels(struct chan *ch, mono_t *quiet)
{
    bool any = false;
    *quiet = 0;
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next) {
        const struct proxy_consumer *c = consumer_at(node);
        if (!is_due(c, false))
            continue;
        any = true;
        if (proxy_intake_needs_care(proxy_queue_describe(c->queue)))
            *quiet = MOVE_QUIET_BEFORE_CANCEL;
    }
    return any;
}

/* RabbitMQ has accepted the real consumers, so they need no trial. One that memory is short for waits for the next review. */
static void send_cancels(struct chan *ch)
{
    struct buf *out = &ch->session->out[SIDE_UPSTREAM].bytes;
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next) {
        struct proxy_consumer *c = consumer_at(node);
        if (!is_due(c, false))
            continue;
        if (linger_begin(c)) {
            local_set(c, true);
            chan_consumer_set_ours(c, true);
            continue;
        }
        if (frames_put_cancel(out, ch->number, chan_consumer_tag(c, SIDE_UPSTREAM), false) < 0)
            continue;
        c->joining = c->was_real = true;
        ch->move.n_joining++;
        local_set(c, true);
    }
    session_touch(ch->session);
}

static void stop_deferring(struct chan *ch)
{
    arrival_end(ch);
    if (ch->move.defers || ch->move.defers_for_trial)
        defer_end(ch->session);
    ch->move.defers = ch->move.defers_for_trial = false;
}

/* Returns when to go on, or MONO_NEVER. */
static mono_t take_consumers(struct chan *ch)
{
    mono_t now = ch->session->context->now, quiet;
    if (!ch->move.defers) {
        if (!plan_cancels(ch, &quiet))
            return MONO_NEVER;
        if (!defer_is_free(ch->session))
            return now + RETRY_AFTER;
        defer_begin(ch);
        ch->move.defers = true;
        ch->move.cancels_at = now + quiet;
    }
    if (now < ch->move.cancels_at)
        return ch->move.cancels_at;
    send_cancels(ch);
    if (ch->move.n_joining == 0)
        stop_deferring(ch);
    return MONO_NEVER;
}

void move_cancelled(struct proxy_consumer *c)
{
    struct chan *ch = c->chan;
    c->joining = false;
    if (c->local)
        chan_consumer_set_ours(c, true);
    chan_consumer_release(c);
    if (--ch->move.n_joining > 0)
        return;
    stop_deferring(ch);
    move_schedule(ch);
}

/* ---- both ways ---- */

void move_abandon(struct chan *ch)
{
    stop_deferring(ch);
    list_remove(&ch->move.node);
}

void move_hear_last_frames(struct session *s)
{
    struct chan *ch = chan_of(s, s->deferral.channel);
    if (ch != NULL)
        stop_deferring(ch);
    int r = session_can_resume(s) ? session_resume(s) : 0;
    (void)r; /* the session ends next, also after an error */
}

/* Returns when the channel is due again, or MONO_NEVER. */
static mono_t step(struct chan *ch)
{
    const struct proxy_context *w = ch->session->context;
    if (ch->state != CHAN_OPEN || session_state(ch->session) != SESSION_OPEN) {
        if (ch->move.n_joining == 0)
            stop_deferring(ch);
        return MONO_NEVER;
    }
    if (ch->move.n_joining > 0)
        return MONO_NEVER; /* the last answer schedules it again */
    if (content_is_under_way(&ch->content[SIDE_CLIENT]))
        return w->now + RETRY_AFTER;
    mono_t next = pass_consumers_through(ch);
    next = mono_min(next, trial_step(ch));
    next = mono_min(next, arrival_step(ch));
    return mono_min(next, take_consumers(ch));
}

mono_t proxy_context_move(struct proxy_context *w)
{
    mono_t next = MONO_NEVER;
    for (struct list *node = w->moving.next, *after; node != &w->moving; node = after) {
        mono_t due = step(LIST_ENTRY(node, struct chan, move.node));
        after = node->next;
        if (due == MONO_NEVER)
            list_remove(node);
        next = mono_min(next, due);
    }
    return next;
}

/* A client that was refused has been told connection.close, and gets nothing after it. */
int move_retag(struct proxy_call *call, const struct proxy_consumer *c, enum side to)
{
    if (c == NULL || !chan_consumer_has_other_tag(c) || session_state(call->s) == SESSION_REFUSED)
        return FORWARD;
    session_touch(call->s);
    int r = frames_put_retagged(&call->s->out[to].bytes, call->f, chan_consumer_tag(c, to));
    return r < 0 ? r : SWALLOW;
}
