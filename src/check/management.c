#include "check/management.h"

#include "base/buf.h"
#include "base/list.h"
#include "config/known_rules.h"
#include "config/management_uri.h"
#include "config/to_tls.h"
#include "io/amqp/uri.h"
#include "io/http/client.h"
#include "io/os/clock.h"
#include "io/os/secret.h"
#include "io/os/timer.h"

#include <event2/http.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ANSWER_FOR (10 * MONO_S)
/* Nothing depends on a guess while the operator says that no policy applies, so a firewall must not delay the start for long. */
#define GUESS_FOR    (2 * MONO_S)
#define POLL_SPACING (400 * MONO_MS)

/* A queue's answer has about 600 bytes for each consumer. */
enum { MAX_RUNNING = 4, MAX_ANSWER_BYTES = 8 << 20 };

struct management {
    struct event_base *base;
    const struct conf *conf;
    struct management_uri place;
    const char *uri;
    struct err unusable; /* what is wrong with the URI */
    struct tls_caller tls;
    bool is_secure;
    char address[300], vhost[256];
    char prefix[256]; /* before /api, where the plugin has a path of its own */

    struct list waiting;
    size_t n_running;
    struct event *pump;
    bool is_silent;
    mono_t answered_at;
    mono_t reserved_until;
};

struct management_call {
    struct management *management;
    struct list node; /* while it waits */
    struct buf path, authorization;
    char *put; /* the body; NULL for a GET */
    char address[300];
    size_t node_index;            /* as in struct management_uri */
    struct http_request *request; /* while it runs */
    mono_t expires_at;
    void (*done)(void *ctx, const struct management_answer *a);
    void *ctx;
};

/* ---- the address ---- */

static void take_uri(struct management *m, const struct evhttp_uri *u)
{
    struct uri amqp;
    const char *host = u != NULL ? evhttp_uri_get_host(u) : NULL;
    if (host == NULL || host[0] == '\0') {
        err_set(&m->unusable, ERR_CONFIG, "management.uri is not a URI with a host");
        return;
    }
    const char *path = evhttp_uri_get_path(u);
    size_t n_path = strlen(path) - (path[0] != '\0' && path[strlen(path) - 1] == '/');
    int port = evhttp_uri_get_port(u);
    m->is_secure = strcmp(evhttp_uri_get_scheme(u), "https") == 0;
    if (port <= 0)
        port = m->is_secure ? 443 : 80;
    snprintf(m->address, sizeof m->address, "%.255s:%d", host, port);
    snprintf(m->prefix, sizeof m->prefix, "%.*s", (int)n_path, path);
    if (uri_parse(m->conf->amqp.uri.v[m->place.node], &amqp, &m->unusable) == 0)
        snprintf(m->vhost, sizeof m->vhost, "%s", amqp.vhost);
    explicit_bzero(&amqp, sizeof amqp);
}

static void choose_uri(struct management *m, size_t from)
{
    m->uri = management_uri_of(m->conf, from, &m->place);
    struct evhttp_uri *u = evhttp_uri_parse(m->uri);
    take_uri(m, u);
    if (u != NULL)
        evhttp_uri_free(u);
}

/* ---- the login ---- */

/* The file is read for every request, so that a rotated password needs no restart. */
static int amqp_login(const struct management *m, struct buf *out, struct err *e)
{
    const struct conf *c = m->conf;
    struct uri amqp;
    int r = uri_parse(c->amqp.uri.v[m->place.node], &amqp, e);
    if (r == 0)
        r = buf_printf(out, "%s:", amqp.user);
    if (r == 0 && c->amqp.password_file[0] != '\0')
        r = secret_read(c->amqp.password_file, out, e);
    else if (r == 0)
        r = buf_printf(out, "%s", amqp.password);
    explicit_bzero(&amqp, sizeof amqp);
    return r;
}

/* Writes "user:password": the URI's own, or what the daemon sends over AMQP. */
static int login_of(const struct management *m, struct buf *out, struct err *e)
{
    struct evhttp_uri *u = evhttp_uri_parse(m->uri);
    if (u == NULL)
        return ERR_NOMEM;
    const char *own = evhttp_uri_get_userinfo(u);
    char *plain = own != NULL ? evhttp_uridecode(own, 0, NULL) : NULL;
    int r = own == NULL     ? amqp_login(m, out, e)
            : plain != NULL ? buf_printf(out, "%s", plain)
                            : ERR_NOMEM;
    free(plain);
    evhttp_uri_free(u);
    return r;
}

static int authorize(const struct management *m, struct buf *out, struct err *e)
{
    struct buf login = {0};
    int r = login_of(m, &login, e);
    if (r == 0)
        r = buf_printf(out, "Basic ");
    size_t n = login.p != NULL ? strlen(login.p) : 0;
    char *encoded = r == 0 ? buf_extend(out, (n + 2) / 3 * 4 + 1) : NULL;
    if (encoded != NULL)
        EVP_EncodeBlock((unsigned char *)encoded, (const unsigned char *)login.p, (int)n);
    buf_wipe(&login);
    return r == 0 && encoded == NULL ? ERR_NOMEM : r;
}

/* ---- requests ---- */

static void explain(const struct management_call *call, const struct http_answer *a, struct err *e)
{
    const char *address = call->address;
    const char *reason = json_string_value(json_object_get(a->body, "reason"));
    if (a->status == 0)
        err_set(e, ERR_LOST, "no answer from the management API at %s%s%s", address,
                a->why[0] != '\0' ? ": " : "", a->why);
    else if (a->status == 401)
        err_set(e, ERR_REFUSED,
                "the management API refuses the user%s%s; it needs the tag monitoring",
                reason != NULL ? ": " : "", reason != NULL ? reason : "");
    else
        err_set(e, ERR_REFUSED, "%s answered %s with status %d: is management.uri right?", address,
                call->path.p, a->status);
}

static void on_answer(void *ctx, const struct http_answer *a)
{
    struct management_call *call = ctx;
    struct management_answer answer = {.body = a->status == 200 ? a->body : NULL,
                                       .not_found = a->status == 404};
    answer.not_json = a->status == 200 && a->body == NULL;
    answer.broke_off = a->status == 0 && clock_now() < call->expires_at - MONO_S;
    call->management->is_silent = a->status == 0;
    if (a->status != 0)
        call->management->answered_at = clock_now();
    if (answer.body == NULL && !(call->put != NULL && a->status / 100 == 2))
        explain(call, a, &answer.why);
    if (a->status == 0) /* a guess moves on to the next node of the cluster */
        choose_uri(call->management, call->node_index + 1);
    call->done(call->ctx, &answer);
    json_decref(a->body);
}

static int start(struct management_call *call, struct err *e)
{
    struct management *m = call->management;
    bool is_optional =
        management_is_guessed(m->conf) && policies_are_waived(m->conf) && m->answered_at == 0;
    mono_t timeout = is_optional ? GUESS_FOR : ANSWER_FOR;
    call->expires_at = clock_now() + timeout;
    call->node_index = m->place.node;
    memcpy(call->address, m->address, sizeof call->address);
    *e = m->unusable;
    int r = e->code;
    if (r == 0 && m->is_secure && m->tls.ctx == NULL)
        r = tls_caller_read(&m->tls, e);
    if (r == 0)
        r = authorize(m, &call->authorization, e);
    struct http_question q = {.address = call->address,
                              .path = call->path.p,
                              .authorization = call->authorization.p,
                              .put = call->put,
                              .tls = m->is_secure ? &m->tls : NULL,
                              .timeout = timeout,
                              .max_bytes = MAX_ANSWER_BYTES};
    if (r == 0)
        r = http_request_new(m->base, &q, on_answer, call, &call->request);
    return r < 0 && e->code == 0 ? err_set(e, r, "management.uri: %s", err_name(r)) : r;
}

static void on_pump(evutil_socket_t fd, short what, void *ctx)
{
    struct management *m = ctx;
    if (m->n_running == MAX_RUNNING || list_empty(&m->waiting))
        return;
    struct management_call *call = LIST_ENTRY(m->waiting.next, struct management_call, node);
    struct management_answer failure = {0};
    list_remove(&call->node);
    timer_soon(m->pump);
    if (start(call, &failure.why) == 0) {
        m->n_running++;
        return;
    }
    call->done(call->ctx, &failure);
}

static int write_path(const struct management *m, const struct management_path *p, struct buf *out)
{
    if (p->name == NULL)
        return buf_printf(out, "%s/api/%s", m->prefix, p->kind);
    char *vhost = evhttp_encode_uri(m->vhost), *name = evhttp_encode_uri(p->name);
    int r = vhost != NULL && name != NULL
                ? buf_printf(out, "%s/api/%s/%s/%s%s", m->prefix, p->kind, vhost, name, p->rest)
                : ERR_NOMEM;
    free(vhost);
    free(name);
    return r;
}

int management_ask(struct management *m, const struct management_path *path,
                   void (*done)(void *ctx, const struct management_answer *a), void *ctx,
                   struct management_call **out)
{
    struct management_call *call = malloc(sizeof *call);
    if (call == NULL)
        return ERR_NOMEM;
    *call = (struct management_call){.management = m, .done = done, .ctx = ctx};
    list_push_back(&m->waiting, &call->node);
    if (write_path(m, path, &call->path) < 0) {
        management_call_free(call);
        return ERR_NOMEM;
    }
    timer_soon(m->pump);
    *out = call;
    return 0;
}

int management_put(struct management *m, const struct management_path *path, const json_t *body,
                   void (*done)(void *ctx, const struct management_answer *a), void *ctx,
                   struct management_call **out)
{
    char *text = json_dumps(body, JSON_COMPACT);
    int r = text != NULL ? management_ask(m, path, done, ctx, out) : ERR_NOMEM;
    if (r == 0)
        (*out)->put = text;
    else
        free(text);
    return r;
}

void management_call_free(struct management_call *call)
{
    if (call == NULL)
        return;
    if (call->request != NULL) {
        call->management->n_running--;
        timer_soon(call->management->pump);
    }
    http_request_free(call->request);
    list_remove(&call->node);
    buf_fini(&call->path);
    free(call->put);
    buf_wipe(&call->authorization);
    free(call);
}

bool management_is_silent(const struct management *m)
{
    return m->is_silent;
}

mono_t management_answered_at(const struct management *m)
{
    return m->answered_at;
}

mono_t management_reserve(struct management *m, mono_t earliest, unsigned n_queues)
{
    mono_t at = mono_max(earliest, m->reserved_until);
    m->reserved_until = at + n_queues * POLL_SPACING;
    return at;
}

/* ---- whose API it is ---- */

/* A node's name may have a domain that the cluster's default name lacks, or the other way round. */
static bool is_named_after(const char *cluster, const char *node)
{
    size_t n = strcspn(cluster, ".");
    return node != NULL && strcspn(node, ".") == n && strncmp(cluster, node, n) == 0;
}

/* Without a configured name, each node may call the cluster by its own, and a load balancer may have chosen another node. */
int management_check_cluster(const json_t *overview, const char *cluster, struct err *e)
{
    const char *own = json_string_value(json_object_get(overview, "cluster_name"));
    const json_t *listeners = json_object_get(overview, "listeners");
    bool is_same = own != NULL && strcmp(own, cluster) == 0;
    for (size_t i = 0; i < json_array_size(listeners); i++)
        is_same = is_same || is_named_after(cluster, json_string_value(json_object_get(
                                                         json_array_get(listeners, i), "node")));
    return is_same ? 0
                   : err_set(e, ERR_REFUSED,
                             "the management API at the usual port belongs to another RabbitMQ");
}

/* ---- life cycle ---- */

int management_new(struct event_base *base, const struct conf *c, struct management **out)
{
    *out = NULL;
    if (!management_has_uri(c))
        return 0;
    struct management *m = malloc(sizeof *m);
    if (m == NULL)
        return ERR_NOMEM;
    *m = (struct management){.base = base, .conf = c, .tls.trust = trust_of(c)};
    list_init(&m->waiting);
    m->pump = event_new(base, -1, 0, on_pump, m);
    if (m->pump == NULL) {
        free(m);
        return ERR_NOMEM;
    }
    choose_uri(m, 0);
    *out = m;
    return 0;
}

int management_reload(struct management *m, struct err *e)
{
    return m != NULL && m->is_secure ? tls_caller_read(&m->tls, e) : 0;
}

void management_free(struct management *m)
{
    if (m == NULL)
        return;
    event_free(m->pump);
    tls_caller_fini(&m->tls);
    free(m);
}
