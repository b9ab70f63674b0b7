#include "sidecar/marker.h"

#include "io/amqp/channel.h"
#include "io/amqp/consumer.h"
#include "io/amqp/lib.h"

static void end(struct marker *m, const char *refusal)
{
    marker_set(m, false);
    m->on_change(m->ctx, refusal);
}

static void on_closed(void *ctx, const struct loss *why)
{
    struct loss kept = *why; /* it may belong to the channel */
    end(ctx, kept.kind == LOSS_CHANNEL ? kept.text : NULL);
}

static void on_cancel(void *ctx)
{
    end(ctx, "the marker was deleted, or its node is down");
}

static void on_delivery(void *ctx, uint64_t tag, bool redelivered, struct message *m)
{
    message_free(m);
}

static void on_consuming(void *ctx, const amqp_method_t *reply)
{
    struct marker *m = ctx;
    m->is_open = true;
    m->on_change(m->ctx, NULL);
}

/* Whatever somebody publishes there by mistake stays, because this consumer acks nothing. */
static int subscribe(struct marker *m, struct conn *conn)
{
    struct channel_options o = {.cut_larger = true,
                                .on_closed = on_closed,
                                .on_delivery = on_delivery,
                                .on_cancel = on_cancel,
                                .ctx = m};
    amqp_basic_qos_t qos = {.prefetch_count = 1};
    amqp_basic_consume_t consume = {.queue = lib_string(m->queue),
                                    .consumer_tag = lib_string(CONSUMER_TAG_PREFIX "marker")};
    int r = channel_new(conn, &o, &m->channel);
    if (r == 0)
        r = channel_call(m->channel, AMQP_BASIC_QOS_METHOD, &qos, NULL);
    return r < 0 ? r : channel_call(m->channel, AMQP_BASIC_CONSUME_METHOD, &consume, on_consuming);
}

void marker_set(struct marker *m, bool opens)
{
    struct conn *conn = link_conn(m->link);
    if (opens && (m->channel != NULL || conn == NULL || subscribe(m, conn) == 0))
        return;
    channel_free(m->channel);
    m->channel = NULL;
    m->is_open = false;
}
