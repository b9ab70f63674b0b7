#include "lib/proxy_world.h"

#include "io/amqp/codec.h"
#include "io/amqp/wire.h"
#include "io/proxy/chan.h"
#include "io/proxy/local.h"
#include "io/proxy/permission.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void must_hold(bool holds, const char *what, const char *file, int line)
{
    if (holds)
        return;
    fprintf(stderr, "%s:%d: %s\n", file, line, what);
    abort();
}

/* ---- the service ---- */

static mono_t now(void *ctx)
{
    return ((struct proxy_world *)ctx)->context.now;
}

static struct proxy_world *world_of(const struct proxy_source *source)
{
    return source->world;
}

static bool waits_in(const struct proxy_source *source, unsigned i)
{
    const struct proxy_message *m = &source->world->message[i];
    return m->state == AT_REST && m->is_second == source->is_second;
}

static bool belongs_to(const struct proxy_source *source, uint64_t i)
{
    const struct proxy_world *w = source->world;
    return i >= 1 && i <= w->n_messages && w->message[i].is_second == source->is_second;
}

static int pull(void *ctx, uint64_t consumer, struct proxy_delivery *out)
{
    struct proxy_world *w = world_of(ctx);
    unsigned i = 1;
    while (i <= w->n_messages && !waits_in(ctx, i))
        i++;
    if (i > w->n_messages)
        return HB_BROKER_EMPTY;
    struct proxy_message *m = &w->message[i];
    m->state = AT_WORKER;
    m->consumer = consumer;
    m->token = ++w->n_tokens;
    snprintf(w->body, sizeof w->body, "o%u", i);
    char *props = w->props; /* a correlation id, which is Celery's task id: "tN" */
    int n = snprintf(props + 3, sizeof w->props - 3, "t%u", i);
    wire_put16(props, 0x0400);
    props[2] = (char)n;
    snprintf(w->lesson, sizeof w->lesson, "%u", i);
    *out = (struct proxy_delivery){
        .id = i,
        .token = m->token,
        .redelivered = m->n_failed + m->n_put_back + m->n_abandoned > 0,
        .due_at = i <= w->n_kept ? w->context.now + 3600 * MONO_S : 0,
        .estimate = w->estimate,
        .exchange = text_of("e"),
        .routing_key = text_of("key"),
        .props = {props, 3 + (size_t)n},
        .body = text_of(w->body),
        .lesson = text_of(w->lesson),
    };
    return HB_BROKER_OK;
}

static int settle(void *ctx, const struct proxy_settlement *s)
{
    struct proxy_world *w = world_of(ctx);
    MUST(belongs_to(ctx, s->id));
    struct proxy_message *m = &w->message[s->id];
    MUST(m->state == AT_WORKER && m->consumer == s->consumer && m->token == s->token);
    MUST(s->outcome < PROXY_N_OUTCOMES);
    m->n_failed += s->outcome == PROXY_FAIL;
    m->n_put_back += s->outcome == PROXY_PUT_BACK;
    m->n_abandoned += s->outcome == PROXY_ABANDON;
    m->duration_ms = s->duration_ms;
    m->by_nack = s->by_nack;
    m->settled = ++w->n_settled;
    bool done = s->outcome == PROXY_ACK || s->outcome == PROXY_DISCARD;
    m->state = done ? (int)s->outcome : AT_REST;
    memset(w->body, '?', sizeof w->body); /* what was pulled before is not valid any more */
    return HB_BROKER_OK;
}

/* A watched job's lesson is "wN". */
static unsigned long number_in(struct text lesson)
{
    char digits[16] = "";
    MUST(lesson.n > 0 && lesson.n < sizeof digits);
    memcpy(digits, lesson.p, lesson.n);
    return strtoul(digits + (digits[0] == 'w'), NULL, 10);
}

static void learn(void *ctx, struct text lesson, double duration_ms)
{
    struct proxy_world *w = world_of(ctx);
    unsigned long i = number_in(lesson);
    if (lesson.p[0] == 'w') {
        w->watched[i].event_ms = duration_ms;
        return;
    }
    MUST(belongs_to(ctx, i));
    w->message[i].event_ms = duration_ms;
}

enum { LAST_WATCHED = PROXY_WORLD_MESSAGES - 1 };

static void watch(void *ctx, const struct proxy_passed *job, struct proxy_delivery *out)
{
    struct proxy_world *w = world_of(ctx);
    unsigned i = w->n_watched += w->n_watched < LAST_WATCHED;
    struct text exchange = message_exchange(job->message), body = message_body(job->message),
                key = message_routing_key(job->message);
    struct proxy_watched *to = &w->watched[i];
    *to = (struct proxy_watched){.state = AT_WORKER,
                                 .is_second = ctx == &w->sources[1],
                                 .n_body = body.n,
                                 .body_bytes = job->body_bytes,
                                 .received_ms = job->received_ms};
    snprintf(to->words, sizeof to->words, "%.*s/%.*s/%.*s", (int)exchange.n, exchange.p, (int)key.n,
             key.p, (int)(body.n < 8 ? body.n : 8), body.p);
    snprintf(w->lesson, sizeof w->lesson, "w%u", i);
    out->lesson = text_of(w->lesson);
    out->due_at = i <= w->n_kept ? w->context.now + 3600 * MONO_S : 0;
}

static void watched(void *ctx, struct text lesson, enum proxy_outcome outcome, double duration_ms)
{
    struct proxy_world *w = world_of(ctx);
    unsigned long i = number_in(lesson);
    MUST(lesson.p[0] == 'w' && i >= 1 && i <= w->n_watched && outcome < PROXY_N_OUTCOMES);
    MUST(w->watched[i].state == AT_WORKER || i == LAST_WATCHED);
    w->watched[i].state = (int)outcome;
    w->watched[i].duration_ms = duration_ms;
}

static void declared(void *ctx, struct text arguments)
{
    world_of(ctx)->n_declared++;
    world_of(ctx)->declared_bytes = arguments.n;
}

static void touched(void *ctx)
{
    world_of(ctx)->n_touched++;
}

static bool draining(void *ctx)
{
    return ((struct proxy_world *)ctx)->draining;
}

static bool wakes(void *ctx)
{
    return world_of(ctx)->wakes;
}

static uint64_t waiting(void *ctx)
{
    const struct proxy_world *w = world_of(ctx);
    uint64_t n = 0;
    for (unsigned i = 1; i <= w->n_messages; i++)
        n += waits_in(ctx, i);
    return n;
}

static void describe(void *ctx, struct proxy_intake *out)
{
    *out = world_of(ctx)->intake;
}

static uint64_t purge(void *ctx)
{
    struct proxy_world *w = world_of(ctx);
    uint64_t n = waiting(ctx);
    for (unsigned i = 1; i <= w->n_messages; i++)
        if (waits_in(ctx, i))
            w->message[i].state = PROXY_DISCARD;
    return n;
}

static void deleted(void *ctx)
{
    struct proxy_world *w = world_of(ctx);
    w->n_deleted++;
    local_cancel_all(ctx == &w->sources[0] ? w->queue : w->second);
}

static void consumed(void *ctx, const char *vhost, const char *queue)
{
    struct proxy_world *w = ctx;
    w->n_offers++;
    snprintf(w->offered, sizeof w->offered, "%s", queue);
}

static int serve(struct proxy_world *w, bool is_second)
{
    w->sources[is_second] = (struct proxy_source){w, is_second};
    struct proxy_service service = {.ctx = &w->sources[is_second],
                                    .vhost = "/",
                                    .intake = is_second ? "second" : "intake",
                                    .pull = pull,
                                    .settle = settle,
                                    .touched = touched,
                                    .wakes = wakes,
                                    .waiting = waiting,
                                    .describe = describe,
                                    .purge = purge,
                                    .deleted = deleted,
                                    .declared = declared,
                                    .learn = learn,
                                    .watch = watch,
                                    .watched = watched};
    return proxy_context_serve(&w->context, &service, is_second ? &w->second : &w->queue);
}

int proxy_world_serve_second(struct proxy_world *w)
{
    int r = serve(w, true);
    if (r == 0)
        proxy_queue_review(w->second);
    return r;
}

void proxy_world_end_second(struct proxy_world *w, bool may_return)
{
    MUST(proxy_queue_stats(w->second)->in_flight == 0);
    proxy_queue_leave(w->second, may_return);
    w->second = NULL;
}

void proxy_world_hear_offers(struct proxy_world *w)
{
    w->context.host.consumed = consumed;
}

void proxy_world_put(struct proxy_world *w, unsigned count)
{
    MUST(w->n_messages + count < PROXY_WORLD_MESSAGES);
    while (count-- > 0)
        w->message[++w->n_messages] = (struct proxy_message){.state = AT_REST};
}

void proxy_world_put_second(struct proxy_world *w, unsigned count)
{
    proxy_world_put(w, count);
    for (unsigned i = 0; i < count; i++)
        w->message[w->n_messages - i].is_second = true;
}

/* ---- frames ---- */

static void append(struct buf *out, const void *p, size_t n)
{
    MUST(buf_append(out, p, n) == 0);
}

static void put_number(struct buf *out, uint64_t v, unsigned bytes)
{
    char all[8];
    wire_put64(all, v);
    append(out, all + 8 - bytes, bytes);
}

static void put_short(struct buf *out, const char *s)
{
    put_number(out, strlen(s), 1);
    append(out, s, strlen(s));
}

/* The table {x-priority: n}. */
static void put_priority(struct buf *out, unsigned n)
{
    static const char name[] = "x-priority";
    put_number(out, sizeof name + 5, 4);
    put_short(out, name);
    put_number(out, 'I', 1);
    put_number(out, n, 4);
}

static void put_frame(struct buf *out, uint8_t type, uint16_t channel, const struct buf *payload)
{
    put_number(out, type, 1);
    put_number(out, channel, 2);
    put_number(out, payload->n, 4);
    append(out, payload->p, payload->n);
    put_number(out, AMQP_FRAME_END, 1);
}

void put_method(struct buf *out, uint16_t channel, uint32_t method, const char *format, ...)
{
    struct buf p = {0};
    va_list ap;
    va_start(ap, format);
    put_number(&p, method, 4);
    for (; *format != '\0'; format++)
        switch (*format) {
        case 'b': put_number(&p, va_arg(ap, unsigned), 1); break;
        case 'w': put_number(&p, va_arg(ap, unsigned), 2); break;
        case 'l': put_number(&p, va_arg(ap, unsigned), 4); break;
        case 'q': put_number(&p, va_arg(ap, uint64_t), 8); break;
        case 's': put_short(&p, va_arg(ap, const char *)); break;
        case 'p': put_priority(&p, va_arg(ap, unsigned)); break;
        default: put_number(&p, 0, 4); break;
        }
    va_end(ap);
    put_frame(out, AMQP_FRAME_METHOD, channel, &p);
    buf_fini(&p);
}

void put_content_with(struct buf *out, uint16_t channel, struct text props, struct text body,
                      size_t part)
{
    struct buf p = {0};
    put_number(&p, AMQP_BASIC_CLASS, 2);
    put_number(&p, 0, 2);
    put_number(&p, body.n, 8);
    append(&p, props.p, props.n);
    put_frame(out, AMQP_FRAME_HEADER, channel, &p);
    for (size_t at = 0; at < body.n; at += p.n) {
        buf_reset(&p);
        append(&p, body.p + at, body.n - at < part ? body.n - at : part);
        put_frame(out, AMQP_FRAME_BODY, channel, &p);
    }
    buf_fini(&p);
}

void put_content(struct buf *out, uint16_t channel, const char *body)
{
    put_content_with(out, channel, (struct text){"\0", 2}, text_of(body), SIZE_MAX);
}

void put_copy_props(struct buf *out, struct copy_history history)
{
    struct message_address address = {text_of("shop"), text_of("orders")};
    struct message *m = message_new(0, &address, (struct text){"\0", 2}, 0);
    MUST(m != NULL &&
         copy_props(m, &(struct copy_request){.history = history, .is_stored = true}, out) == 0);
    message_free(m);
}

void proxy_world_permit_queue(struct proxy_world *w, uint16_t channel, const char *queue)
{
    struct named_queue named;
    struct chan *ch = chan_of(&w->session, channel);
    MUST(chan_find_queue(ch, text_of(queue), true, &named) == 0);
    permission_granted(ch, named.use->queue);
}

void proxy_world_permit(struct proxy_world *w, uint16_t channel)
{
    proxy_world_permit_queue(w, channel, "intake");
}

const char *proxy_world_trial(const struct proxy_world *w, uint16_t channel)
{
    const struct chan *ch = chan_of(&w->session, channel);
    if (ch == NULL)
        return "";
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next) {
        const struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, node);
        if (c->trial.stage != TRIAL_NONE)
            return c->trial.tag;
    }
    return "";
}

void put_sync_ok(struct buf *out, uint16_t channel)
{
    put_method(out, channel, AMQP_BASIC_CANCEL_OK_METHOD, "s", PROXY_WORLD_SYNC);
}

bool proxy_world_take(struct proxy_world *w, enum side to, struct frame *out)
{
    struct outbox *o = &w->session.out[to];
    struct split s;
    char *at = o->bytes.p + o->at;
    size_t n = outbox_bytes(o);
    if (n == 0)
        return false;
    split_init(&s, false, 0);
    MUST(split_next(&s, &at, &n, out) == 0);
    o->at += out->n_raw;
    return true;
}

int proxy_world_resume(struct proxy_world *w)
{
    return session_can_resume(&w->session) ? session_resume(&w->session) : 0;
}

int proxy_world_feed(struct proxy_world *w, enum side from, struct buf *bytes)
{
    int r = session_input(&w->session, from, bytes->p, bytes->n);
    buf_reset(bytes);
    return r < 0 ? r : proxy_world_resume(w);
}

/* ---- life ---- */

static void say_hello(struct proxy_world *w)
{
    struct buf b = {0};
    struct frame f;
    append(&b, "AMQP\0\0\x09\x01", 8);
    MUST(proxy_world_feed(w, SIDE_CLIENT, &b) == 0);
    w->session.out[SIDE_UPSTREAM].at = 8;
    put_method(&b, 0, AMQP_CONNECTION_TUNE_METHOD, "wlw", 0U, 0U, 60U);
    MUST(proxy_world_feed(w, SIDE_UPSTREAM, &b) == 0);
    put_method(&b, 0, AMQP_CONNECTION_TUNE_OK_METHOD, "wlw", (unsigned)PROXY_WORLD_CHANNEL_MAX,
               4096U, 0U);
    put_method(&b, 0, AMQP_CONNECTION_OPEN_METHOD, "ssb", "/", "", 0U);
    MUST(proxy_world_feed(w, SIDE_CLIENT, &b) == 0);
    put_method(&b, 0, AMQP_CONNECTION_OPEN_OK_METHOD, "s", "");
    MUST(proxy_world_feed(w, SIDE_UPSTREAM, &b) == 0);
    while (proxy_world_take(w, SIDE_CLIENT, &f) || proxy_world_take(w, SIDE_UPSTREAM, &f))
        continue;
    buf_fini(&b);
}

void proxy_world_init(struct proxy_world *w, const struct proxy_options *o)
{
    static const struct proxy_options defaults = {.max_channels = 100,
                                                  .max_consumers = 100,
                                                  .max_connection_bytes = 1 << 20,
                                                  .unlimited_window = 250,
                                                  .early_ack = MONO_MS};
    *w = (struct proxy_world){0};
    struct proxy_host host = {.ctx = w, .now = now, .draining = draining};
    proxy_context_init(&w->context, o != NULL ? o : &defaults, &host);
    MUST(serve(w, false) == 0);
    w->context.now = MONO_S;
    session_init(&w->session, &w->context, true);
    say_hello(w);
}

static unsigned failures(const struct proxy_world *w)
{
    unsigned n = 0;
    for (unsigned i = 1; i <= w->n_messages; i++)
        n += w->message[i].n_failed;
    return n;
}

/* What a lost client may have failed at: what it had settled, and one delivery a channel. */
static unsigned begun(const struct session *s)
{
    size_t n = 0;
    for (unsigned i = 0; i < s->n_channels; i++)
        if (s->channels[i] != NULL)
            n += s->channels[i]->barrier.n + s->channels[i]->tags.n_returned + 1;
    return (unsigned)n;
}

/* Without channels, only the records with a service are left. */
static void check_records(struct proxy_context *context)
{
    for (struct list *node = context->queues.next; node != &context->queues; node = node->next) {
        const struct proxy_queue *q = LIST_ENTRY(node, struct proxy_queue, node);
        MUST(q->is_served && q->n_uses == 0);
        MUST(q->ready.top == NULL && list_empty(&q->consumers));
        MUST(q->n_local == 0 && q->n_exclusive == 0);
        MUST(q->n_passed_jobs == 0 && q->n_open_gets == 0);
        MUST(q->stats.in_flight == 0 && q->stats.consumers == 0);
    }
}

void proxy_world_fini(struct proxy_world *w)
{
    unsigned most = failures(w) + begun(&w->session);
    session_end(&w->session, PROXY_FAIL);
    MUST(failures(w) <= most);
    MUST(w->session.n_open == 0 && w->session.n_consumers == 0 && w->session.in_flight == 0);
    MUST(list_empty(&w->session.stalled) && list_empty(&w->session.sharers));
    MUST(w->context.stats.in_flight == 0 && w->context.stats.consumers == 0);
    MUST(w->session.n_watched == 0 && w->session.declaration_bytes == 0);
    check_records(&w->context);
    MUST(list_empty(&w->context.watched) && list_empty(&w->context.purging));
    session_fini(&w->session);
    proxy_context_fini(&w->context);
    for (unsigned i = 1; i <= w->n_messages; i++)
        MUST(w->message[i].state != AT_WORKER);
    for (unsigned i = 1; i <= w->n_watched;
         i++) /* the second service may have ended before its jobs */
        MUST(w->watched[i].state != AT_WORKER || w->watched[i].is_second);
}
