#include "io/proxy/linger.h"

#include "base/array.h"
#include "base/err.h"
#include "base/num.h"
#include "io/proxy/frames.h"
#include "io/proxy/move.h"
#include "io/proxy/trial.h"

#include <stdlib.h>

/* The largest prefetch. It bounds a consumer that has none. */
enum { MOST_WITHHELD = UINT16_MAX };

/* ---- when a subscription may stay ---- */

static bool may_get_more(const struct proxy_consumer *c)
{
    return !proxy_queue_describe(c->queue).restricts;
}

static bool may_stay(const struct proxy_consumer *c, size_t n_unacked)
{
    bool is_full = c->qos.asked > 0 && n_unacked >= c->qos.asked;
    return !c->queue->context->shut && (is_full || may_get_more(c));
}

static bool acks_are_due(const struct proxy_consumer *c)
{
    struct proxy_intake intake = proxy_queue_describe(c->queue);
    mono_t timeout = intake.ack_timeout > 0 ? intake.ack_timeout : intake.assumed_timeout;
    return c->linger.n_acks >= MOST_WITHHELD ||
           (c->linger.n_acks > 0 && timeout > 0 &&
            c->queue->context->now - c->linger.oldest_at >= timeout / 2);
}

/* ---- its jobs ---- */

/* The consumer may also have jobs from a trial or from an earlier subscription. */
static bool is_of_subscription(const struct tag *tag, const struct proxy_consumer *c)
{
    return tag->kind == TAG_UPSTREAM && tag->consumer == c && !tag->is_of_trial &&
           tag->client > c->subscribed_after;
}

/* Returns false if a transaction has settled one of them, because its commit will make room. */
static bool count_jobs(const struct proxy_consumer *c, uint32_t *n)
{
    const struct tag *tag;
    for (uint64_t to = UINT64_MAX; (tag = tags_newest_of(&c->chan->tags, TAG_UPSTREAM, to)) != NULL;
         to = tag->client - 1) {
        if (!is_of_subscription(tag, c))
            continue;
        if (tag->commit != 0)
            return false;
        ++*n;
    }
    return true;
}

bool linger_begin(struct proxy_consumer *c)
{
    uint32_t n = 0;
    if (!proxy_intake_strands(proxy_queue_describe(c->queue)) || c->chan->recovering ||
        c->exclusive || !count_jobs(c, &n) || n == 0 || !may_stay(c, n))
        return false;
    c->linger =
        (struct lingering){.stage = LINGER_SUBSCRIBED, .n_jobs = n, .oldest_at = MONO_NEVER};
    c->chan->n_lingering++;
    return true;
}

void linger_delivered(const struct tag *tag)
{
    struct proxy_consumer *c = tag->consumer;
    c->linger.n_jobs += c->linger.stage == LINGER_SUBSCRIBED && is_of_subscription(tag, c);
}

static int withhold(struct lingering *l, const struct tag *tag)
{
    if (array_reserve(&l->acks, &l->cap, l->n_acks + 1, sizeof *l->acks) < 0)
        return ERR_NOMEM;
    l->acks[l->n_acks++] = tag->id;
    l->oldest_at = mono_min(l->oldest_at, tag->at);
    return 0;
}

int linger_settles(const struct tag *tag, enum proxy_outcome outcome)
{
    struct proxy_consumer *c = tag->consumer;
    if (c == NULL)
        return FORWARD;
    if (tag->id == c->trial.job)
        return trial_job_ends(c);
    if (c->linger.stage != LINGER_SUBSCRIBED || !is_of_subscription(tag, c))
        return FORWARD;
    if (--c->linger.n_jobs == 0 || c->chan->tx || acks_are_due(c))
        return linger_end(c);
    if (outcome != PROXY_ACK)
        return may_get_more(c) ? FORWARD : linger_end(c);
    return withhold(&c->linger, tag) < 0 ? ERR_NOMEM : SWALLOW;
}

/* ---- the end ---- */

/* RabbitMQ's lowest tag on the channel that is unacked, apart from the consumer's withheld ones. */
static uint64_t first_other_tag(const struct proxy_consumer *c)
{
    struct chan *ch = c->chan;
    uint64_t first = UINT64_MAX;
    const struct tag *tag;
    for (uint64_t to = UINT64_MAX; (tag = tags_newest_of(&ch->tags, TAG_UPSTREAM, to)) != NULL;
         to = tag->client - 1)
        first = tag->id;
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next) {
        const struct proxy_consumer *other = LIST_ENTRY(node, struct proxy_consumer, node);
        if (other->trial.job != 0)
            first = minimum(first, other->trial.job);
        for (size_t i = 0; other != c && i < other->linger.n_acks; i++)
            first = minimum(first, other->linger.acks[i]);
    }
    return first;
}

/* One multiple ack covers as many as it can, because a channel that closes drops the end of a burst (workers.c). */
static int put_acks(const struct proxy_consumer *c, struct buf *out)
{
    const struct lingering *l = &c->linger;
    uint64_t bound = first_other_tag(c), up_to = 0;
    for (size_t i = 0; i < l->n_acks; i++)
        if (l->acks[i] < bound)
            up_to = maximum(up_to, l->acks[i]);
    int r = up_to > 0 ? frames_put_multiple_ack(out, c->chan->number, up_to) : 0;
    for (size_t i = 0; r == 0 && i < l->n_acks; i++)
        if (l->acks[i] > up_to)
            r = frames_put_ack(out, c->chan->number, l->acks[i]);
    return r;
}

/* Sends all the frames or none. */
static int finish(struct proxy_consumer *c, bool cancels)
{
    struct chan *ch = c->chan;
    if (c->linger.stage != LINGER_SUBSCRIBED || ch->state != CHAN_OPEN || ch->deaf)
        return 0;
    struct buf *out = chan_to_upstream(ch);
    size_t before = out->n;
    if ((cancels &&
         frames_put_cancel(out, ch->number, chan_consumer_tag(c, SIDE_UPSTREAM), false) < 0) ||
        put_acks(c, out) < 0) {
        out->n = before;
        return ERR_NOMEM;
    }
    free(c->linger.acks);
    c->linger = (struct lingering){.stage = cancels ? LINGER_CANCELLED : LINGER_NONE};
    c->was_real = c->was_real || cancels;
    ch->n_lingering--;
    return 0;
}

int linger_resume(struct proxy_consumer *c)
{
    return finish(c, false);
}

int linger_end(struct proxy_consumer *c)
{
    return finish(c, true);
}

int linger_end_all(struct chan *ch)
{
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next)
        if (linger_end(LIST_ENTRY(node, struct proxy_consumer, node)) < 0)
            return ERR_NOMEM;
    return 0;
}

void linger_review(struct proxy_consumer *c)
{
    const struct lingering *l = &c->linger;
    if (l->stage != LINGER_SUBSCRIBED ||
        (!c->stopped && !acks_are_due(c) && may_stay(c, l->n_jobs + l->n_acks)))
        return;
    int r = linger_end(c);
    (void)r; /* it still lingers then */
}

void linger_cancelled(struct proxy_consumer *c)
{
    c->linger.stage = LINGER_NONE;
    move_schedule(c->chan);
    chan_consumer_release(c);
}
