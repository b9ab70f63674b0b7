/*
 * Decides which consumer gets the next message. The consumers that may have room stand in their queue's *line*
 * (queue.ready), a heap that is ordered by priority, then by load, and then by arrival. A window is wider than its
 * worker, so without the load a job could wait inside a busy worker while another one is idle. The queues that may
 * have a message take turns, one delivery each.
 *
 * Searching all consumers for one with room would make each delivery cost time in proportion to their number. So
 * room is checked only at the front of the line. A consumer without room leaves the line, and waits where the event
 * that gives it room will find it. No consumer is forgotten, because each reason has such a place:
 *
 *   its own window is full                        its next settlement wakes it, or pacing_tick
 *   the service passes it over                    the same
 *   its channel's window; a content, recover or   chan.stalled
 *   flow off there
 *   a window that it shares with others is full   session.sharers
 *   another queue is to serve its worker first    context.yielding if that can be at once, or else session.sharers
 *   too much waits to be sent to its client       session.stalled
 *
 * Nothing is injected between basic.recover and its reply, because a client may discard the deliveries of that interval.
 */
#include "io/proxy/chan.h"

#include "base/err.h"
#include "io/proxy/capacity.h"
#include "io/proxy/frames.h"
#include "base/num.h"

enum { PUMP_MOST = 4096 /* deliveries in one go */ };

/* ---- windows ---- */

uint32_t chan_window(const struct chan *ch)
{
    return qos_window(&ch->all, QOS_NO_LIMIT,
                      ch->all.asked > 0 ? ch->session->context->options.max_window : 0);
}

/* A consumer without a prefetch of its own is bound by its channel's, if the channel has one. */
uint32_t chan_consumer_window(const struct proxy_consumer *c)
{
    const struct proxy_options *o = &c->chan->session->context->options;
    if (c->qos.asked == 0 && c->chan->all.asked > 0)
        return QOS_NO_LIMIT;
    if (c->qos.asked == 0 && c->pacing != NULL && c->unsettled >= o->unlimited_window)
        return c->unsettled + pacing_has_room(c); /* only the inferred window bounds it */
    return qos_window(&c->qos, o->unlimited_window, o->max_window);
}

/* So much waits for the client that nothing is injected. */
static bool session_is_full(const struct session *s)
{
    return outbox_bytes(&s->out[SIDE_CLIENT]) >= s->context->options.max_connection_bytes;
}

static bool is_serving(const struct chan *ch)
{
    return ch->state == CHAN_OPEN && ch->refusal == EVICT_NONE &&
           session_state(ch->session) == SESSION_OPEN;
}

static bool channel_is_blocked(const struct proxy_consumer *c)
{
    const struct chan *ch = c->chan;
    if (ch->flow_off || ch->recovering || content_is_under_way(&ch->content[SIDE_UPSTREAM]))
        return true;
    return !c->no_ack && (ch->counted >= chan_window(ch) || ch->tags.n_live >= TAGS_MAX);
}

static bool consumer_is_full(const struct proxy_consumer *c)
{
    return !c->no_ack && (c->unsettled >= chan_consumer_window(c) || !pacing_has_room(c));
}

static bool has_room(const struct proxy_consumer *c)
{
    return c->ours && c->active && is_serving(c->chan) && !consumer_is_full(c) &&
           !channel_is_blocked(c) && pacing_has_shared_room(c) &&
           !session_is_full(c->chan->session);
}

bool chan_consumer_has_jobs(const struct proxy_consumer *c)
{
    const struct proxy_service *service = &c->queue->service;
    return c->ours && c->active && service->claims_slot != NULL &&
           service->claims_slot(service->ctx);
}

static bool yields_to(const struct proxy_consumer *c, const struct proxy_consumer *rival)
{
    const struct proxy_queue *q = rival->queue;
    return rival->pacing != NULL && q != c->queue && chan_consumer_has_jobs(rival) &&
           sharing_yields(&c->pacing->sharing, &rival->pacing->sharing, has_room(rival),
                          q->context->now);
}

/* The consumer of another queue that is to get the worker's next job (core/window/sharing.h), or NULL. */
static struct proxy_consumer *rival_of(const struct proxy_consumer *c)
{
    const struct session *s = c->chan->session;
    if (s->group == NULL || c->pacing == NULL || !sharing_queues_differ(s->group))
        return NULL;
    for (unsigned i = 0; i < s->n_channels; i++) {
        if (s->channels[i] == NULL)
            continue;
        struct list *all = &s->channels[i]->consumers;
        for (struct list *node = all->next; node != all; node = node->next)
            if (yields_to(c, LIST_ENTRY(node, struct proxy_consumer, node)))
                return LIST_ENTRY(node, struct proxy_consumer, node);
    }
    return NULL;
}

bool chan_consumer_has_room(const struct proxy_consumer *c)
{
    return has_room(c) && rival_of(c) == NULL;
}

/* ---- turns ---- */

static const struct proxy_consumer *consumer_at(const struct heap_node *node)
{
    return (const void *)((const char *)node - offsetof(struct proxy_consumer, ready));
}

static bool is_served_before(const struct heap_node *a, const struct heap_node *b)
{
    const struct proxy_consumer *x = consumer_at(a), *y = consumer_at(b);
    if (x->priority > y->priority || x->priority < y->priority)
        return x->priority > y->priority;
    return x->load != y->load ? x->load < y->load : x->turn < y->turn;
}

static void take_place(struct proxy_consumer *c)
{
    c->load = pacing_load(c);
    heap_add(&c->queue->ready, &c->ready, is_served_before);
    c->in_line = true;
}

/* Behind the consumers with the same priority and load. */
static void line_up(struct proxy_consumer *c)
{
    c->turn = c->chan->session->context->n_turns++;
    take_place(c);
    proxy_queue_wake(c->queue);
}

void chan_consumer_leave_line(struct proxy_consumer *c)
{
    if (c->in_line)
        heap_remove(&c->queue->ready, &c->ready, is_served_before);
    c->in_line = false;
    list_remove(&c->stalled);
}

void chan_consumer_wake(struct proxy_consumer *c)
{
    if (c->in_line && c->load != pacing_load(c)) {
        heap_remove(&c->queue->ready, &c->ready, is_served_before);
        take_place(c);
    }
    if (!c->ours || !c->active || c->in_line || !list_empty(&c->stalled))
        return;
    if (consumer_is_full(c))
        pacing_watch(c);
    else
        line_up(c);
}

void chan_wake(struct chan *ch)
{
    struct list *node;
    /* Wakes only as many consumers as the channel has room for, so that one settlement does not visit a thousand of
     * them. Later settlements wake the rest. With several queues all are woken, because the first ones may have no
     * message. */
    uint32_t room = ch->counted < chan_window(ch) ? chan_window(ch) - ch->counted : 0;
    if (room > 0 && ch->n_uses > 1)
        room = UINT32_MAX;
    while ((node = list_first(&ch->stalled)) != NULL) {
        struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, stalled);
        if (!c->no_ack && room-- == 0)
            return;
        list_remove(node);
        line_up(c);
    }
}

bool session_drained(struct session *s)
{
    struct list *node;
    bool any = false;
    while (!session_is_full(s) && (node = list_first(&s->stalled)) != NULL) {
        list_remove(node);
        line_up(LIST_ENTRY(node, struct proxy_consumer, stalled));
        any = true;
    }
    return any;
}

static void line_up_all(struct list *stalled)
{
    struct list *node;
    while ((node = list_first(stalled)) != NULL) {
        list_remove(node);
        line_up(LIST_ENTRY(node, struct proxy_consumer, stalled));
    }
}

void session_wake_sharers(struct session *s)
{
    line_up_all(&s->sharers);
}

/* Puts a consumer that cannot take a message where it will be woken. Returns false if it can take one. */
static bool park(struct proxy_consumer *c)
{
    if (!is_serving(c->chan))
        return true;
    if (consumer_is_full(c) || capacity_passes_over(c)) {
        pacing_watch(c);
        chan_wake(c->chan); /* another consumer may use the channel's room */
        return true;
    }
    if (channel_is_blocked(c)) {
        /* A no-ack consumer needs no room in the channel's window, so it must not wait behind those that do. */
        (c->no_ack ? list_push_front : list_push_back)(&c->chan->stalled, &c->stalled);
        return true;
    }
    bool is_full = !pacing_has_shared_room(c);
    struct proxy_consumer *rival = is_full ? NULL : rival_of(c);
    if (is_full || rival != NULL) {
        struct session *s = c->chan->session;
        bool is_brief = rival != NULL && has_room(rival);
        list_push_back(is_brief ? &s->context->yielding : &s->sharers, &c->stalled);
        if (is_brief)
            chan_consumer_wake(rival); /* this consumer's ack may have made its room */
        pacing_watch(c);
        chan_wake(c->chan);
        return true;
    }
    if (session_is_full(c->chan->session)) {
        list_push_back(&c->chan->session->stalled, &c->stalled);
        return true;
    }
    return false;
}

/* ---- deliveries ---- */

static int pull(struct proxy_queue *q, uint64_t number, struct proxy_delivery *d)
{
    proxy_queue_touch(q);
    return q->service.pull(q->service.ctx, number, d);
}

/* Settles a delivery that the worker will not settle. */
static void settle_unasked(struct proxy_queue *q, uint64_t number, const struct proxy_delivery *d,
                           enum proxy_outcome outcome)
{
    struct proxy_settlement s = {.consumer = number,
                                 .id = d->id,
                                 .token = d->token,
                                 .outcome = outcome,
                                 .duration_ms = -1,
                                 .is_blameless = outcome == PROXY_PUT_BACK};
    QUEUE_COUNT(q, settled[outcome], 1);
    if (q->service.settle(q->service.ctx, &s) != HB_BROKER_OK)
        QUEUE_COUNT(q, stale, 1);
}

/* To whom a delivery goes. */
struct receiver {
    struct chan *chan;
    struct proxy_queue *queue;
    struct proxy_consumer *consumer; /* NULL: basic.get */
    uint64_t number;
    bool no_ack;
    uint32_t left; /* basic.get: messages that still wait */
    uint64_t task; /* as in struct tag */
};

static int put_frames(const struct receiver *to, const struct proxy_delivery *d, uint64_t tag)
{
    struct session *s = to->chan->session;
    struct frames_place at = {to->chan->number, s->frame_max, tag};
    struct buf *out = &s->out[SIDE_CLIENT].bytes;
    if (to->consumer == NULL)
        return frames_put_get_ok(out, &at, to->left, d);
    return frames_put_deliver(out, &at, (struct text){to->consumer->tag, to->consumer->n_tag}, d);
}

/* Without inference, the operator's window is taken for the worker's concurrency. Several queues can fill it together. */
static bool may_wait_for_other_queues(const struct receiver *to)
{
    struct session *s = to->chan->session;
    const struct proxy_options *o = &s->context->options;
    s->mixes_queues = s->in_flight > 0 && (s->mixes_queues || s->latest_queue != to->queue);
    s->latest_queue = to->queue;
    return !o->infer && to->consumer != NULL && s->mixes_queues && s->in_flight >= o->max_window;
}

static int remember(const struct receiver *to, const struct proxy_delivery *d, uint64_t tag)
{
    struct chan *ch = to->chan;
    struct tag new = {.kind = TAG_OURS,
                      .client = tag,
                      .id = d->id,
                      .token = d->token,
                      .at = ch->session->context->now,
                      .due_at = to->consumer != NULL ? d->due_at : 0,
                      .task = to->task,
                      .behind = may_wait_for_other_queues(to) || ch->theirs > ch->n_watched,
                      .not_celery = d->not_celery,
                      .is_judged = d->is_judged,
                      .ran = DURATION_UNKNOWN,
                      .queue = to->queue,
                      .consumer = to->consumer};
    int r = pacing_delivered(ch, &new, d);
    if (r == 0)
        r = tags_append(&ch->tags, &new);
    if (r < 0) {
        pacing_settled(ch, &new, PROXY_PUT_BACK, 0);
        return r;
    }
    ch->session->in_flight++;
    QUEUE_COUNT(to->queue, in_flight, 1);
    if (to->consumer != NULL) {
        to->consumer->unsettled++;
        to->consumer->qos.kept += d->due_at > 0;
        ch->counted++;
        ch->all.kept += d->due_at > 0;
    }
    return 0;
}

/* On failure the message is back where it was. */
static int deliver(struct receiver *to, const struct proxy_delivery *d)
{
    struct session *s = to->chan->session;
    if (to->queue->service.learn != NULL)
        to->task = proxy_context_remember(s->context, d, to->queue);
    struct outbox *out = &s->out[SIDE_CLIENT];
    size_t before = out->bytes.n;
    int r = put_frames(to, d, to->chan->last_tag + 1);
    if (r == 0 && !to->no_ack)
        r = remember(to, d, to->chan->last_tag + 1);
    if (r < 0) {
        out->bytes.n = before;
        settle_unasked(to->queue, to->number, d, PROXY_PUT_BACK);
        return r;
    }
    to->chan->last_tag++;
    s->delivered++;
    QUEUE_COUNT(to->queue, delivered, 1);
    if (to->no_ack) { /* it has been handled when it is sent */
        QUEUE_COUNT(to->queue, no_acks, 1);
        settle_unasked(to->queue, to->number, d, PROXY_ACK);
    }
    session_touch(s);
    return 0;
}

/* HB_BROKER_OK, EMPTY, or negative: nothing was delivered. */
static int serve(struct proxy_consumer *c)
{
    struct proxy_delivery d;
    struct receiver to = {.chan = c->chan,
                          .queue = c->queue,
                          .consumer = c,
                          .number = c->number,
                          .no_ack = c->no_ack};
    int r = pull(c->queue, c->number, &d);
    return r == HB_BROKER_OK ? deliver(&to, &d) : r;
}

/* Returns false if the queue has no message, or nobody who could take one. */
static bool serve_next(struct proxy_queue *q)
{
    while (q->ready.top != NULL) {
        struct proxy_consumer *c = CONTAINER_OF(q->ready.top, struct proxy_consumer, ready);
        chan_consumer_leave_line(c);
        if (park(c))
            continue;
        if (serve(c) != HB_BROKER_OK) {
            take_place(c);
            return false;
        }
        list_remove(&q->pending);
        chan_consumer_wake(c);
        return true;
    }
    return false;
}

/* A service without a notifier is asked in every turn. */
static void wake_silent_services(struct proxy_context *w)
{
    for (struct list *node = w->queues.next; w->n_silent > 0 && node != &w->queues;
         node = node->next) {
        struct proxy_queue *q = LIST_ENTRY(node, struct proxy_queue, node);
        if (q->is_served && q->service.available == NULL)
            proxy_queue_wake(q);
    }
}

static bool hands_out(const struct proxy_context *w)
{
    return !w->shut && !w->host.draining(w->host.ctx);
}

/* Returns the number of deliveries. */
static int serve_pending(struct proxy_context *w, int most)
{
    struct list *node;
    int n = 0;
    while (n < most && (node = list_first(&w->pending)) != NULL) {
        struct proxy_queue *q = LIST_ENTRY(node, struct proxy_queue, pending);
        if (serve_next(q)) {
            proxy_queue_wake(q);
            n++;
        } else {
            list_remove(node);
        }
    }
    return n;
}

bool proxy_context_pump(struct proxy_context *w)
{
    int n = 0, n_before;
    if (!hands_out(w))
        return false;
    w->is_pumping = true;
    wake_silent_services(w);
    do {
        n_before = n;
        line_up_all(&w->yielding);
        n += serve_pending(w, PUMP_MOST - n);
    } while (n > n_before && n < PUMP_MOST && !list_empty(&w->yielding));
    w->is_pumping = false;
    return n == PUMP_MOST;
}

static uint32_t messages_left(const struct proxy_queue *q)
{
    uint64_t n = proxy_queue_waiting(q);
    return clamped(n);
}

/* A client that sends basic.get without reading the answers finds the queue empty once its output buffer is full. */
int chan_get(struct chan *ch, struct proxy_queue *q, bool no_ack)
{
    struct proxy_context *w = ch->session->context;
    struct proxy_delivery d;
    if (!is_serving(ch) || session_is_full(ch->session) || !hands_out(w))
        return HB_BROKER_EMPTY;
    if (ch->get_number == 0)
        ch->get_number = proxy_context_number(w);
    struct receiver to = {.chan = ch, .queue = q, .number = ch->get_number, .no_ack = no_ack};
    int r = pull(q, to.number, &d);
    if (r != HB_BROKER_OK)
        return r > 0 ? HB_BROKER_EMPTY : ERR_NOMEM;
    to.left = messages_left(q);
    return deliver(&to, &d);
}

/* ---- gets that wait ---- */

/* The intake sleeps while the queue has no workers, so a client that polls only now and then would find nothing each
 * time. Its basic.get therefore waits while the intake wakes, and for COMES_WITHIN after that. */
#define COMES_WITHIN (50 * MONO_MS)
#define WAKES_WITHIN (2 * MONO_S)

static bool wakes(const struct proxy_queue *q)
{
    return q->service.wakes != NULL && q->service.wakes(q->service.ctx);
}

bool chan_ask_later(struct chan *ch, struct proxy_queue *q, bool no_ack)
{
    struct proxy_context *w = ch->session->context;
    if (!is_serving(ch) || ch->n_awaited > 0 || w->shut || !wakes(q))
        return false;
    ch->asked_at = w->now;
    ch->asks_until = w->now + COMES_WITHIN;
    ch->asks_for = q;
    ch->asks_no_ack = no_ack;
    list_push_back(&w->asking, &ch->asking);
    return true;
}

int chan_end_asking(struct chan *ch)
{
    if (list_empty(&ch->asking))
        return 0;
    int r =
        is_serving(ch) ? frames_put_get_empty(&ch->session->out[SIDE_CLIENT].bytes, ch->number) : 0;
    if (r == 0) {
        list_remove(&ch->asking);
        session_touch(ch->session);
    }
    return r;
}

/* Returns false if the basic.get goes on waiting. */
static bool answer_get(struct chan *ch)
{
    struct proxy_context *w = ch->session->context;
    if (chan_get(ch, ch->asks_for, ch->asks_no_ack) == HB_BROKER_OK) {
        list_remove(&ch->asking);
        return true;
    }
    if (wakes(ch->asks_for) && w->now - ch->asked_at < WAKES_WITHIN)
        ch->asks_until = w->now + COMES_WITHIN;
    if (is_serving(ch) && ch->asks_until > w->now)
        return false;
    if (chan_end_asking(ch) == 0)
        return true;
    ch->asks_until = w->now + COMES_WITHIN; /* short of memory */
    return false;
}

mono_t proxy_context_answer_gets(struct proxy_context *w)
{
    mono_t next = MONO_NEVER;
    for (struct list *node = w->asking.next, *after; node != &w->asking; node = after) {
        struct chan *ch = LIST_ENTRY(node, struct chan, asking);
        after = node->next;
        if (content_is_under_way(&ch->content[SIDE_UPSTREAM]))
            next = mono_min(next, w->now + COMES_WITHIN);
        else if (!answer_get(ch))
            next = mono_min(next, ch->asks_until);
    }
    return next;
}
