#include "io/proxy/workers.h"

/* A channel holds acks back while a quorum queue is busy with earlier ones, and drops them if it is closed meanwhile.
 * Nothing tells when they are through. */
#define QUORUM_ACKS_WITHIN (250 * MONO_MS)

void workers_count_get(struct named_queue named)
{
    if (named.kind == QUEUE_OTHER)
        return;
    struct proxy_queue *q = named.use->queue;
    q->n_gets += named.kind == QUEUE_INTAKE;
    q->n_bound_gets += named.kind == QUEUE_WORK;
    proxy_queue_touch(q);
}

void workers_get_begins(const struct awaited *a)
{
    if (a->is_passed)
        a->queue->n_open_gets++;
}

void workers_get_ends(const struct awaited *a)
{
    if (a->is_passed)
        a->queue->n_open_gets--;
}

void workers_unsubscribed(struct proxy_consumer *c)
{
    struct upstream_share *share = &c->share;
    share->is_subscribed = false;
    share->n_ended += share->n_jobs > share->n_ended_jobs;
    share->n_ended_jobs = share->n_jobs;
    share->last_ended_tag = c->chan->last_tag;
}

void workers_delivered(const struct tag *tag, bool no_ack)
{
    struct proxy_queue *q = tag->queue;
    if (q == NULL)
        return;
    q->n_passed_deliveries++;
    if (no_ack)
        return;
    q->n_passed_jobs++;
    if (tag->consumer != NULL)
        tag->consumer->share.n_jobs++;
    else
        q->n_open_gets++;
}

void workers_settled(const struct tag *tag)
{
    struct proxy_queue *q = tag->queue;
    if (q == NULL)
        return;
    if (--q->n_passed_jobs == 0 && q->context->shut)
        proxy_queue_touch(q);
    if (tag->consumer == NULL) {
        q->n_open_gets--;
        return;
    }
    struct upstream_share *share = &tag->consumer->share;
    share->n_jobs--;
    share->settled_at = q->context->now;
    share->n_ended_jobs -= tag->client <= share->last_ended_tag;
    if (share->n_ended > share->n_ended_jobs)
        share->n_ended = share->n_ended_jobs;
}

/* ---- a stop ---- */

/* A client that was sent away has its last acks confirmed by RabbitMQ's close-ok, or is cut within seconds. */
static bool delays_stop(const struct proxy_consumer *c)
{
    const struct session *s = c->chan->session;
    return s->context->shut && (c->share.is_subscribed || c->share.retires) &&
           (c->chan->state == CHAN_OPEN || session_state(s) == SESSION_REFUSED);
}

bool workers_any_passed_jobs(const struct proxy_context *w)
{
    for (struct list *node = w->queues.next; node != &w->queues; node = node->next) {
        const struct proxy_queue *q = LIST_ENTRY(node, struct proxy_queue, node);
        if (q->is_served && proxy_queue_workers(q).passed_jobs > 0)
            return true;
    }
    return false;
}

/* Whether a delivery to it, or an ack of it, may be on its way. */
static bool is_in_motion(const struct proxy_consumer *c)
{
    const struct proxy_context *w = c->queue->context;
    const struct upstream_share *share = &c->share;
    if (share->is_subscribed)
        return w->now < w->cancels_until;
    return share->settled_at > 0 && w->now < share->settled_at + QUORUM_ACKS_WITHIN &&
           proxy_intake_needs_care(proxy_queue_describe(c->queue));
}

static bool has_consumer(const struct chan *ch, bool only_in_motion)
{
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next) {
        const struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, node);
        if (delays_stop(c) && c->queue->is_served && (!only_in_motion || is_in_motion(c)))
            return true;
    }
    return false;
}

static bool has_job_due_by(struct chan *ch, mono_t time)
{
    const struct tag *tag;
    for (uint64_t to = UINT64_MAX; (tag = tags_newest_of(&ch->tags, TAG_UPSTREAM, to)) != NULL;
         to = tag->client - 1)
        if (tag->queue != NULL && tag->queue->is_served && tag->due_at <= time)
            return true;
    return false;
}

bool workers_has_passed(const struct session *s)
{
    for (unsigned i = 0; i < s->n_channels; i++) {
        struct chan *ch = s->channels[i];
        if (ch != NULL && (has_consumer(ch, false) || has_job_due_by(ch, MONO_NEVER)))
            return true;
    }
    return false;
}

bool workers_is_busy(const struct session *s)
{
    const struct proxy_context *w = s->context;
    for (unsigned i = 0; i < s->n_channels; i++) {
        struct chan *ch = s->channels[i];
        if (ch != NULL && (has_job_due_by(ch, w->now) || has_consumer(ch, true)))
            return true;
    }
    return false;
}

/* ---- the counts ---- */

struct proxy_workers proxy_queue_workers(const struct proxy_queue *q)
{
    bool is_quorum = proxy_intake_needs_care(proxy_queue_describe(q));
    struct proxy_workers w = {.local = q->n_local,
                              .counted = is_quorum ? q->n_open_gets : 0,
                              .passed_jobs = q->n_passed_jobs,
                              .has_exclusive = q->n_exclusive > 0,
                              .n_gets = q->n_gets,
                              .n_bound_gets = q->n_bound_gets,
                              .n_passed_deliveries = q->n_passed_deliveries};
    for (struct list *node = q->consumers.next; node != &q->consumers; node = node->next) {
        const struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, of_queue);
        bool is_active = c->active && c->chan->state == CHAN_OPEN;
        bool is_passed = is_active && c->share.is_subscribed && !c->local;
        w.passed += is_passed;
        w.passed_jobs += delays_stop(c);
        w.bound += is_active && !c->names_intake;
        w.counted += c->share.is_subscribed + (is_quorum ? c->share.n_ended : 0);
        w.has_exclusive = w.has_exclusive || (is_passed && c->exclusive);
        w.has_room = w.has_room || (c->local && chan_consumer_has_room(c));
    }
    return w;
}
