/* How deliveries end. */
#include "io/proxy/chan.h"

#include "base/err.h"
#include "io/proxy/frames.h"
#include "io/proxy/linger.h"
#include "io/proxy/local.h"
#include "io/proxy/passed.h"
#include "io/proxy/workers.h"

#include <assert.h>

#define NOT_KNOWN (-1.0)

/* A worker that shuts down cleanly may requeue each job that it has not begun, as pika does. It does so just before
 * it cancels its consumer or closes, or just afterwards for jobs that were in flight. On the wire that looks like a
 * failure. So where attempts are counted, a requeue is judged only after RETURN_WAIT, when it is known whether the
 * consumer has left. */
#define RETURN_WAIT (50 * MONO_MS)
#define LEAVE_LASTS MONO_S

/* Whether Celery's events will bring the task's duration, which is more exact than the time until its ack. */
static bool is_evented(const struct chan *ch, const struct tag *tag)
{
    return tag->task != 0 && ch->session->context->now < tag->queue->evented_until;
}

/* Celery acks a task when it starts it, unless it is known to do otherwise. */
static bool acks_early(const struct chan *ch, const struct tag *tag)
{
    const struct pacing *p = pacing_of(ch, tag);
    return p != NULL ? pacing_acks_early(p) : ch->session->acks_early && !tag->not_celery;
}

/* How long the job has run, or a negative time if that is not known. Without inference, the time since the
 * delivery counts only if the job cannot have waited at the worker: under a window of one, or under the operator's
 * proxy.max_window. */
static mono_t run_time(const struct chan *ch, const struct tag *tag)
{
    const struct proxy_context *w = ch->session->context;
    uint32_t clamp = w->options.max_window > 0 ? w->options.max_window : 1;
    if (tag->consumer == NULL || pacing_of(ch, tag) != NULL)
        return tag->ran;
    uint32_t own = tag->consumer->qos.asked, all = ch->all.asked;
    bool is_narrow = tag->kind == TAG_UPSTREAM
                         ? (own > 0 && own <= clamp) || (all > 0 && all <= clamp)
                         : chan_consumer_window(tag->consumer) <= clamp || chan_window(ch) <= clamp;
    return is_narrow ? w->now - tag->at : DURATION_UNKNOWN;
}

/* A worker whose acks all come right after the delivery acks before the work. A job that was delivered behind
 * another queue's jobs may have waited for them. */
static double duration_of(const struct chan *ch, const struct tag *tag)
{
    struct proxy_context *w = ch->session->context;
    const struct pacing *p = pacing_of(ch, tag);
    mono_t took = run_time(ch, tag);
    if (is_evented(ch, tag)) {
        QUEUE_COUNT(tag->queue, evented_acks, 1);
        return NOT_KNOWN;
    }
    if (p != NULL && tag->due_at > 0)
        return NOT_KNOWN;
    if (took < 0 && !(p != NULL && acks_early(ch, tag))) {
        QUEUE_COUNT(tag->queue, wide_acks, 1);
        return NOT_KNOWN;
    }
    if (acks_early(ch, tag) || (p != NULL ? !p->takes_time : took < w->options.early_ack)) {
        QUEUE_COUNT(tag->queue, early_acks, 1);
        return NOT_KNOWN;
    }
    if (tag->behind || tag->due_at > 0)
        return NOT_KNOWN;
    QUEUE_COUNT(tag->queue, timed, 1);
    return mono_to_ms(took);
}

/* How long a failed job has run, in milliseconds, or NOT_KNOWN. A very quick failure is reported too, and the
 * pipeline ignores it. */
static double failed_after(const struct chan *ch, const struct tag *tag)
{
    mono_t took = run_time(ch, tag);
    if (is_evented(ch, tag) || took < 0 || tag->behind || tag->due_at > 0)
        return NOT_KNOWN;
    return mono_to_ms(took);
}

/* A job whose worker was lost has no duration, because it is not known when the worker stopped. */
static double known_ms(const struct chan *ch, const struct tag *tag, enum proxy_outcome outcome)
{
    if (outcome == PROXY_ACK)
        return duration_of(ch, tag);
    if (outcome == PROXY_DISCARD)
        return failed_after(ch, tag);
    return tag->kind == TAG_RETURNED ? tag->failed_ms : NOT_KNOWN;
}

/* The worker's place is free again. */
static void make_way(struct chan *ch, struct proxy_consumer *c)
{
    if (c == NULL)
        return;
    c->unsettled--;
    if (ch->n_uses > 1)
        chan_wake(
            ch); /* the consumers of other queues have waited longer for the channel's window */
    if (c->over)
        chan_consumer_release(c);
    else
        chan_consumer_wake(c);
    chan_wake(ch);
}

/* When a node closes its connections, the daemon's own are next, and that costs the job a delivery already. */
static bool is_blameless(const struct session *s, enum proxy_outcome outcome)
{
    return outcome == PROXY_PUT_BACK && (s->forced || session_state(s) == SESSION_ENDED);
}

/* The tasks of a doubted worker are still followed, so the doubt lasts for as long as they get lost. */
static bool goes_on(struct session *s, const struct barrier_held *h)
{
    const struct proxy_service *service = &h->queue->service;
    struct proxy_context *w = s->context;
    return h->task != 0 && h->settlement.outcome == PROXY_ACK && service->counts_runs != NULL &&
           service->counts_runs(service->ctx) &&
           runtimes_follow(&w->runtimes, h->task, h->settlement.id, s, w->now) &&
           w->now >= s->doubted_until;
}

static void settle_now(struct chan *ch, struct barrier_held *h)
{
    h->settlement.is_blameless = is_blameless(ch->session, h->settlement.outcome);
    struct proxy_queue *q = h->queue;
    proxy_queue_touch(q);
    if (!h->timed_out && goes_on(ch->session, h))
        q->service.follow(q->service.ctx, h->settlement.id, true);
    QUEUE_COUNT(q, settled[h->settlement.outcome], 1);
    if (h->timed_out || q->service.settle(q->service.ctx, &h->settlement) != HB_BROKER_OK)
        QUEUE_COUNT(q, stale, 1);
    QUEUE_COUNT(q, in_flight, (size_t)-1);
    ch->session->in_flight--;
    ch->counted -= h->consumer != NULL;
    make_way(ch, h->consumer);
}

static struct barrier_held held_of(const struct chan *ch, const struct tag *tag,
                                   enum proxy_outcome outcome)
{
    return (struct barrier_held){
        .settlement = {.consumer = tag->consumer != NULL ? tag->consumer->number : ch->get_number,
                       .id = tag->id,
                       .token = tag->token,
                       .outcome = outcome,
                       .duration_ms = known_ms(ch, tag, outcome),
                       .by_nack = tag->nacked},
        .consumer = tag->consumer,
        .queue = tag->queue,
        .task = ch->session->acks_early && !tag->not_celery ? tag->task : 0,
        .timed_out = tag->timed_out,
    };
}

void chan_time_out(struct chan *ch, struct tag *tag)
{
    struct proxy_queue *q = tag->queue;
    struct proxy_settlement s = held_of(ch, tag, PROXY_FAIL).settlement;
    s.by_nack = tag->timed_out = true;
    proxy_queue_touch(q);
    if (q->service.settle(q->service.ctx, &s) != HB_BROKER_OK)
        QUEUE_COUNT(q, stale, 1);
}

/* Forgets a delivery that its worker no longer has. */
static void drop_tag(struct chan *ch, struct tag *tag)
{
    pacing_settled(ch, tag, PROXY_PUT_BACK, 0);
    if (tag->due_at > 0) {
        assert(tag->consumer != NULL); /* what was got is not kept */
        ch->all.kept--;
        tag->consumer->qos.kept--;
    }
    tags_remove(&ch->tags, tag);
}

static void settle_tag(struct chan *ch, struct tag *tag, enum proxy_outcome outcome)
{
    struct barrier_held h = held_of(ch, tag, outcome);
    drop_tag(ch, tag);
    settle_now(ch, &h);
}

void chan_forget(struct chan *ch, struct tag *tag, enum proxy_outcome outcome)
{
    struct proxy_consumer *c = tag->consumer;
    if (tag->watch != NULL) {
        double ms = outcome == PROXY_FAIL ? failed_after(ch, tag) : known_ms(ch, tag, outcome);
        pacing_settled(ch, tag, PROXY_PUT_BACK, 0);
        passed_settled(ch, tag, outcome, ms);
    }
    workers_settled(ch, tag);
    ch->counted -= tag->is_counted;
    tags_remove(&ch->tags, tag);
    ch->theirs -= c != NULL;
    make_way(ch, c);
}

/* Whether the settlement waits for the channel's earlier publishes (barrier.h). A requeued job runs again, so only a
 * final settlement has to. A commit is a barrier by itself. */
static bool must_wait(const struct chan *ch, enum proxy_outcome outcome)
{
    return (outcome == PROXY_ACK || outcome == PROXY_DISCARD) && barrier_holds(&ch->barrier) &&
           !ch->tx && !ch->session->context->options.no_barrier;
}

/* A requeued job counts against its worker's prefetch until it is judged. A worker that is leaving would only return
 * the next one too. */
static void return_it(struct chan *ch, struct tag *tag)
{
    struct proxy_context *w = ch->session->context;
    tags_return(&ch->tags, tag);
    tag->failed_ms = failed_after(ch, tag);
    tag->at = w->now;
    if (!list_empty(&ch->returning))
        return;
    ch->returns_end = w->now + RETURN_WAIT;
    list_push_back(&w->returning, &ch->returning);
}

int chan_settle(struct chan *ch, struct tag *tag, enum proxy_outcome outcome, uint32_t batch)
{
    pacing_settled(ch, tag, outcome, batch);
    if (outcome == PROXY_FAIL && tag->kind == TAG_OURS && tag->consumer != NULL &&
        !tag->is_judged) {
        return_it(ch, tag);
        chan_consumer_wake(tag->consumer);
        return 0;
    }
    if (tag->kind == TAG_UPSTREAM) {
        chan_forget(ch, tag, outcome);
        return 0;
    }
    struct barrier_held h = held_of(ch, tag, outcome);
    if (outcome == PROXY_FAIL && tag->is_judged)
        h.settlement.duration_ms = failed_after(ch, tag);
    if (!must_wait(ch, outcome)) {
        drop_tag(ch, tag);
        settle_now(ch, &h);
        return 0;
    }
    int r = barrier_hold(&ch->barrier, &h);
    if (r < 0)
        return r;
    QUEUE_COUNT(h.queue, barriers, 1);
    drop_tag(ch, tag);
    if (h.consumer != NULL)
        chan_consumer_wake(h.consumer); /* the ack has made room in its inferred window */
    return chan_barrier_step(ch);
}

unsigned chan_not_due(struct chan *ch)
{
    unsigned n = 0;
    struct tag *tag;
    for (uint64_t from = 0; ch->all.kept > 0 && (tag = tags_from(&ch->tags, from)) != NULL;) {
        from = tag->client + 1;
        n += tag->kind == TAG_OURS && tag->due_at > ch->session->context->now;
    }
    return n;
}

/* A task whose ETA has not come was not begun, so it goes back without a failed attempt. */
static void put_back_kept(struct chan *ch)
{
    struct tag *tag;
    for (uint64_t to = UINT64_MAX;
         ch->all.kept > 0 && (tag = tags_newest_of(&ch->tags, TAG_OURS, to)) != NULL;) {
        to = tag->client - 1;
        if (tag->due_at > ch->session->context->now)
            settle_tag(ch, tag, PROXY_PUT_BACK);
    }
}

static bool was_not_begun(const struct tag *tag)
{
    mono_t left_at = tag->consumer->left_at;
    return left_at > 0 && tag->at - left_at < LEAVE_LASTS;
}

/* Decides what was returned up to then: put back where its consumer has left, else a failure. Failures go oldest first, so that
 * they keep their order; then put-backs newest first. */
static void chan_end_returns(struct chan *ch, mono_t until)
{
    struct tag *tag;
    list_remove(&ch->returning);
    for (uint64_t from = 0; (tag = tags_returned_from(&ch->tags, from)) != NULL;) {
        from = tag->client + 1;
        if (tag->at <= until && !was_not_begun(tag))
            settle_tag(ch, tag, PROXY_FAIL);
    }
    for (uint64_t to = UINT64_MAX; (tag = tags_returned_up_to(&ch->tags, to)) != NULL;) {
        to = tag->client - 1;
        if (tag->at <= until)
            settle_tag(ch, tag, PROXY_PUT_BACK);
        else if (list_empty(&ch->returning))
            list_push_back(&ch->session->context->returning, &ch->returning);
    }
}

/* Workers begin jobs in the order of delivery, so a lost worker was running its oldest one. It may have been running
 * others too, but most were only prefetched, and blaming them would park healthy jobs beside a poison one. A worker
 * that acks before the work was running none of its unacked jobs. */
static void fail_oldest(struct chan *ch)
{
    struct tag *oldest = tags_oldest(&ch->tags);
    if (oldest != NULL && oldest->kind == TAG_OURS && !acks_early(ch, oldest))
        settle_tag(ch, oldest, PROXY_FAIL);
}

/* The newest first, so that each finds its old place. */
void chan_settle_all(struct chan *ch, enum proxy_outcome outcome)
{
    struct tag *tag;
    if (outcome == PROXY_FAIL) {
        put_back_kept(ch);
        chan_end_returns(ch, MONO_NEVER);
        fail_oldest(ch);
        outcome = PROXY_ABANDON;
    }
    while ((tag = tags_newest(&ch->tags)) != NULL) {
        if (tag->kind == TAG_UPSTREAM)
            chan_forget(ch, tag, outcome);
        else
            settle_tag(ch, tag, outcome);
    }
}

void chan_leave(struct chan *ch, enum proxy_outcome outcome)
{
    int r = linger_end_all(ch);
    (void)r; /* out of memory: the jobs whose acks were withheld run again */
    ch->state = CHAN_LEAVING;
    local_channel_ends(ch);
    chan_settle_all(ch, outcome);
}

/* All channels wait equally long, so that the list is in the order of their times. */
mono_t proxy_context_end_returns(struct proxy_context *w)
{
    struct list *node;
    while ((node = list_first(&w->returning)) != NULL) {
        struct chan *ch = LIST_ENTRY(node, struct chan, returning);
        if (ch->returns_end > w->now)
            return ch->returns_end;
        ch->returns_end = w->now + RETURN_WAIT;
        chan_end_returns(ch, w->now - RETURN_WAIT);
    }
    return MONO_NEVER;
}

/* What a transaction has settled stays until its commit or rollback, as on RabbitMQ. */
static void take_back(struct chan *ch, enum tag_kind kind)
{
    struct tag *tag;
    for (uint64_t to = UINT64_MAX; (tag = tags_newest_of(&ch->tags, kind, to)) != NULL;) {
        to = tag->client - 1;
        if (tag->commit != 0)
            continue;
        tag->nacked = true; /* RabbitMQ counts a recover as it counts a nack */
        if (kind == TAG_UPSTREAM)
            chan_forget(ch, tag, PROXY_PUT_BACK);
        else
            settle_tag(ch, tag, PROXY_PUT_BACK);
    }
}

void chan_recover(struct chan *ch)
{
    chan_end_returns(ch, MONO_NEVER);
    take_back(ch, TAG_OURS);
    take_back(ch, TAG_UPSTREAM);
}

void chan_forget_upstream(struct chan *ch)
{
    take_back(ch, TAG_UPSTREAM);
}

int chan_barrier_step(struct chan *ch)
{
    struct session *s = ch->session;
    struct barrier_held h;
    while (barrier_next(&ch->barrier, &h))
        settle_now(ch, &h);
    if (ch->state != CHAN_OPEN || session_state(s) != SESSION_OPEN ||
        !barrier_wants_flow(&ch->barrier) || content_is_under_way(&ch->content[SIDE_CLIENT]))
        return 0;
    session_touch(s);
    int r = frames_put_flow(&s->out[SIDE_UPSTREAM].bytes, ch->number);
    if (r == 0)
        barrier_flow_sent(&ch->barrier);
    return r;
}

void chan_barrier_end(struct chan *ch, enum proxy_outcome outcome)
{
    struct barrier_held h;
    barrier_open(&ch->barrier);
    while (barrier_next(&ch->barrier, &h)) {
        if (outcome != PROXY_ACK) {
            h.settlement.outcome = outcome;
            h.settlement.duration_ms = NOT_KNOWN;
        }
        settle_now(ch, &h);
    }
}
