/* The tenants and the limited kinds in /status and for the web page. Their names come from producers, so no metric has them. */
#include "daemon/admin/stats_parts.h"

#include "daemon/admin/json_parts.h"

#include <math.h>

enum { MOST_TENANTS = 10, MOST_KINDS = 100 };

json_t *stats_tenants(const struct stats *s)
{
    const struct hb_broker *broker = s->backend.broker.broker;
    const struct tenant *top[MOST_TENANTS];
    size_t n = broker != NULL ? tenants_top(broker_tenants(broker), top, MOST_TENANTS) : 0;
    json_t *all = json_array();
    for (size_t i = 0; i < n; i++) {
        const struct tenant *t = top[i];
        json_array_append_new(
            all, json_pack("{s:o, s:I, s:I, s:f}", "name", bytes_json(t->name, t->n_name),
                           "waiting", (json_int_t)(t->n_jobs - t->n_running), "running",
                           (json_int_t)t->n_running, "waiting_work_ms", round(t->work_ms)));
    }
    return all;
}

json_t *stats_limits(const struct stats *s)
{
    const struct hb_broker *broker = s->backend.broker.broker;
    struct kind_usage u;
    json_t *all = json_array();
    for (size_t i = 0; broker != NULL && i < MOST_KINDS && broker_limit_at(broker, i, &u); i++)
        json_array_append_new(all,
                              json_pack("{s:o, s:I, s:I, s:I}", "kind",
                                        bytes_json(u.limit.kind.p, u.limit.kind.n), "limit",
                                        (json_int_t)u.limit.most, "running",
                                        (json_int_t)u.n_running, "waiting", (json_int_t)u.n_gated));
    return all;
}
