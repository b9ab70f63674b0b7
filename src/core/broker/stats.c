#include "core/broker/broker_internal.h"

void hb_broker_stats(const struct hb_broker *b, struct hb_broker_stats *out)
{
    *out = b->count;
    out->waiting = policy_waiting(b->policy);
    out->held = policy_held(b->policy);
    out->in_flight = b->inflight.n;
    out->history = b->history.n;
    out->ttl_expired = b->count.died[HB_DEAD_TTL_EXPIRED];
}

void hb_broker_level_stats(const struct hb_broker *b, unsigned level, int64_t now,
                           struct hb_level_stats *out)
{
    struct policy_level_stats p;
    policy_level_stats(b->policy, level, &p);
    now = mono_max(now, b->now);
    *out = (struct hb_level_stats){
        .waiting = p.waiting,
        .promoted = p.promoted,
        .oldest_wait_ns = p.front != NULL ? now - p.front->arrived_at : 0,
        .pulls = b->pulls[level],
        .promotions = p.promotions,
        .waited_ms = b->waited_ms[level],
        .clock_ms = p.clock_ms,
        .charged_ms = p.charged_ms,
        .average_ms = p.average_ms,
    };
}

bool hb_broker_budget(const struct hb_broker *b, int64_t now, struct hb_budget *out)
{
    struct policy_budget p;
    bool known = policy_budget(b->policy, mono_max(now, b->now), &p);
    *out = (struct hb_budget){
        .waited_ms = p.waited_ms,
        .delay_ms = p.delay_ms,
        .limit_ms = p.limit_ms,
        .workers = p.workers,
    };
    return known;
}

const struct hb_broker_options *hb_broker_options(const struct hb_broker *b)
{
    return &b->options;
}

/* ---- single messages ---- */

struct broker_job broker_job_of(const struct hb_message *m)
{
    return (struct broker_job){
        .id = m->id, .key = record_key(m), .arrived_at = m->policy.arrived_at};
}

static struct broker_job job_of_attempt(const struct attempt *a)
{
    struct broker_job job = broker_job_of(a->m);
    job.pulled_at = a->pulled_at;
    job.consumer = a->consumer;
    job.owner = record_owner(a->m);
    return job;
}

bool broker_find_job(const struct hb_broker *b, uint64_t id, struct broker_job *out)
{
    const struct attempt *a = inflight_find(&b->inflight, id);
    if (a != NULL)
        *out = job_of_attempt(a);
    return a != NULL;
}

void broker_each_in_flight(const struct hb_broker *b,
                           void (*each)(void *ctx, const struct broker_job *job), void *ctx)
{
    const struct list *const lists[] = {&b->inflight.by_deadline, &b->inflight.unleased};
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
        for (struct list *node = lists[i]->next; node != lists[i]; node = node->next) {
            struct broker_job job = job_of_attempt(LIST_ENTRY(node, struct attempt, link));
            each(ctx, &job);
        }
    }
}
