/* What a client says about itself. The password is looked at by RabbitMQ alone. */
#include "base/err.h"
#include "io/amqp/codec.h"
#include "io/amqp/header.h"
#include "io/proxy/chan.h"
#include "base/num.h"

#include <string.h>

enum { ACCESS_REFUSED = 403 };

static void keep(char *out, size_t size, struct text t)
{
    size_t n = minimum(t.n, size - 1);
    if (n > 0)
        memcpy(out, t.p, n);
    out[n] = '\0';
}

/* A text in a table's content; absent when there is none. */
static struct text find(struct text table, const char *name)
{
    struct header h;
    for (size_t at = 0; header_next(table, true, &at, &h) == 0;)
        if (text_is(h.name, name) && h.type == 'S')
            return h.value;
    return (struct text){NULL, 0};
}

static bool has_capability(struct text properties, const char *name)
{
    struct header table, h;
    for (size_t at = 0; header_next(properties, true, &at, &table) == 0;) {
        if (table.type != 'F' || !text_is(table.name, "capabilities"))
            continue;
        for (size_t in = 0; header_next(table.value, true, &in, &h) == 0;)
            if (text_is(h.name, name))
                return h.type == 't' && h.value.p[0] != 0;
    }
    return false;
}

/* PLAIN: authorization NUL user NUL password. */
static struct text plain_user(struct text response)
{
    const char *end = response.p + response.n;
    const char *user = response.n > 0 ? memchr(response.p, '\0', response.n) : NULL;
    if (user == NULL)
        return (struct text){NULL, 0};
    user++;
    const char *stop = memchr(user, '\0', (size_t)(end - user));
    return (struct text){user, (size_t)((stop != NULL ? stop : end) - user)};
}

/* What Celery's client library calls itself. */
#define CELERY "py-amqp"

/* By default, RabbitMQ 4 treats a login with the mechanism ANONYMOUS as one of guest. */
static struct text user_of(struct text mechanism, struct text response)
{
    if (text_is(mechanism, "ANONYMOUS"))
        return text_of("guest");
    if (text_is(mechanism, "PLAIN"))
        return plain_user(response);
    if (text_is(mechanism, "AMQPLAIN"))
        return find(response, "LOGIN");
    return (struct text){NULL, 0};
}

static int refuse(struct session *s, const char *text)
{
    s->context->stats.refused_guest++;
    int r = session_refuse(s, ACCESS_REFUSED, text, AMQP_CONNECTION_START_OK_METHOD);
    return r < 0 ? r : SWALLOW;
}

/* RabbitMQ admits its loopback_users only over loopback, but it sees the proxy's connection and not the client's. It tells
 * nobody who those users are. So a client from elsewhere may log in only once that connection is known to look remote too.
 * Even then guest is refused, because a tunnel or a forwarded port can end on RabbitMQ's loopback address. */
int login_start_ok(struct proxy_call *c)
{
    struct session *s = c->s;
    struct text properties = args_long(&c->a), mechanism = args_short(&c->a);
    struct text response = args_long(&c->a);
    bool is_trusted = s->local || s->context->options.guest_anyone;
    if (!is_trusted && !s->looks_remote)
        return refuse(s, "ACCESS_REFUSED - the proxy reaches RabbitMQ over loopback, so it admits "
                         "only clients from its own machine; set proxy.upstream to RabbitMQ's "
                         "network address");
    if (c->a.cut)
        return FORWARD;
    struct text user = user_of(mechanism, response);
    keep(s->user, sizeof s->user, user);
    struct text product = find(properties, "product");
    keep(s->product, sizeof s->product, product);
    keep(s->name, sizeof s->name, find(properties, "connection_name"));
    s->hears_cancel = has_capability(properties, "consumer_cancel_notify");
    s->acks_early = text_is(product, CELERY) && !s->context->options.celery_acks_late;
    if (is_trusted || !text_is(user, "guest"))
        return FORWARD;
    return refuse(s, "ACCESS_REFUSED - user guest may connect only from this machine");
}

/* Celery gives its connections no name, but a worker takes its commands from the queue NAME@HOST.celery.pidbox. The
 * queues for replies have the same suffix, and no '@'. */
void login_note_queue(struct session *s, struct text queue)
{
    struct text suffix = text_of(".celery.pidbox");
    if (s->name[0] == '\0' && queue.n > suffix.n && memchr(queue.p, '@', queue.n) != NULL &&
        text_equal((struct text){queue.p + queue.n - suffix.n, suffix.n}, suffix))
        keep(s->name, sizeof s->name, (struct text){queue.p, queue.n - suffix.n});
}
