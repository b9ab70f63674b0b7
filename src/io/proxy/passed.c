#include "io/proxy/passed.h"

#include "base/err.h"
#include "io/amqp/codec.h"
#include "io/proxy/frames.h"
#include "io/proxy/linger.h"

#include <stdlib.h>
#include <string.h>

/* A worker without a prefetch can take a million jobs. Those beyond this number are counted, but not followed. */
enum { MOST_WATCHED = 32768 };

/* Misrouted jobs are kept whole until they are settled, up to this much for all clients. */
enum { MOST_MISROUTED_BYTES = 64 << 20 };

enum { KEEP_METHOD_BYTES = 1024 };

/* The service hears that jobs flow at most this often. */
#define TOUCH_EVERY (100 * MONO_MS)

/* What the service has asked to get back. */
struct watch {
    uint32_t service; /* proxy_queue.n_services: a later service knows nothing of the job */
    uint32_t n;
    struct message *misrouted; /* the job, if it is to be parked when it is rejected; or NULL */
    char lesson[];
};

static struct buf *to_client(struct chan *ch)
{
    session_touch(ch->session);
    return &ch->session->out[SIDE_CLIENT].bytes;
}

/* ---- frames ---- */

int passed_begin(struct proxy_call *c, struct proxy_queue *intake, struct proxy_consumer *consumer,
                 bool no_ack)
{
    struct passing *p = &c->ch->passing;
    if (intake == NULL || session_state(c->s) == SESSION_REFUSED)
        return FORWARD;
    size_t n_rest = c->a.n;
    args_u8(&c->a);
    args_short(&c->a);
    args_short(&c->a);
    if (c->a.cut)
        return FORWARD;
    buf_reset(&p->method);
    int r = consumer != NULL && chan_consumer_has_other_tag(consumer)
                ? frames_put_retagged(&p->method, c->f, chan_consumer_tag(consumer, SIDE_CLIENT))
                : buf_append(&p->method, c->f->raw, c->f->n_raw);
    if (r < 0)
        return r;
    c->s->has_passed = c->s->has_passed || intake->is_served;
    p->stage = PASSING_HEADER;
    p->flag_at = p->method.n - 1 - n_rest;
    p->queue = intake;
    p->no_ack = no_ack;
    p->job = (struct proxy_passed){0};
    return SWALLOW;
}

static void end(struct passing *p)
{
    message_free(p->message);
    p->message = NULL;
    p->may_park = false;
    p->stage = PASSING_NONE;
    if (p->method.cap > KEEP_METHOD_BYTES)
        buf_fini(&p->method);
}

void passed_fini(struct chan *ch)
{
    end(&ch->passing);
    buf_fini(&ch->passing.method);
}

int passed_interrupt(struct chan *ch)
{
    struct passing *p = &ch->passing;
    bool is_owed = p->stage == PASSING_HEADER && session_state(ch->session) != SESSION_REFUSED;
    int r = is_owed ? buf_append(to_client(ch), p->method.p, p->method.n) : 0;
    end(p);
    return r;
}

/* Nothing is delivered on a channel in the middle of a content, so this one has the latest tag. NULL if it needs no
 * ack, or the client has settled it already. */
static struct tag *current_tag(struct chan *ch)
{
    return ch->passing.no_ack ? NULL : tags_find(&ch->tags, ch->last_tag);
}

/* A worker has rejected the job, and it is back only to be dead-lettered. Where the proxy cannot say so now, or the
 * client waits for the answer to a basic.get, a worker gets to reject it again. */
static bool reject(struct chan *ch)
{
    struct session *s = ch->session;
    struct tag *tag = current_tag(ch);
    if (tag == NULL || tag->consumer == NULL || ch->tx || ch->recovering ||
        ch->state != CHAN_OPEN || session_state(s) != SESSION_OPEN ||
        content_is_under_way(&ch->content[SIDE_CLIENT]) || linger_settles(tag, PROXY_DISCARD) < 0 ||
        frames_put_reject(&s->out[SIDE_UPSTREAM].bytes, ch->number, tag->id) < 0)
        return false;
    session_touch(s);
    ch->last_tag--;
    chan_forget(ch, tag, PROXY_DISCARD);
    return true;
}

/* Makes room for the whole body, if there is memory for it. */
static void prepare_parking(struct passing *p)
{
    size_t used = p->queue->context->misrouted_bytes;
    if (p->queue->service.park == NULL || used > MOST_MISROUTED_BYTES ||
        p->job.body_bytes > MOST_MISROUTED_BYTES - used)
        return;
    struct message_address address = {message_exchange(p->message),
                                      message_routing_key(p->message)};
    struct props props = message_props(p->message);
    struct message *whole = message_new(0, &address, props_raw(&props), p->job.body_bytes);
    if (whole == NULL)
        return;
    message_free(p->message);
    p->message = whole;
    p->may_park = true;
}

/* `rest` is what follows the routing key in the method. */
static int hand_on_restored(struct chan *ch, const struct copy_restored *restored, struct text rest)
{
    struct passing *p = &ch->passing;
    const struct copy_history *history = &restored->history;
    message_free(p->message);
    p->message = restored->message;
    p->job.received_ms = history->is_proven ? history->received_ms : 0;
    if (restored->misrouted)
        prepare_parking(p);
    if (history->is_rejected && reject(ch)) {
        p->stage = PASSING_REJECTED;
        return 0;
    }
    struct props props = message_props(p->message);
    struct proxy_delivery d = {
        .redelivered = p->method.p[p->flag_at] != 0 || restored->was_seen,
        .exchange = message_exchange(p->message),
        .routing_key = message_routing_key(p->message),
        .props = props_raw(&props),
    };
    return frames_put_readdressed(to_client(ch), (struct text){p->method.p, p->flag_at}, &d, rest,
                                  p->job.body_bytes);
}

/* If memory is short, the message goes on as it is, and is not watched. */
static int on_header(struct chan *ch, const struct frame *f)
{
    struct passing *p = &ch->passing;
    struct proxy_args a = {p->method.p + p->flag_at + 1, p->method.n - p->flag_at - 2, false};
    struct message_address address = {.exchange = args_short(&a)};
    address.routing_key = args_short(&a);
    p->stage = PASSING_BODY;
    p->n_body = 0;
    if (f->n >= CODEC_CONTENT_HEADER) {
        uint64_t n = p->job.body_bytes = wire_get64(f->payload + 4);
        struct text props = {f->payload + CODEC_CONTENT_HEADER, f->n - CODEC_CONTENT_HEADER};
        uint64_t most = p->queue->service.watch != NULL ? PROXY_WATCHED_BODY_BYTES : 0;
        p->is_watched = most > 0;
        p->message = message_new(0, &address, props, n < most ? n : most);
    }
    struct copy_restored restored;
    if (p->message != NULL && copy_restore(p->message, &p->queue->copies, &restored) == 0 &&
        restored.message != NULL)
        return hand_on_restored(ch, &restored, (struct text){a.p, a.n});
    int r = buf_append(to_client(ch), p->method.p, p->method.n);
    return r < 0 ? r : buf_append(to_client(ch), f->raw, f->n_raw);
}

static void keep_body(struct passing *p, const struct frame *f)
{
    size_t room = p->message != NULL ? p->message->n_body - p->n_body : 0;
    size_t n = f->n < room ? f->n : room;
    if (n > 0)
        memcpy(message_body_at(p->message, p->n_body), f->payload, n);
    p->n_body += n;
}

int passed_content(struct chan *ch, const struct frame *f)
{
    struct passing *p = &ch->passing;
    if (p->stage == PASSING_HEADER && f->type == AMQP_FRAME_HEADER)
        return on_header(ch, f);
    if (p->stage == PASSING_HEADER || f->type != AMQP_FRAME_BODY) {
        int r = passed_interrupt(ch);
        return r < 0 ? r : buf_append(to_client(ch), f->raw, f->n_raw);
    }
    keep_body(p, f);
    return p->stage == PASSING_REJECTED ? 0 : buf_append(to_client(ch), f->raw, f->n_raw);
}

/* ---- the service ---- */

/* Without inference, only a worker that has jobs of one consumer is known to start them in time. */
static bool may_wait_unseen(const struct chan *ch, const struct tag *tag)
{
    const struct session *s = ch->session;
    const struct proxy_consumer *c = tag->consumer;
    if (c == NULL)
        return ch->theirs > ch->n_watched;
    return ch->theirs - 1 > ch->n_watched ||
           (!s->context->options.infer && s->n_watched + s->in_flight >= c->unsettled);
}

/* Returns false if the job's end will not be told. */
static bool follow(struct chan *ch, struct tag *tag, const struct proxy_delivery *d)
{
    struct session *s = ch->session;
    tag->due_at = tag->consumer != NULL ? d->due_at : 0;
    struct watch *watch = s->n_watched < MOST_WATCHED ? malloc(sizeof *watch + d->lesson.n) : NULL;
    if (watch == NULL || pacing_delivered(ch, tag, d) < 0) {
        free(watch);
        return false;
    }
    *watch = (struct watch){tag->queue->n_services, (uint32_t)d->lesson.n, NULL};
    if (d->lesson.n > 0)
        memcpy(watch->lesson, d->lesson.p, d->lesson.n);
    tag->watch = watch;
    tag->at = s->context->now;
    tag->ran = DURATION_UNKNOWN;
    tag->not_celery = d->not_celery;
    tag->behind = may_wait_unseen(ch, tag);
    s->n_watched++;
    if (tag->consumer != NULL) {
        ch->n_watched++;
        tag->consumer->n_watched++;
    }
    return true;
}

static void show(struct chan *ch)
{
    struct passing *p = &ch->passing;
    struct proxy_queue *q = p->queue;
    struct proxy_context *w = ch->session->context;
    struct props props = message_props(p->message);
    struct proxy_delivery d = {.props = props_raw(&props)};
    p->job.message = p->message;
    q->service.watch(q->service.ctx, &p->job, &d);
    if (w->now >= q->next_flow_touch) {
        q->next_flow_touch = w->now + TOUCH_EVERY;
        proxy_queue_touch(q);
    }
    uint64_t task = q->service.learn != NULL ? proxy_context_remember(w, &d, q) : 0;
    struct tag *tag = current_tag(ch);
    if (tag == NULL || !follow(ch, tag, &d)) {
        q->service.watched(q->service.ctx, d.lesson, p->no_ack ? PROXY_ACK : PROXY_PUT_BACK, -1);
        return;
    }
    tag->task = task;
    if (p->may_park) {
        w->misrouted_bytes += message_bytes(p->message);
        tag->watch->misrouted = p->message;
        p->message = NULL;
    }
}

void passed_complete(struct chan *ch)
{
    struct passing *p = &ch->passing;
    if (p->stage == PASSING_BODY && p->message != NULL && p->is_watched &&
        p->queue->service.watch != NULL)
        show(ch);
    if (p->stage == PASSING_REJECTED && p->may_park && p->queue->service.park != NULL)
        p->queue->service.park(p->queue->service.ctx, p->message);
    end(p);
}

struct text passed_lesson(const struct tag *tag)
{
    const struct watch *watch = tag->watch;
    return watch != NULL && watch->service == tag->queue->n_services
               ? (struct text){watch->lesson, watch->n}
               : (struct text){NULL, 0};
}

void passed_settled(struct chan *ch, struct tag *tag, enum proxy_outcome outcome,
                    double duration_ms)
{
    struct watch *watch = tag->watch;
    const struct proxy_queue *q = tag->queue;
    struct text lesson = passed_lesson(tag);
    if (q->is_served && lesson.p != NULL)
        q->service.watched(q->service.ctx, lesson, outcome, duration_ms);
    if (watch->misrouted != NULL) {
        if (outcome == PROXY_DISCARD && q->service.park != NULL)
            q->service.park(q->service.ctx, watch->misrouted);
        q->context->misrouted_bytes -= message_bytes(watch->misrouted);
        message_free(watch->misrouted);
    }
    ch->session->n_watched--;
    if (tag->consumer != NULL) {
        ch->n_watched--;
        tag->consumer->n_watched--;
    }
    free(watch);
    tag->watch = NULL;
}
