/*
 * Closes a channel for a reason that only the proxy knows. RabbitMQ must close its side too, and requeue what it has
 * delivered there. So the proxy acks a tag that does not exist, and rewords RabbitMQ's channel.close.
 */
#include "io/amqp/codec.h"
#include "io/proxy/chan.h"
#include "io/proxy/frames.h"

#include <inttypes.h>
#include <stdio.h>

int chan_refuse(struct chan *ch, enum chan_refusal why)
{
    ch->refusal = why;
    session_touch(ch->session);
    int r = frames_put_ack(&ch->session->out[SIDE_UPSTREAM].bytes, ch->number, NO_TAG);
    return r < 0 ? r : SWALLOW;
}

/* A worker that hangs will not answer the close, so its jobs go to other workers at once. */
void chan_enforce_timeout(struct chan *ch, mono_t timeout)
{
    struct tag *oldest = tags_from(&ch->tags, 0);
    while (oldest != NULL && oldest->kind != TAG_OURS)
        oldest = tags_from(&ch->tags, oldest->client + 1);
    if (oldest == NULL || ch->session->context->now - oldest->at <= timeout ||
        ch->state != CHAN_OPEN || ch->deferred || content_is_under_way(&ch->content[SIDE_CLIENT]) ||
        chan_refuse(ch, EVICT_TIMED_OUT) < 0)
        return;
    ch->ack_timeout = timeout;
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
    const struct proxy_service *service = &ch->session->context->service;
    char text[300];
    if (ch->refusal == EVICT_TIMED_OUT)
        snprintf(text, sizeof text,
                 "PRECONDITION_FAILED - delivery acknowledgement on channel %u timed out. Timeout "
                 "value used: %" PRId64 " ms",
                 ch->number, ch->ack_timeout / MONO_MS);
    else
        snprintf(text, sizeof text, "%s - queue '%.100s' in vhost '%.100s' %s",
                 of_queue[ch->refusal].name, service->intake, service->vhost,
                 of_queue[ch->refusal].words);
    session_touch(ch->session);
    int r =
        frames_put_channel_close(&ch->session->out[SIDE_CLIENT].bytes, ch->number,
                                 of_queue[ch->refusal].code, text, of_queue[ch->refusal].method);
    return r < 0 ? r : SWALLOW;
}

int chan_tell_unknown_tag(struct chan *ch, struct args *close)
{
    static const char words[] = "PRECONDITION_FAILED - unknown delivery tag";
    struct text said = args_short(close);
    uint32_t method = args_u32(close);
    char text[sizeof words + 24];
    snprintf(text, sizeof text, "%s %" PRIu64, words, NO_TAG);
    if (close->cut || !text_equal(said, text_of(text)))
        return FORWARD;
    snprintf(text, sizeof text, "%s %" PRIu64, words, ch->unknown_tag);
    session_touch(ch->session);
    int r = frames_put_channel_close(&ch->session->out[SIDE_CLIENT].bytes, ch->number,
                                     AMQP_PRECONDITION_FAILED, text, method);
    return r < 0 ? r : SWALLOW;
}
