/*
 * Closes a channel for a reason that only the proxy knows. RabbitMQ must close its side too, and requeue what it has
 * delivered there. So the proxy acks a tag that does not exist, and rewords RabbitMQ's channel.close.
 *
 * One such reason is the consumer timeout. From RabbitMQ 4.3 on, a quorum queue is gentler: it takes back only the overdue
 * delivery, cancels its consumer, and ignores a late ack. A consumer can then also choose its own timeout. The channel is
 * still closed if there is no consumer to cancel, or if the client would not understand a cancel.
 *
 * The channel of an overrunning worker is closed with code 406, and other workers get its jobs. On 4.3 that remains for basic.get,
 * and for clients without consumer_cancel_notify. A consumer's x-consumer-timeout overrides the queue's
 * there, and RabbitMQ refuses it on a classic queue. For classic queues of 4.3 the proxy enforces no timeout, and
 * intake.delivery_timeout has no effect.
 */
#include "base/err.h"
#include "io/amqp/codec.h"
#include "io/proxy/chan.h"
#include "io/proxy/frames.h"
#include "io/proxy/linger.h"
#include "io/proxy/local.h"

#include <inttypes.h>
#include <stdio.h>

int chan_refuse(struct chan *ch, const struct proxy_queue *q, enum chan_refusal why)
{
    if (linger_end_all(ch) < 0)
        return ERR_NOMEM;
    ch->refusal = why;
    ch->refused_for = q;
    int r = frames_put_ack(chan_to_upstream(ch), ch->number, NO_TAG);
    return r < 0 ? r : SWALLOW;
}

static mono_t timeout_of(const struct tag *tag)
{
    const struct proxy_consumer *c = tag->consumer;
    bool has_own = tag->queue->times_consumers && c != NULL && c->ack_timeout > 0;
    return has_own ? c->ack_timeout : tag->queue->ack_timeout;
}

static bool is_confirmed(const struct tag *tag)
{
    const struct proxy_service *s = &tag->queue->service;
    return s->confirms_timeout == NULL || s->confirms_timeout(s->ctx, tag->at + timeout_of(tag));
}

/* The oldest delivery from the tag `from` on that has exceeded its timeout, or NULL. */
static struct tag *find_overdue(struct chan *ch, uint64_t from, mono_t least)
{
    for (struct tag *tag; (tag = tags_from(&ch->tags, from)) != NULL; from = tag->client + 1) {
        if (tag->kind != TAG_OURS || tag->timed_out)
            continue;
        mono_t age = ch->session->context->now - tag->at;
        if (age <= least)
            break;
        if (timeout_of(tag) > 0 && age > timeout_of(tag) && is_confirmed(tag))
            return tag;
    }
    return NULL;
}

static bool cancel_is_enough(const struct chan *ch, const struct tag *tag)
{
    const struct proxy_consumer *c = tag->consumer;
    return tag->queue->times_consumers && ch->session->hears_cancel && c != NULL &&
           ((c->local && !c->joining) || c->timed_out);
}

/* A worker that hangs will not answer the close, so its jobs go to other workers at once. */
void chan_enforce_timeout(struct chan *ch, mono_t least)
{
    if (ch->state != CHAN_OPEN || ch->deferred)
        return;
    struct tag *tag = find_overdue(ch, 0, least);
    for (; tag != NULL && cancel_is_enough(ch, tag);
         tag = find_overdue(ch, tag->client + 1, least)) {
        local_time_out(tag->consumer);
        chan_time_out(ch, tag);
    }
    if (tag == NULL || content_is_under_way(&ch->content[SIDE_CLIENT]))
        return;
    ch->exceeded = timeout_of(tag);
    if (chan_refuse(ch, tag->queue, EVICT_TIMED_OUT) >= 0)
        chan_settle_all(ch, PROXY_FAIL);
}

int chan_tell_refusal(struct chan *ch)
{
    static const struct {
        uint16_t code;
        const char *name, *words;
        uint32_t method;
    } of_queue[] = {
        [EVICT_NOT_EMPTY] = {AMQP_PRECONDITION_FAILED, "PRECONDITION_FAILED", "not empty",
                             AMQP_QUEUE_DELETE_METHOD},
        [EVICT_IN_USE] = {AMQP_PRECONDITION_FAILED, "PRECONDITION_FAILED", "in use",
                          AMQP_QUEUE_DELETE_METHOD},
        [EVICT_EXCLUSIVE] = {AMQP_ACCESS_REFUSED, "ACCESS_REFUSED", "in exclusive use",
                             AMQP_BASIC_CONSUME_METHOD},
        [EVICT_TIMED_OUT] = {AMQP_PRECONDITION_FAILED, "PRECONDITION_FAILED", "", 0},
    };
    const struct proxy_queue *q = ch->refused_for;
    char text[300];
    if (ch->refusal == EVICT_TIMED_OUT)
        snprintf(text, sizeof text,
                 "PRECONDITION_FAILED - delivery acknowledgement on channel %u timed out. Timeout "
                 "value used: %" PRId64 " ms",
                 ch->number, ch->exceeded / MONO_MS);
    else
        snprintf(text, sizeof text, "%s - queue '%.100s' in vhost '%.100s' %s",
                 of_queue[ch->refusal].name, q->intake, q->vhost, of_queue[ch->refusal].words);
    session_touch(ch->session);
    int r =
        frames_put_channel_close(&ch->session->out[SIDE_CLIENT].bytes, ch->number,
                                 of_queue[ch->refusal].code, text, of_queue[ch->refusal].method);
    return r < 0 ? r : SWALLOW;
}

int chan_tell_unknown_tag(struct chan *ch, struct proxy_args *close)
{
    static const char words[] = "PRECONDITION_FAILED - unknown delivery tag";
    struct text said = args_short(close);
    uint32_t method = args_u32(close);
    char text[sizeof words + 24];
    snprintf(text, sizeof text, "%s %" PRIu64, words, NO_TAG);
    if (close->cut || !text_is(said, text))
        return FORWARD;
    snprintf(text, sizeof text, "%s %" PRIu64, words, ch->unknown_tag);
    session_touch(ch->session);
    int r = frames_put_channel_close(&ch->session->out[SIDE_CLIENT].bytes, ch->number,
                                     AMQP_PRECONDITION_FAILED, text, method);
    return r < 0 ? r : SWALLOW;
}
