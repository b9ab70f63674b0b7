#include "daemon/admin/routes.h"

#include "base/num.h"
#include "daemon/admin/admin_internal.h"
#include "io/http/http.h"

#include <stdlib.h>

struct face {
    struct http *http;
};

static int fill_livez(void *ctx, struct text query, struct buf *body)
{
    int r = buf_printf(body, "ok\n");
    return r < 0 ? r : 200;
}

static int fill_readyz(void *ctx, struct text query, struct buf *body)
{
    const char *obstacle = daemon_obstacle(ctx);
    int r = buf_printf(body, "%s\n", obstacle[0] == '\0' ? "ok" : obstacle);
    return r < 0 ? r : obstacle[0] == '\0' ? 200 : 503;
}

static int fill_metrics(void *ctx, struct text query, struct buf *body)
{
    int r = face_metrics(ctx, body);
    return r < 0 ? r : 200;
}

static int fill_status(void *ctx, struct text query, struct buf *body)
{
    int r = face_status(ctx, body);
    return r < 0 ? r : 200;
}

static int fill_keys(void *ctx, struct text query, struct buf *body)
{
    uint64_t limit = 1000;
    struct buf given = {0};
    bool valid =
        !http_query(query, "limit", &given) || num_parse_u64(given.p, given.n - 1, &limit) == 0;
    int r = valid ? face_keys(ctx, limit, body)
                  : buf_printf(body, "{\"error\": \"how many? /keys?limit=1000\"}\n");
    buf_fini(&given);
    return r < 0 ? r : valid ? 200 : 400;
}

static int fill_why(void *ctx, struct text query, struct buf *body)
{
    struct buf key = {0};
    bool asked = http_query(query, "key", &key);
    int r = asked ? face_why(ctx, text_of(key.p), body)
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

int face_new(struct daemon *d, struct face **out, struct err *err)
{
    *out = NULL;
    if (d->conf.http.listen[0] == '\0')
        return 0;
    struct face *f = calloc(1, sizeof *f);
    if (f == NULL)
        return err_set(err, ERR_NOMEM, "http: %s", err_name(ERR_NOMEM));
    struct http_options o = {
        .listen = d->conf.http.listen,
        .routes = routes,
        .n_routes = ARRAY_SIZE(routes),
        .ctx = d,
        .log = &d->log.sink,
    };
    int r = http_new(d->base, &o, &f->http, err);
    if (r < 0) {
        free(f);
        return r;
    }
    log_event(&d->log.sink, LOG_INFO, "http.up", "address=%s", http_address(f->http));
    *out = f;
    return 0;
}

void face_free(struct face *f)
{
    if (f == NULL)
        return;
    http_free(f->http);
    free(f);
}
