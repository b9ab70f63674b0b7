#include "cli/common/management.h"

#include "base/buf.h"
#include "cli/common/http_get.h"
#include "config/to_tls.h"
#include "io/amqp/uri.h"
#include "io/os/secret.h"

#include <event2/http.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct management {
    struct tls_caller tls;
    bool is_secure;
    char address[300], vhost[256];
    char prefix[256];                   /* before /api, where the plugin has a path of its own */
    char authorization[2 * SECRET_MAX]; /* "Basic ..." */
};

/* "user:password" as the header wants it. */
static int authorize(struct management *m, const char *login, struct err *e)
{
    static const char scheme[] = "Basic ";
    size_t n = strlen(login);
    if (sizeof scheme + 4 * (n + 2) / 3 + 1 > sizeof m->authorization)
        return err_set(e, ERR_CONFIG, "user and password are too long");
    memcpy(m->authorization, scheme, sizeof scheme);
    EVP_EncodeBlock((unsigned char *)m->authorization + sizeof scheme - 1,
                    (const unsigned char *)login, (int)n);
    return 0;
}

/* The URI's own user, or that of amqp.uri with the password that the daemon would send. */
static int log_in(struct management *m, const struct conf *c, const char *own,
                  const struct uri *amqp, struct err *e)
{
    struct buf login = {0};
    int r = 0;
    if (own != NULL) {
        char *plain = evhttp_uridecode(own, 0, NULL);
        r = plain != NULL ? buf_printf(&login, "%s", plain) : ERR_NOMEM;
        free(plain);
    } else {
        r = buf_printf(&login, "%s:", amqp->user);
        if (r == 0 && c->amqp.password_file[0] != '\0')
            r = secret_read(c->amqp.password_file, &login, e);
        else if (r == 0)
            r = buf_printf(&login, "%s", amqp->password);
    }
    if (r == ERR_NOMEM)
        err_set(e, r, "%s", err_name(r));
    if (r == 0)
        r = authorize(m, login.p, e);
    if (login.p != NULL)
        explicit_bzero(login.p, login.n);
    buf_fini(&login);
    return r;
}

static int take_uri(struct management *m, const struct conf *c, const struct evhttp_uri *u,
                    struct err *e)
{
    struct uri amqp;
    const char *host = evhttp_uri_get_host(u), *path = evhttp_uri_get_path(u);
    int port = evhttp_uri_get_port(u);
    if (host == NULL || host[0] == '\0')
        return err_set(e, ERR_CONFIG, "management.uri names no host");
    int r = uri_parse(c->amqp.uri.v[0], &amqp, e);
    if (r < 0)
        return r;
    size_t n_path = strlen(path) - (path[0] != '\0' && path[strlen(path) - 1] == '/');
    m->is_secure = strcmp(evhttp_uri_get_scheme(u), "https") == 0;
    snprintf(m->address, sizeof m->address, "%.255s:%d", host,
             port > 0       ? port
             : m->is_secure ? 443
                            : 80);
    snprintf(m->prefix, sizeof m->prefix, "%.*s", (int)n_path, path);
    snprintf(m->vhost, sizeof m->vhost, "%s", amqp.vhost);
    r = log_in(m, c, evhttp_uri_get_userinfo(u), &amqp, e);
    explicit_bzero(&amqp, sizeof amqp);
    m->tls.trust = trust_of(c); /* it is the same RabbitMQ */
    return r == 0 && m->is_secure ? tls_caller_read(&m->tls, e) : r;
}

static json_t *ask(struct management *m, const char *path, struct err *e)
{
    struct http_answer a;
    struct http_question q = {.address = m->address,
                              .path = path,
                              .authorization = m->authorization,
                              .tls = m->is_secure ? &m->tls : NULL};
    if (!http_ask(&q, &a)) {
        err_set(e, ERR_CONFIG, "management.uri: '%s' cannot be asked", m->address);
        return NULL;
    }
    if (a.status == 200 && a.body != NULL)
        return a.body;
    const char *reason = json_string_value(json_object_get(a.body, "reason"));
    if (a.status == 0)
        err_set(e, ERR_LOST, "no answer from the management API at %s%s%s", m->address,
                a.why[0] != '\0' ? ": " : "", a.why);
    else if (a.status == 401)
        err_set(e, ERR_REFUSED,
                "the management API refuses the user%s%s; it needs the tag monitoring",
                reason != NULL ? ": " : "", reason != NULL ? reason : "");
    else
        err_set(e, ERR_REFUSED, "%s answered %s with status %d: is management.uri right?",
                m->address, path, a.status);
    json_decref(a.body);
    return NULL;
}

json_t *management_get(struct management *m, const char *kind, const char *name, const char *rest,
                       struct err *e)
{
    char *vhost = evhttp_encode_uri(m->vhost), *escaped = evhttp_encode_uri(name);
    struct buf path = {0};
    json_t *answer = NULL;
    if (vhost == NULL || escaped == NULL ||
        buf_printf(&path, "%s/api/%s/%s/%s%s", m->prefix, kind, vhost, escaped, rest) < 0)
        err_set(e, ERR_NOMEM, "%s", err_name(ERR_NOMEM));
    else
        answer = ask(m, path.p, e);
    free(vhost);
    free(escaped);
    buf_fini(&path);
    return answer;
}

static int ask_overview(struct management *m, struct err *e)
{
    char path[sizeof m->prefix + 16];
    snprintf(path, sizeof path, "%s/api/overview", m->prefix);
    json_t *o = ask(m, path, e);
    if (o == NULL)
        return e->code;
    json_decref(o);
    return 0;
}

int management_new(const struct conf *c, struct management **out, struct err *e)
{
    if (c->management.uri[0] == '\0')
        return err_set(e, ERR_CONFIG, "management.uri is not set");
    struct management *m = calloc(1, sizeof *m);
    if (m == NULL)
        return err_set(e, ERR_NOMEM, "%s", err_name(ERR_NOMEM));
    struct evhttp_uri *u = evhttp_uri_parse(c->management.uri);
    int r =
        u != NULL ? take_uri(m, c, u, e) : err_set(e, ERR_CONFIG, "management.uri cannot be read");
    if (u != NULL)
        evhttp_uri_free(u);
    if (r == 0)
        r = ask_overview(m, e);
    if (r < 0)
        management_free(m);
    else
        *out = m;
    return r;
}

void management_free(struct management *m)
{
    if (m != NULL) {
        tls_caller_fini(&m->tls);
        explicit_bzero(m, sizeof *m);
    }
    free(m);
}
