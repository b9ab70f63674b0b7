#include "io/proxy/defer.h"

#include "io/amqp/codec.h"

bool defer_is_free(const struct session *s)
{
    return s->deferral.channel == 0 && s->deferral.frames.n == 0;
}

/* A connection.close must not overtake what waits. */
bool defer_applies(const struct session *s, const struct frame *f)
{
    if (defer_is_free(s))
        return false;
    if (f->channel == 0)
        return f->type == AMQP_FRAME_METHOD;
    const struct chan *ch = chan_of(s, f->channel);
    return f->channel == s->deferral.channel || (ch != NULL && ch->deferred);
}

int defer_frame(struct session *s, const struct frame *f)
{
    struct chan *ch = chan_of(s, f->channel);
    if (ch != NULL)
        ch->deferred = true;
    int r = buf_append(&s->deferral.frames, f->raw, f->n_raw);
    return r < 0 ? r : SWALLOW;
}

void defer_begin(struct chan *ch)
{
    ch->session->deferral.channel = ch->number;
}

void defer_end(struct session *s)
{
    s->deferral.channel = 0;
    session_touch(s);
}

struct buf defer_take(struct session *s)
{
    struct buf frames = s->deferral.frames;
    s->deferral = (struct deferral){0};
    for (unsigned i = 0; i < s->n_channels; i++)
        if (s->channels[i] != NULL)
            s->channels[i]->deferred = false;
    return frames;
}
