#include "io/proxy/trial.h"

#include "base/err.h"
#include "io/proxy/defer.h"
#include "io/proxy/frames.h"
#include "io/proxy/local.h"
#include "io/proxy/move.h"
#include "io/proxy/permission.h"
#include "io/proxy/workers.h"

#include <inttypes.h>
#include <stdio.h>

/* The content of the table {x-priority: -1000000}. */
static const char lowest_priority[] = "\x0ax-priorityI\xff\xf0\xbd\xc0";

static mono_t now_of(const struct proxy_consumer *c)
{
    return c->chan->session->context->now;
}

static bool is_open(const struct chan *ch)
{
    return ch->state == CHAN_OPEN && session_state(ch->session) == SESSION_OPEN;
}

struct proxy_consumer *trial_find(struct chan *ch, struct text tag)
{
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next) {
        struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, node);
        if (c->trial.stage != TRIAL_NONE && text_is(tag, c->trial.tag))
            return c;
    }
    return NULL;
}

int trial_announce(struct chan *ch)
{
    struct session *s = ch->session;
    if (ch->unannounced == NULL)
        return 0;
    session_touch(s);
    if (session_state(s) != SESSION_REFUSED &&
        frames_put_consume_ok(&s->out[SIDE_CLIENT].bytes, ch->number,
                              chan_consumer_tag(ch->unannounced, SIDE_CLIENT)) < 0)
        return ERR_NOMEM;
    ch->unannounced = NULL;
    return 0;
}

/* ---- subscribing and cancelling ---- */

/* RabbitMQ applies no prefetch to a consumer without acks, so the proxy acks in its place. In a transaction it cannot. */
static int subscribe(struct proxy_consumer *c, uint8_t bits)
{
    struct chan *ch = c->chan;
    struct trial trial = {.stage = TRIAL_SUBSCRIBED,
                          .acks = c->no_ack && !ch->tx,
                          .quiet_at = now_of(c) + MOVE_QUIET_BEFORE_CANCEL};
    snprintf(trial.tag, sizeof trial.tag, "amq.harbinger.%" PRIx64,
             proxy_context_number(ch->session->context));
    struct frames_consume request = {.queue = text_of(c->queue->intake),
                                     .tag = text_of(trial.tag),
                                     .bits = bits | (c->no_ack && ch->tx ? CONSUME_NO_ACK : 0),
                                     .arguments = {lowest_priority, sizeof lowest_priority - 1}};
    int r = move_put_subscription(ch, &request, 1);
    if (r < 0)
        return r;
    c->trial = trial;
    move_schedule(ch);
    return 0;
}

/* The job may be settled now. */
static int release_job(struct proxy_consumer *c)
{
    struct chan *ch = c->chan;
    bool acks = c->trial.job != 0 && c->trial.acks && is_open(ch);
    if (acks && frames_put_ack(chan_to_upstream(ch), ch->number, c->trial.job) < 0)
        return ERR_NOMEM;
    c->trial.job = 0;
    return 0;
}

/* The channel of RabbitMQ 3.10 crashes if the cancel overtakes the consume-ok. RabbitMQ 4.2 and 4.3 drop that
 * consume-ok instead, so the proxy would wait for it in vain. */
static int cancel(struct proxy_consumer *c)
{
    if (c->trial.stage != TRIAL_SUBSCRIBED || c->awaited || !is_open(c->chan))
        return 0;
    int r =
        frames_put_cancel(chan_to_upstream(c->chan), c->chan->number, text_of(c->trial.tag), false);
    if (r < 0)
        return r;
    c->trial.stage = TRIAL_CANCELLED;
    c->trial.lingers = false;
    return release_job(c);
}

/* Whether the cancel cannot be what deletes the queue, or the consumer's own end would do the same. An exclusive consumer
 * cannot be passed beside its trial. */
static bool can_do_without(const struct proxy_consumer *c, struct proxy_intake intake)
{
    return intake.is_quorum || intake.own_consumers.least > 0 || c->share.is_subscribed ||
           c->stopped || c->queue->context->shut || (c->exclusive && intake.passes);
}

/* New credentials need a new trial, which cannot wait for the job. */
static int cancel_or_linger(struct proxy_consumer *c)
{
    c->trial.lingers = c->trial.stage == TRIAL_SUBSCRIBED && c->trial.job != 0 && c->active &&
                       !c->no_ack && !c->exclusive && !c->is_doubted &&
                       (c->trial.lingers || proxy_intake_strands(proxy_queue_describe(c->queue)));
    if (!c->trial.lingers)
        return cancel(c);
    if (trial_announce(c->chan) < 0)
        return ERR_NOMEM;
    if (c->local && !c->ours && !c->joining)
        chan_consumer_set_ours(c, true);
    return 0;
}

int trial_job_ends(struct proxy_consumer *c)
{
    if (c->trial.lingers)
        return cancel(c);
    if (!c->trial.acks)
        c->trial.job = 0;
    return 0;
}

int trial_jobs_end(struct chan *ch)
{
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next)
        if (trial_job_ends(LIST_ENTRY(node, struct proxy_consumer, node)) < 0)
            return ERR_NOMEM;
    return 0;
}

int trial_begin(struct proxy_consumer *c, bool unasked)
{
    local_name(c);
    int r = chan_await(c->chan, &(struct proxy_awaited){
                                    .reply = REPLY_CONSUME, .consumer = c, .unasked = unasked});
    if (r == 0)
        r = subscribe(c, 0);
    return r < 0 ? r : SWALLOW;
}

/* It asks for no consume-ok, which RabbitMQ could not send for a consumer that it has cancelled meanwhile. */
int trial_repeat(struct proxy_consumer *c, bool now)
{
    if (!is_open(c->chan) || !(c->local || c->trial.stage != TRIAL_NONE))
        return 0;
    c->is_doubted = true;
    move_schedule(c->chan);
    if (!now || c->joining || c->awaited || c->trial.stage != TRIAL_NONE)
        return 0;
    int r = subscribe(c, CONSUME_NOWAIT);
    if (r < 0)
        return r;
    c->is_doubted = false;
    chan_consumer_set_ours(c, false);
    return 0;
}

/* Returns when the consumer is due again. What memory is short for is tried again. */
static mono_t step(struct proxy_consumer *c)
{
    mono_t soon = now_of(c) + RECHECK_AFTER;
    if (c->is_doubted && c->trial.stage == TRIAL_NONE) {
        c->is_doubted = c->local;
        if (!c->local)
            return MONO_NEVER;
        int r = trial_repeat(c, true);
        (void)r; /* it is still doubted then */
        return soon;
    }
    if (c->trial.stage != TRIAL_SUBSCRIBED || c->awaited)
        return MONO_NEVER;
    struct proxy_intake intake = proxy_queue_describe(c->queue);
    if (!c->trial.lingers && !can_do_without(c, intake)) {
        /* The service may have jobs without being subscribed. They must not wait for that. */
        if (c->local && !c->ours && proxy_queue_waiting(c->queue) > 0 &&
            !content_is_under_way(&c->chan->content[SIDE_UPSTREAM]) &&
            trial_announce(c->chan) == 0 && release_job(c) == 0)
            chan_consumer_set_ours(c, true);
        return soon;
    }
    if (proxy_intake_needs_care(intake) && c->trial.job == 0 && now_of(c) < c->trial.quiet_at)
        return c->trial.quiet_at;
    return cancel_or_linger(c) < 0 ? soon : MONO_NEVER;
}

mono_t trial_step(struct chan *ch)
{
    mono_t next = MONO_NEVER;
    bool has_job = false;
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next) {
        struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, node);
        next = mono_min(next, step(c));
        has_job = has_job ||
                  (c->trial.stage == TRIAL_SUBSCRIBED && c->trial.job != 0 && !c->trial.lingers);
    }
    if (ch->move.defers_for_trial && !has_job) {
        ch->move.defers_for_trial = false;
        defer_end(ch->session);
    }
    return next;
}

int trial_client_cancels(struct proxy_consumer *c)
{
    if (cancel(c) < 0)
        return ERR_NOMEM;
    if (c->trial.stage == TRIAL_NONE || c->share.is_subscribed || c->trial.answers_client ||
        !is_open(c->chan))
        return FORWARD;
    c->trial.answers_client = true;
    return SWALLOW;
}

/* ---- RabbitMQ's answers ---- */

/* Until now the consumer did not count, so that a client without permission cannot wake the service or exclude others. */
int trial_accepted(struct proxy_consumer *c, bool unasked)
{
    struct chan *ch = c->chan;
    ch->unannounced = unasked ? NULL : c;
    permission_granted(ch, c->queue);
    if (c->stopped || !is_open(ch))
        return cancel(c) < 0 ? ERR_NOMEM : SWALLOW;
    if (local_is_excluded(c->queue, c->exclusive))
        return chan_refuse(ch, c->queue, EVICT_EXCLUSIVE);
    c->trial.quiet_at = now_of(c) + MOVE_QUIET_BEFORE_CANCEL;
    local_set(c, true);
    chan_consumer_start(c);
    proxy_queue_offer(c->queue);
    (void)step(c); /* so that the cancel is ahead of the client's next frames */
    move_schedule(ch);
    return SWALLOW;
}

/* The cancel goes before the ack, which would make room for a job that overtakes the service's first one. So the client's
 * frames wait if the cancel has to. A recover that is under way returns the job. */
int trial_delivered(struct proxy_consumer *c, uint64_t id)
{
    struct chan *ch = c->chan;
    c->trial.job = ch->recovering ? 0 : id;
    c->trial.quiet_at = now_of(c) + MOVE_QUIET_BEFORE_CANCEL;
    if (can_do_without(c, proxy_queue_describe(c->queue)) && cancel_or_linger(c) < 0)
        return ERR_NOMEM;
    if (c->trial.lingers)
        return 0;
    bool can_defer = is_open(ch) && !content_is_under_way(&ch->content[SIDE_CLIENT]) &&
                     (ch->move.defers_for_trial || defer_is_free(ch->session));
    if (c->trial.stage == TRIAL_CANCELLED || c->ours || !can_defer)
        return release_job(c);
    defer_begin(ch);
    ch->move.defers_for_trial = true;
    move_schedule(ch);
    return 0;
}

/* The queue is gone, or the permission. RabbitMQ still answers a cancel, so the trial ends as usual. */
int trial_revoked(struct proxy_consumer *c)
{
    if (c->local) {
        c->owes_cancel = true;
        chan_consumer_stop(c);
        local_review(c->queue);
    }
    return cancel(c) < 0 ? ERR_NOMEM : SWALLOW;
}

int trial_ended(struct proxy_consumer *c)
{
    struct chan *ch = c->chan;
    bool is_real = c->share.is_subscribed, answers = c->trial.answers_client;
    if (c->awaited || c->trial.stage != TRIAL_CANCELLED)
        return SWALLOW; /* the client has named the trial's tag itself */
    session_touch(ch->session);
    if (answers && !c->left_quietly && session_state(ch->session) != SESSION_REFUSED &&
        frames_put_cancel_ok(&ch->session->out[SIDE_CLIENT].bytes, ch->number,
                             chan_consumer_tag(c, SIDE_CLIENT)) < 0)
        return ERR_NOMEM;
    workers_unsubscribed(c);
    c->share.is_subscribed = is_real;
    c->trial = (struct trial){0};
    if (c->local && !c->is_doubted && !c->joining)
        chan_consumer_set_ours(c, true);
    move_schedule(ch);
    if (answers)
        chan_consumer_cancel(c);
    else
        chan_consumer_release(c);
    return SWALLOW;
}
