#include "config/step_aside.h"

#include <stdio.h>

static bool is_zero(struct queue_number n)
{
    return n.is_set && n.value == 0;
}

const char *queue_unkept_rule(const struct queue_facts *facts, struct server_version v)
{
    bool unlimited = facts->delivery_limit < 0 && server_version_at_least(v, 4, 0);
    if (facts->type == TOPOLOGY_STREAM)
        return "it is a stream";
    if (facts->exclusive)
        return "it is exclusive to one connection";
    if (facts->single_active)
        return "it has a single active consumer, which gets the jobs in the order of arrival";
    if (facts->auto_delete)
        return "it is auto-delete, so it must end with its last worker";
    if (facts->has_delivery_limit && !unlimited && facts->delivery_limit < LEAST_DELIVERY_LIMIT)
        return "its delivery limit is below 3, so a restart could drop the jobs that Harbinger "
               "holds";
    if (is_zero(facts->message_ttl_ms) || is_zero(facts->max_length) ||
        is_zero(facts->max_length_bytes))
        return "its TTL or length limit is 0, so no job waits in it";
    return NULL;
}

const char *queue_step_aside_reason(const struct conf *conf, const struct queue_facts *facts,
                                    struct server_version v, char out[STEP_ASIDE_BYTES])
{
    const char *unkept = queue_unkept_rule(facts, v);
    if (unkept == NULL)
        return NULL;
    snprintf(out, STEP_ASIDE_BYTES, "%s", unkept);
    return out;
}
