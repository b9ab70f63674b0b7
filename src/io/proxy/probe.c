#include "io/proxy/probe.h"

#include "io/amqp/codec.h"
#include "io/proxy/defer.h"
#include "io/proxy/frames.h"

#include <string.h>

/* RabbitMQ too remembers permissions for each channel. It logs every probe, so a polling worker repeats it rarely. */
#define VERDICT_LASTS (60 * MONO_S)

/* x-priority as an empty string, where a number is required. */
static const char invalid_argument[] = {10,  'x', '-', 'p', 'r', 'i', 'o', 'r',
                                        'i', 't', 'y', 'S', 0,   0,   0,   0};

/* Clients count up from 1, so the highest numbers are the least likely to be needed. 0 if all are in use. */
static uint16_t spare_channel(const struct session *s)
{
    uint16_t number = s->channel_max;
    while (number > 0 && chan_of(s, number) != NULL)
        number--;
    return number;
}

static int send_probe(struct chan *ch, uint16_t number)
{
    struct session *s = ch->session;
    struct buf *out = &s->out[SIDE_UPSTREAM].bytes;
    struct frames_consume consume = {.queue = text_of(ch->probed->queue->intake.text),
                                     .tag = text_of("harbinger.probe"),
                                     .arguments = {invalid_argument, sizeof invalid_argument}};
    s->deferral.probe_channel = number;
    s->deferral.probe = PROBE_OPENING;
    defer_begin(ch);
    session_touch(s);
    int r = frames_put_channel_open(out, number);
    return r < 0 ? r : frames_put_consume(out, number, &consume);
}

int probe_request(struct call *c, struct queue_use *use)
{
    struct chan *ch = c->ch;
    bool refused = ch->probe_refused;
    ch->probe_refused = false;
    if (refused || session_state(c->s) != SESSION_OPEN)
        return FORWARD;
    if (c->s->context->now < use->may_read_until)
        return PROBE_ALLOWED;
    if (!defer_is_free(c->s))
        return defer_frame(c->s, c->f);
    uint16_t number = spare_channel(c->s);
    if (number == 0)
        return FORWARD;
    ch->probed = use;
    int r = send_probe(ch, number);
    return r < 0 ? r : defer_frame(c->s, c->f);
}

bool probe_owns(const struct session *s, const struct frame *f)
{
    return s->deferral.probe != PROBE_NONE && f->channel == s->deferral.probe_channel;
}

static void conclude(struct session *s, bool allowed)
{
    struct chan *ch = chan_of(s, s->deferral.channel);
    if (ch != NULL && ch->probed != NULL) {
        ch->probe_refused = !allowed;
        ch->probed->may_read_until = allowed ? s->context->now + VERDICT_LASTS : 0;
    }
    s->deferral.probe = PROBE_NONE;
    defer_end(s);
}

static bool refuses_only_the_argument(struct args *close)
{
    static const char words[] = "PRECONDITION_FAILED - invalid arg 'x-priority'";
    uint16_t code = args_u16(close);
    struct text text = args_short(close);
    return code == AMQP_PRECONDITION_FAILED && text.n >= sizeof words - 1 &&
           memcmp(text.p, words, sizeof words - 1) == 0;
}

int probe_answered(struct session *s, struct frame *f)
{
    struct deferral *d = &s->deferral;
    struct buf *out = &s->out[SIDE_UPSTREAM].bytes;
    struct args a = {f->payload, f->n, false};
    uint32_t method = f->type == AMQP_FRAME_METHOD ? args_u32(&a) : 0;
    int r = 0;
    if (method == AMQP_CHANNEL_OPEN_OK_METHOD && d->probe == PROBE_OPENING) {
        d->probe = PROBE_ASKED;
    } else if (method == AMQP_CHANNEL_CLOSE_METHOD) {
        r = frames_put_channel_close_ok(out, f->channel);
        if (d->probe != PROBE_CLOSING)
            conclude(s, d->probe == PROBE_ASKED && refuses_only_the_argument(&a));
    } else if (method == AMQP_BASIC_CONSUME_OK_METHOD && d->probe == PROBE_ASKED) {
        /* This server ignores the argument. Closing the channel requeues what it has delivered. */
        d->probe = PROBE_CLOSING;
        r = frames_put_channel_close(out, f->channel, AMQP_REPLY_SUCCESS, "", 0);
    } else if (method == AMQP_CHANNEL_CLOSE_OK_METHOD && d->probe == PROBE_CLOSING) {
        conclude(s, true);
    }
    session_touch(s);
    return r < 0 ? r : SWALLOW;
}
