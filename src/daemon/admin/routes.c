#include "daemon/admin/routes.h"

#include "base/num.h"
#include "daemon/admin/gain.h"
#include "daemon/admin/jobs.h"
#include "daemon/admin/keys.h"
#include "daemon/admin/overview.h"
#include "daemon/admin/stats.h"
#include "daemon/admin/web.h"
#include "io/http/json.h"
#include "io/http/metrics.h"

#include <stdlib.h>

/* Appends `json` and releases it. Returns `status`, or ERR_NOMEM, also if `json` is NULL. */
static int dump(struct buf *body, int status, json_t *json, size_t layout)
{
    char *text = json_dumps(json, layout | JSON_REAL_PRECISION(9));
    int r = text != NULL ? buf_printf(body, "%s\n", text) : ERR_NOMEM;
    free(text);
    json_decref(json);
    return r < 0 ? r : status;
}

static int reply(struct buf *body, int status, json_t *json)
{
    return dump(body, status, json, JSON_INDENT(2));
}

/* ---- which queue ---- */

static int refuse(struct buf *body, int status, const char *text)
{
    return reply(body, status, json_pack("{s:s}", "error", text));
}

struct choice {
    struct member *member; /* NULL if the daemon has no queue */
    struct member *named;  /* the same if the query has chosen it, or else NULL */
};

/* Reads `queue` and `vhost` from the query. The default is the first queue. Returns 0, or what the route returns. */
static int choose(const struct daemon *d, struct text query, struct choice *out, struct buf *body)
{
    struct buf name = {0}, vhost = {0};
    bool has_name = http_query(query, "queue", &name),
         has_vhost = http_query(query, "vhost", &vhost);
    size_t n =
        roster_find(&d->roster, has_vhost ? vhost.p : NULL, has_name ? name.p : NULL, &out->member);
    bool is_named = has_name || has_vhost;
    out->named = is_named ? out->member : NULL;
    buf_fini(&name);
    buf_fini(&vhost);
    if (n > 1)
        return refuse(body, 400, "several queues match; name both, as in ?queue=NAME&vhost=VHOST");
    return n == 0 && is_named
               ? refuse(body, 404, "the daemon has no such queue; /status lists its queues")
               : 0;
}

static int choose_one(const struct daemon *d, struct text query, struct choice *out,
                      struct buf *body)
{
    int r = choose(d, query, out, body);
    return r == 0 && out->member == NULL
               ? refuse(body, 404, "the daemon does not serve any queue yet")
               : r;
}

/* ---- routes ---- */

static int fill_livez(void *ctx, struct text query, struct buf *body)
{
    int r = buf_printf(body, "ok\n");
    return r < 0 ? r : 200;
}

static int fill_readyz(void *ctx, struct text query, struct buf *body)
{
    struct choice c;
    int refused = choose(ctx, query, &c, body);
    if (refused != 0)
        return refused;
    const char *problem = c.named != NULL ? queue_not_ready(c.named->queue) : daemon_not_ready(ctx);
    int r = buf_printf(body, "%s\n", problem[0] == '\0' ? "ok" : problem);
    return r < 0 ? r : problem[0] == '\0' ? 200 : 503;
}

static int fill_metrics(void *ctx, struct text query, struct buf *body)
{
    struct daemon *d = ctx;
    struct stats *all = calloc(d->roster.n_members + 1, sizeof *all);
    size_t n = 0;
    if (all == NULL)
        return ERR_NOMEM;
    int r = 0;
    FOR_EACH_MEMBER (m, &d->roster) {
        stats_collect(d, m, &all[n]);
        r = r == 0 ? stats_collect_jobs(d, m, &all[n]) : r;
        n++;
    }
    if (n == 0)
        stats_collect(d, NULL, &all[n++]);
    stats_collect_process(d, &all[0]);
    if (r == 0)
        r = stats_metrics(all, n, body);
    free(all);
    return r < 0 ? r : 200;
}

static int fill_status(void *ctx, struct text query, struct buf *body)
{
    struct choice c;
    int refused = choose(ctx, query, &c, body);
    if (refused != 0)
        return refused;
    struct stats s;
    stats_collect(ctx, c.member, &s);
    s.is_queue_named = c.named != NULL;
    return reply(body, 200, stats_json(&s, ""));
}

/* Leaves *number as it is if the query lacks the parameter. Returns false if its value is no whole number. */
static bool query_number(struct text query, const char *name, uint64_t *number)
{
    struct buf given = {0};
    bool valid =
        !http_query(query, name, &given) || num_parse_u64(given.p, given.n - 1, number) == 0;
    buf_fini(&given);
    return valid;
}

static int fill_keys(void *ctx, struct text query, struct buf *body)
{
    struct choice c;
    int refused = choose_one(ctx, query, &c, body);
    if (refused != 0)
        return refused;
    uint64_t limit = 1000;
    if (!query_number(query, "limit", &limit))
        return refuse(body, 400, "limit must be a whole number, as in /keys?limit=1000");
    return reply(body, 200, keys_list(c.member, limit));
}

static int fill_gain(void *ctx, struct text query, struct buf *body)
{
    struct choice c;
    int refused = choose(ctx, query, &c, body);
    if (refused != 0)
        return refused;
    uint64_t max_age_ms = 10000;
    if (!query_number(query, "max_age_ms", &max_age_ms) || max_age_ms > UINT32_MAX)
        return refuse(body, 400, "max_age_ms must be a whole number, as in /gain?max_age_ms=10000");
    return reply(body, 200, gain_page(ctx, c.named, (mono_t)max_age_ms * MONO_MS));
}

static int fill_waits(void *ctx, struct text query, struct buf *body)
{
    struct choice c;
    int refused = choose_one(ctx, query, &c, body);
    if (refused != 0)
        return refused;
    return reply(body, 200, waits_page(c.member));
}

static int fill_jobs(void *ctx, struct text query, struct buf *body)
{
    struct choice c;
    int refused = choose(ctx, query, &c, body);
    if (refused != 0)
        return refused;
    return reply(body, 200, jobs_page(ctx, c.named));
}

/* An autoscaler keeps its workers after an error, but would remove them for a figure that is too low. */
static int fill_scale(void *ctx, struct text query, struct buf *body)
{
    struct choice c;
    const struct member *unknown;
    int refused = choose(ctx, query, &c, body);
    if (refused != 0)
        return refused;
    if (c.member == NULL)
        return refuse(body, 503,
                      "the daemon serves no queue yet; to scale from zero, list the queue by name");
    json_t *page = scale_page(ctx, c.named, &unknown);
    if (unknown == NULL)
        return reply(body, 200, page);
    json_decref(page);
    return reply(body, 503,
                 json_pack("{s:s, s:o, s:o}", "error",
                           "RabbitMQ has not counted the jobs of this queue", "vhost",
                           text_json(unknown->conf.vhost), "queue",
                           text_json(unknown->conf.intake.queue)));
}

static int fill_why(void *ctx, struct text query, struct buf *body)
{
    struct choice c;
    int refused = choose_one(ctx, query, &c, body);
    if (refused != 0)
        return refused;
    struct buf key = {0};
    int r = http_query(query, "key", &key)
                ? reply(body, 200, keys_explain(c.member, text_of(key.p)))
                : refuse(body, 400, "name a key, as in /why?key=PRODUCER/LABEL");
    buf_fini(&key);
    return r;
}

/* The web page asks every few seconds, so this JSON has no indentation. */
static int fill_overview(void *ctx, struct text query, struct buf *body)
{
    struct choice c;
    int refused = choose(ctx, query, &c, body);
    if (refused != 0)
        return refused;
    return dump(body, 200, overview_json(ctx, c.named), JSON_COMPACT);
}

static const struct http_route routes[] = {
    {"/metrics", METRICS_CONTENT_TYPE, fill_metrics},
    {"/status", "application/json", fill_status, true},
    {"/jobs", "application/json", fill_jobs, true},
    {"/scale", "application/json", fill_scale, true},
    {"/gain", "application/json", fill_gain, true},
    {"/waits", "application/json", fill_waits, true},
    {"/keys", "application/json", fill_keys, true},
    {"/why", "application/json", fill_why},
    {"/livez", "text/plain; charset=utf-8", fill_livez, .is_probe = true},
    {"/readyz", "text/plain; charset=utf-8", fill_readyz, .is_probe = true},
    {"/overview", "application/json", fill_overview, true, .is_unlisted = true},
};

int admin_listen(struct daemon *d, struct http **out, struct err *err)
{
    struct http_options o = {
        .listen = d->conf.http.listen,
        .ports = &d->takeover.ports,
        .routes = routes,
        .n_routes = ARRAY_SIZE(routes),
        .files = web_files,
        .n_files = web_n_files,
        .token_file = d->conf.http.token_file,
        .certificate = d->conf.http.certificate,
        .key = d->conf.http.key,
        .ctx = d,
        .log = &d->log.sink,
    };
    *out = NULL;
    if (o.listen[0] == '\0')
        return 0;
    int r = http_new(d->base, &o, out, err);
    d->http = *out;
    if (r == 0)
        log_event(&d->log.sink, LOG_INFO, "http.up", "address=%s tls=%s token=%s",
                  http_address(*out), o.certificate[0] != '\0' ? "yes" : "no",
                  o.token_file[0] != '\0' ? "yes" : "no");
    return r;
}
