#include "io/proxy/session.h"

#include "base/err.h"
#include "base/num.h"
#include "io/amqp/codec.h"
#include "io/proxy/chan.h"
#include "io/proxy/defer.h"
#include "io/proxy/frames.h"
#include "io/proxy/passed.h"
#include "io/proxy/trial.h"

#include <stdlib.h>
#include <string.h>

#define OUR_GREETING "AMQP\0\0\x09\x01"

static const struct sm_state states[] = {
    [SESSION_GREETING] = {"connecting",
                          SM_TO(SESSION_HANDSHAKE) | SM_TO(SESSION_TUNNEL) | SM_TO(SESSION_ENDED)},
    [SESSION_HANDSHAKE] = {"handshake", SM_TO(SESSION_OPEN) | SM_TO(SESSION_CLOSING) |
                                            SM_TO(SESSION_REFUSED) | SM_TO(SESSION_ENDED)},
    [SESSION_OPEN] = {"open",
                      SM_TO(SESSION_CLOSING) | SM_TO(SESSION_REFUSED) | SM_TO(SESSION_ENDED)},
    [SESSION_CLOSING] = {"closing", SM_TO(SESSION_ENDED)},
    [SESSION_REFUSED] = {"closing", SM_TO(SESSION_ENDED)},
    [SESSION_TUNNEL] = {"tunnel", SM_TO(SESSION_ENDED)},
    [SESSION_ENDED] = {"ended", 0},
};

enum { FRAME_ERROR = 501, RESOURCE_ERROR = 506, INTERNAL_ERROR = 541 };

/* ---- life ---- */

void session_init(struct session *s, struct proxy_context *w, bool local)
{
    *s = (struct session){.context = w, .local = local, .round_trip = MONO_NEVER};
    sm_init(&s->sm, states, SESSION_GREETING);
    list_init(&s->stalled);
    list_init(&s->sharers);
    list_init(&s->dirty);
    s->frame_max = s->frame_offer = CODEC_FRAME_MAX;
    s->channel_max = (uint16_t)minimum(w->options.max_channels, MOST_BEFORE_LOGIN);
    split_init(&s->in[SIDE_CLIENT], true, CODEC_FRAME_MAX);
    split_init(&s->in[SIDE_UPSTREAM], false, CODEC_FRAME_MAX);
}

void session_fini(struct session *s)
{
    for (unsigned i = 0; i < s->n_channels; i++)
        if (s->channels[i] != NULL)
            chan_free(s->channels[i]);
    free(s->channels);
    pacing_free_group(s->group);
    runtimes_forget_sender(&s->context->runtimes, s);
    buf_fini(&s->event);
    buf_fini(&s->deferral.frames);
    for (int side = 0; side < 2; side++) {
        split_fini(&s->in[side]);
        buf_fini(&s->out[side].bytes);
    }
    list_remove(&s->dirty);
}

void session_touch(struct session *s)
{
    if (list_empty(&s->dirty))
        list_push_back(&s->context->dirty, &s->dirty);
}

void session_leave(struct session *s, enum proxy_outcome outcome)
{
    for (unsigned i = 0; i < s->n_channels; i++) {
        if (s->channels[i] == NULL)
            continue;
        s->had_lingering = s->had_lingering || s->channels[i]->n_lingering > 0;
        chan_leave(s->channels[i], s->forced ? PROXY_PUT_BACK : outcome);
    }
}

void session_end(struct session *s, enum proxy_outcome outcome)
{
    if (session_state(s) == SESSION_ENDED)
        return;
    sm_move(&s->sm, SESSION_ENDED);
    session_leave(s, outcome);
    for (unsigned i = 0; i < s->n_channels; i++) {
        if (s->channels[i] == NULL)
            continue;
        chan_barrier_end(s->channels[i], s->forced ? PROXY_PUT_BACK : outcome);
        chan_free(s->channels[i]);
    }
    session_touch(s);
}

uint32_t session_begun(const struct session *s)
{
    uint32_t n = s->in_flight;
    for (unsigned i = 0; i < s->n_channels; i++)
        if (s->channels[i] != NULL)
            n -= chan_not_due(s->channels[i]);
    return n;
}

int session_refuse(struct session *s, uint16_t code, const char *text, uint32_t method)
{
    bool was_open = session_state(s) == SESSION_OPEN;
    if (!was_open && session_state(s) != SESSION_HANDSHAKE)
        return 0;
    sm_move(&s->sm, SESSION_REFUSED);
    session_leave(s, PROXY_FAIL);
    session_touch(s);
    int r = frames_put_close(&s->out[SIDE_CLIENT].bytes, code, text, method);
    if (r == 0 && was_open)
        r = frames_put_close(&s->out[SIDE_UPSTREAM].bytes, code, text, method);
    s->leaves = r == 0 && was_open;
    return r;
}

void session_break(struct session *s, enum side from, int error)
{
    bool own_fault = from == SIDE_CLIENT && error == ERR_PROTOCOL;
    int r;
    s->forced = s->forced || !own_fault;
    if (session_state(s) == SESSION_GREETING)
        r = buf_append(&s->out[SIDE_CLIENT].bytes, OUR_GREETING, SPLIT_GREETING);
    else if (own_fault)
        r = session_refuse(s, FRAME_ERROR, "FRAME_ERROR - the stream is malformed", 0);
    else
        r = session_refuse(s, INTERNAL_ERROR, "INTERNAL_ERROR - see the proxy's log", 0);
    (void)r; /* out of memory: the end comes without words */
    if (!own_fault || !session_outlives_client(s))
        session_end(s, PROXY_FAIL);
}

void session_enforce_timeout(struct session *s, mono_t least)
{
    for (unsigned i = 0; i < s->n_channels && s->in_flight > 0; i++)
        if (s->channels[i] != NULL && session_state(s) == SESSION_OPEN)
            chan_enforce_timeout(s->channels[i], least);
}

size_t session_held_bytes(const struct session *s)
{
    size_t n = s->event.n + s->deferral.frames.n;
    for (int side = 0; side < 2; side++)
        n += outbox_bytes(&s->out[side]) + split_held_bytes(&s->in[side]);
    return n;
}

static uint32_t window_of(struct chan *ch)
{
    uint64_t sum = 0;
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next) {
        const struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, node);
        if (c->ours && c->active)
            sum += c->no_ack ? QOS_NO_LIMIT : chan_consumer_window(c);
    }
    return (uint32_t)(sum < chan_window(ch) ? sum : chan_window(ch));
}

uint32_t session_window(const struct session *s)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < s->n_channels; i++)
        if (s->channels[i] != NULL)
            sum += window_of(s->channels[i]);
    return sum < QOS_NO_LIMIT ? (uint32_t)sum : QOS_NO_LIMIT;
}

unsigned session_consumers(const struct session *s,
                           struct proxy_consumer_row out[PROXY_CONSUMER_ROWS])
{
    unsigned n = 0;
    for (unsigned i = 0; i < s->n_channels && n < PROXY_CONSUMER_ROWS; i++) {
        const struct chan *ch = s->channels[i];
        if (ch == NULL)
            continue;
        for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next) {
            const struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, node);
            bool is_served = c->ours || (c->names_intake && c->queue->is_served);
            if (is_served && c->active && n < PROXY_CONSUMER_ROWS)
                out[n++] = pacing_describe(c);
        }
    }
    return n;
}

/* ---- frames ---- */

/* Until it consumes, a client sends each request after the reply to the previous one. */
static void time_round_trip(struct session *s, enum side from)
{
    if (s->delivered > 0 || s->has_passed)
        return;
    if (from == SIDE_CLIENT && s->asked_at > 0)
        s->round_trip = mono_min(s->round_trip, s->context->now - s->asked_at);
    s->asked_at = from == SIDE_UPSTREAM ? s->context->now : 0;
}

static enum side other(enum side side)
{
    return side == SIDE_CLIENT ? SIDE_UPSTREAM : SIDE_CLIENT;
}

static bool begins_content(enum side from, uint32_t method)
{
    if (from == SIDE_CLIENT)
        return method == AMQP_BASIC_PUBLISH_METHOD;
    return method == AMQP_BASIC_DELIVER_METHOD || method == AMQP_BASIC_GET_OK_METHOD ||
           method == AMQP_BASIC_RETURN_METHOD;
}

/* Too large or no memory: it is not read. */
static void keep_event(struct session *s, const struct frame *f)
{
    if (s->event_channel == f->channel &&
        (s->event.n + f->n > RUNTIMES_EVENT_BYTES || buf_append(&s->event, f->payload, f->n) < 0)) {
        s->event_channel = 0;
        runtimes_forget_sender(&s->context->runtimes, s);
    }
}

static bool may_tell(void *ctx, void *owner)
{
    const struct session *s = ctx;
    const struct proxy_queue *q = owner;
    return strcmp(q->vhost, s->vhost) == 0;
}

static void learn_runtime(void *ctx, void *owner, struct text lesson, double duration_ms)
{
    const struct session *s = ctx;
    struct proxy_queue *q = owner;
    q->evented_until = mono_add(s->context->now, RUNTIMES_BELIEVED_FOR);
    QUEUE_COUNT(q, event_runtimes, 1);
    q->service.learn(q->service.ctx, lesson, duration_ms);
}

static void tell_failure(void *ctx, void *owner, struct text lesson, bool is_final,
                         double duration_ms)
{
    const struct proxy_queue *q = owner;
    if (q->service.failed != NULL)
        q->service.failed(q->service.ctx, lesson, is_final, duration_ms);
}

static void tell_poll(void *ctx, void *owner, struct text lesson)
{
    const struct proxy_queue *q = owner;
    if (q->service.polled != NULL)
        q->service.polled(q->service.ctx, lesson);
}

static void read_event(struct session *s, uint16_t channel)
{
    struct proxy_context *w = s->context;
    if (s->event_channel != channel)
        return;
    s->event_channel = 0;
    runtimes_match(&w->runtimes, buf_text(&s->event),
                   &(struct runtimes_sender){s, learn_runtime, may_tell, w->now, &s->pulse,
                                             tell_failure, tell_poll});
    buf_fini(&s->event);
}

/* A content is over: what could not come in between may now. */
static int content_ended(struct chan *ch, enum side from)
{
    if (from == SIDE_CLIENT) {
        read_event(ch->session, ch->number);
        struct buf *own = &ch->after_content;
        int r = own->n > 0 ? buf_append(chan_to_upstream(ch), own->p, own->n) : 0;
        buf_fini(own);
        return r < 0 ? r : chan_barrier_step(ch);
    }
    if (passed_is_under_way(ch))
        passed_complete(ch);
    chan_wake(ch);
    return 0;
}

/* Counts a content's frames when they are on their way. A wrong one is RabbitMQ's to judge, or the
 * client's. */
static int follow_content(struct session *s, enum side from, const struct frame *f)
{
    struct chan *ch = chan_of(s, f->channel);
    if (ch == NULL)
        return 0;
    struct content *c = &ch->content[from];
    if (f->type == AMQP_FRAME_HEADER && c->header_due) {
        c->header_due = false;
        c->body_left = f->n >= CODEC_CONTENT_HEADER ? wire_get64(f->payload + 4) : 0;
    } else if (f->type == AMQP_FRAME_BODY && c->body_left > 0) {
        c->body_left -= f->n < c->body_left ? f->n : c->body_left;
        if (from == SIDE_CLIENT)
            keep_event(s, f);
    } else {
        return 0;
    }
    return content_is_under_way(c) ? 0 : content_ended(ch, from);
}

static const struct handler *handler_of(const struct handlers *all, uint32_t method)
{
    for (size_t i = 0; i < all->n; i++)
        if (all->v[i].method == method)
            return &all->v[i];
    return NULL;
}

static bool answers_own_qos(const struct chan *ch, uint32_t method)
{
    return method == AMQP_BASIC_QOS_OK_METHOD && ch->move.n_own_qos > 0;
}

static int handle_method(struct session *s, enum side from, struct frame *f)
{
    struct proxy_call c = {s, chan_of(s, f->channel), f, {f->payload, f->n, false}};
    uint32_t method = args_u32(&c.a);
    if (from == SIDE_UPSTREAM && passed_is_under_way(c.ch) && passed_interrupt(c.ch) < 0)
        return ERR_NOMEM;
    if (from == SIDE_UPSTREAM && c.ch != NULL && !answers_own_qos(c.ch, method) &&
        trial_announce(c.ch) < 0)
        return ERR_NOMEM;
    if (c.ch != NULL)
        c.ch->content[from] = (struct content){.header_due = begins_content(from, method)};
    const struct handler *h =
        handler_of(from == SIDE_CLIENT ? &client_handlers : &upstream_handlers, method);
    if (h == NULL || h->connection != (f->channel == 0))
        return FORWARD;
    bool opens = method == AMQP_CHANNEL_OPEN_METHOD;
    if (!h->connection && !opens && c.ch == NULL)
        return FORWARD;
    if (c.ch != NULL && c.ch->state == CHAN_LEAVING && !h->always)
        return FORWARD;
    return h->handle(&c);
}

/* Of a client that was refused only its close-ok is heard. What it had acked may still wait for RabbitMQ's, which is
 * not for the client: it has not asked. */
static int hear_after_refusal(struct session *s, enum side from, struct frame *f)
{
    if (f->type != AMQP_FRAME_METHOD)
        return SWALLOW;
    if (from == SIDE_UPSTREAM) {
        int r = handle_method(s, from, f);
        return r < 0 ? r : SWALLOW;
    }
    if (f->channel == 0 && f->n >= 4 && !session_needs_close_ok(s) &&
        wire_get32(f->payload) == AMQP_CONNECTION_CLOSE_OK_METHOD)
        session_end(s, PROXY_FAIL);
    return SWALLOW;
}

/* In a tunnel nobody sees who logs in: from elsewhere it could be guest, whom RabbitMQ would take for one
 * of its own machine (login.c). */
static int handle_greeting(struct session *s, const struct frame *f)
{
    bool ours = memcmp(f->raw, OUR_GREETING, SPLIT_GREETING) == 0;
    if (!ours && !s->local && !s->context->options.guest_anyone) {
        s->why = "speaks another protocol than AMQP 0-9-1, from another machine";
        return ERR_PROTOCOL;
    }
    sm_move(&s->sm, ours ? SESSION_HANDSHAKE : SESSION_TUNNEL);
    return FORWARD;
}

static int handle_frame(struct session *s, enum side from, struct frame *f)
{
    if (f->type == SPLIT_GREETING_TYPE)
        return handle_greeting(s, f);
    if (session_state(s) == SESSION_REFUSED)
        return hear_after_refusal(s, from, f);
    if (from == SIDE_CLIENT && defer_applies(s, f))
        return defer_frame(s, f);
    return f->type == AMQP_FRAME_METHOD ? handle_method(s, from, f) : FORWARD;
}

static int hand_on(struct session *s, enum side from, const char *bytes, size_t n)
{
    session_touch(s);
    return buf_append(&s->out[other(from)].bytes, bytes, n);
}

static int forward(struct session *s, enum side from, const struct frame *f)
{
    struct chan *ch = from == SIDE_UPSTREAM ? chan_of(s, f->channel) : NULL;
    int r = passed_is_under_way(ch) ? passed_content(ch, f) : hand_on(s, from, f->raw, f->n_raw);
    return r == 0 ? follow_content(s, from, f) : r;
}

/* One of the tables is full: only this client is to blame. */
static int refuse_excess(struct session *s)
{
    return session_refuse(s, RESOURCE_ERROR,
                          "RESOURCE_ERROR - the proxy's buffer limit is exceeded", 0);
}

static int read_frames(struct session *s, enum side from, struct split *in, char *bytes, size_t n)
{
    /* What follows a broken frame is no frame. */
    while (session_state(s) != SESSION_ENDED && in->error == NULL) {
        if (session_state(s) == SESSION_TUNNEL)
            return n > 0 ? hand_on(s, from, bytes, n) : 0;
        struct frame f;
        int r = split_next(in, &bytes, &n, &f);
        if (r == SPLIT_MORE)
            return 0;
        if (r < 0) {
            s->why = r == ERR_PROTOCOL ? in->error : err_name(r);
            return r;
        }
        r = handle_frame(s, from, &f);
        if (r == FORWARD)
            r = forward(s, from, &f);
        else if (r == ERR_INVALID)
            r = refuse_excess(s);
        if (r < 0) {
            s->why = s->why != NULL ? s->why : err_name(r);
            return r;
        }
    }
    return 0;
}

int session_input(struct session *s, enum side from, char *bytes, size_t n)
{
    time_round_trip(s, from);
    return read_frames(s, from, &s->in[from], bytes, n);
}

bool session_can_resume(const struct session *s)
{
    return s->deferral.channel == 0 && s->deferral.frames.n > 0;
}

/* The session's own splitter may hold the beginning of a later frame, so these get another one. */
int session_resume(struct session *s)
{
    struct split whole;
    struct buf frames = defer_take(s);
    split_init(&whole, false, 0);
    int r = read_frames(s, SIDE_CLIENT, &whole, frames.p, frames.n);
    split_fini(&whole);
    buf_fini(&frames);
    return r;
}
