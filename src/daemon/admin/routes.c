#include "daemon/admin/routes.h"

#include "base/num.h"
#include "daemon/admin/keys.h"
#include "daemon/admin/stats.h"
#include "io/http/metrics.h"

#include <stdlib.h>

/* Appends `json` and releases it. Returns 0 or ERR_NOMEM, also if `json` is NULL. */
static int append_json(struct buf *body, json_t *json)
{
    char *text = json != NULL ? json_dumps(json, JSON_INDENT(2) | JSON_REAL_PRECISION(9)) : NULL;
    int r = text != NULL ? buf_printf(body, "%s\n", text) : ERR_NOMEM;
    free(text);
    json_decref(json);
    return r;
}

static int fill_livez(void *ctx, struct text query, struct buf *body)
{
    int r = buf_printf(body, "ok\n");
    return r < 0 ? r : 200;
}

static int fill_readyz(void *ctx, struct text query, struct buf *body)
{
    const char *obstacle = daemon_not_ready(ctx);
    int r = buf_printf(body, "%s\n", obstacle[0] == '\0' ? "ok" : obstacle);
    return r < 0 ? r : obstacle[0] == '\0' ? 200 : 503;
}

static int fill_metrics(void *ctx, struct text query, struct buf *body)
{
    struct stats s;
    stats_collect(ctx, &s);
    stats_collect_process(ctx, &s);
    int r = stats_metrics(&s, body);
    return r < 0 ? r : 200;
}

static int fill_status(void *ctx, struct text query, struct buf *body)
{
    struct stats s;
    stats_collect(ctx, &s);
    int r = append_json(body, stats_json(&s, ""));
    return r < 0 ? r : 200;
}

static int fill_keys(void *ctx, struct text query, struct buf *body)
{
    uint64_t limit = 1000;
    struct buf given = {0};
    bool valid =
        !http_query(query, "limit", &given) || num_parse_u64(given.p, given.n - 1, &limit) == 0;
    int r = valid ? append_json(body, keys_list(ctx, limit))
                  : buf_printf(body, "{\"error\": \"how many? /keys?limit=1000\"}\n");
    buf_fini(&given);
    return r < 0 ? r : valid ? 200 : 400;
}

static int fill_why(void *ctx, struct text query, struct buf *body)
{
    struct buf key = {0};
    bool asked = http_query(query, "key", &key);
    int r = asked ? append_json(body, keys_explain(ctx, text_of(key.p)))
                  : buf_printf(body, "{\"error\": \"which key? /why?key=PRODUCER/LABEL\"}\n");
    buf_fini(&key);
    return r < 0 ? r : asked ? 200 : 400;
}

static const struct http_route routes[] = {
    {"/metrics", METRICS_CONTENT_TYPE, fill_metrics},
    {"/status", "application/json", fill_status, true},
    {"/keys", "application/json", fill_keys, true},
    {"/why", "application/json", fill_why},
    {"/livez", "text/plain; charset=utf-8", fill_livez},
    {"/readyz", "text/plain; charset=utf-8", fill_readyz},
};

int admin_listen(struct daemon *d, struct http **out, struct err *err)
{
    struct http_options o = {
        .listen = d->conf.http.listen,
        .routes = routes,
        .n_routes = ARRAY_SIZE(routes),
        .ctx = d,
        .log = &d->log.sink,
    };
    *out = NULL;
    if (o.listen[0] == '\0')
        return 0;
    int r = http_new(d->base, &o, out, err);
    if (r == 0)
        log_event(&d->log.sink, LOG_INFO, "http.up", "address=%s", http_address(*out));
    return r;
}
