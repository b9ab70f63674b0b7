/* The tenants and the limited kinds in /status and for the web page. Their names come from producers, so no metric has them. */
#include "daemon/admin/stats_parts.h"

#include "io/http/json.h"

#include <math.h>
#include <stdio.h>

enum { MOST_TENANTS = 10, MOST_KINDS = 100 };

static json_t *name_json(const char *p, size_t n)
{
    char name[KEY_PART_BYTES + 1];
    (void)snprintf(name, sizeof name, "%.*s", (int)n, p);
    return text_json(name);
}

json_t *stats_tenants(const struct stats *s)
{
    const struct hb_broker *broker = s->backend.broker.broker;
    const struct tenant *top[MOST_TENANTS];
    size_t n = broker != NULL ? tenants_top(broker_tenants(broker), top, MOST_TENANTS) : 0;
    json_t *all = json_array();
    for (size_t i = 0; i < n; i++) {
        const struct tenant *t = top[i];
        json_array_append_new(
            all, json_pack("{s:o, s:I, s:I, s:f}", "name", name_json(t->name, t->n_name), "waiting",
                           (json_int_t)(t->n_jobs - t->n_running), "running",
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
                                        name_json(u.limit.kind.p, u.limit.kind.n), "limit",
                                        (json_int_t)u.limit.most, "running",
                                        (json_int_t)u.n_running, "waiting", (json_int_t)u.n_gated));
    return all;
}
