/* The policy's own numbers, for /status, /keys, /why and /metrics. */
#include "daemon/admin/admin_internal.h"
#include "io/os/clock.h"

#include <math.h>

static const struct hb_workload *workload_of(const struct daemon *d)
{
    return hb_predictor_workload(flow_predictor(d->flow));
}

/* Estimates from here on are the large ones; infinity: none are. */
static double cap_ms(const struct hb_workload *w)
{
    unsigned cap = hb_workload_cap(w);
    return cap < HB_SIZE_CLASSES - 1 ? hb_size_class_from(cap) : (double)INFINITY;
}

/* NULL: RabbitMQ has the order. */
static const struct hb_broker *broker_of(const struct daemon *d)
{
    return d->harbinger != NULL ? station_broker(backend_harbinger_station(d->harbinger)) : NULL;
}

/* What a message waits by. */
static const char *order(const struct daemon *d)
{
    if (broker_of(d) == NULL)
        return "priorities";
    switch (hb_broker_options(broker_of(d))->order) {
    case HB_ORDER_SEPT: return "keys";
    case HB_ORDER_SEPT_LEVELS: return "levels";
    default: return "fifo";
    }
}

/* Null where there is no order of ours, or nothing waits. */
static json_t *budget(const struct daemon *d)
{
    struct hb_budget b;
    if (broker_of(d) == NULL || !hb_broker_budget(broker_of(d), clock_now(), &b))
        return json_null();
    return json_pack("{s:f, s:f, s:f, s:f}", "oldest_waited_ms", b.waited_ms, "overtaken_ms",
                     b.delay_ms, "limit_ms", b.limit_ms, "workers", b.workers);
}

json_t *face_policy(const struct daemon *d)
{
    const struct hb_predictor_options *o = hb_predictor_options(flow_predictor(d->flow));
    if (o->rule != HB_RULE_SEPT)
        return json_pack("{s:s}", "name", "paper");
    const struct hb_workload *w = workload_of(d);
    return json_pack("{s:s, s:s, s:f, s:f, s:f, s:o, s:o}", "name", "sept", "order", order(d),
                     "dial", hb_workload_dial(w), "min_dial", o->min_dial, "work_ratio",
                     o->work_ratio, "cap_ms",
                     isfinite(cap_ms(w)) ? json_real(cap_ms(w)) : json_null(), "budget", budget(d));
}

void face_policy_metrics(struct metrics *m, const struct daemon *d)
{
    struct hb_budget b;
    if (hb_predictor_options(flow_predictor(d->flow))->rule != HB_RULE_SEPT)
        return;
    face_gauge(
        m, "harbinger_sept_dial",
        "How well estimates order the work: 0 = not at all, first come first served; 1 = well.",
        hb_workload_dial(workload_of(d)));
    face_gauge(m, "harbinger_sept_cap_seconds",
               "Messages that are expected to take longer stay in their order.",
               cap_ms(workload_of(d)) / 1000);
    if (broker_of(d) == NULL)
        return;
    (void)hb_broker_budget(broker_of(d), clock_now(), &b);
    face_gauge(m, "harbinger_sept_overtaken_seconds",
               "How long later messages have delayed the oldest one so far.", b.delay_ms / 1000);
    face_gauge(m, "harbinger_sept_limit_seconds",
               "How long they may; above it, the oldest is next.", b.limit_ms / 1000);
}
