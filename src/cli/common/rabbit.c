#include "cli/common/rabbit.h"

#include "base/buf.h"
#include "cli/common/cli.h"
#include "config/to_tls.h"
#include "config/validate.h"
#include "io/amqp/channel.h"
#include "io/os/random.h"
#include "io/os/secret.h"
#include "io/os/timer.h"

#include <stdio.h>
#include <string.h>

#define ANSWER_FOR (10 * MONO_S)

int rabbit_conf(const struct args *w, bool files, struct conf *out, struct conf_errors *errors)
{
    config_file_announce(w);
    int r = config_file_load(w, files ? checks_connection : checks_addresses, out, errors);
    for (size_t i = 0; i < w->n_repeated; i++)
        conf_hide_passwords(w->repeated[i]); /* everybody can read a process's arguments */
    return r;
}

int rabbit_conf_failed(const struct conf_errors *errors)
{
    for (size_t i = 0; i < errors->n && i < CONF_MAX_ERRORS; i++) {
        fprintf(stderr, "%s\n", errors->line[i]);
        if (strstr(errors->line[i], "amqp.password_file: '") != NULL)
            fputs("harbinger: this command logs in to RabbitMQ; run it as a user who can read that "
                  "file, or name the configuration and a copy of the password: "
                  "-c FILE --set amqp.password_file=COPY\n",
                  stderr);
    }
    return CLI_FAILED;
}

bool rabbit_load(const struct args *w, bool files, struct conf *out)
{
    struct conf_errors errors = {0};
    if (rabbit_conf(w, files, out, &errors) == 0)
        return true;
    rabbit_conf_failed(&errors);
    return false;
}

static int read_password(void *ctx, struct buf *out, const char **doubt)
{
    struct rabbit *r = ctx;
    struct err e = {0};
    int code = secret_read_doubting(r->conf->amqp.password_file, out, doubt, &e);
    if (code < 0)
        fprintf(stderr, "harbinger: amqp.password_file: %s\n", e.msg);
    return code;
}

static void on_up(void *ctx)
{
    struct rabbit *r = ctx;
    r->up = true;
}

/* One failure at each address, or the first loss after it was up, is the end. */
static void on_down(void *ctx, const struct loss *why)
{
    struct rabbit *r = ctx;
    char words[320];
    loss_format(why, words, sizeof words);
    err_set(&r->why, loss_is_refusal(why) ? ERR_REFUSED : ERR_LOST, "%.180s: %s",
            link_peer(r->link), words);
    r->lost = r->lost || r->up || ++r->n_failed == r->conf->amqp.uri.n;
}

static void on_limit(evutil_socket_t fd, short what, void *ctx)
{
    bool *over = ctx;
    *over = true;
}

bool rabbit_run(struct rabbit *r, const bool *done, mono_t limit_for)
{
    bool over = false;
    struct event *timer = timer_new(r->base, on_limit, &over);
    if (timer == NULL || !timer_in(timer, limit_for))
        over = true;
    while (!*done && !r->lost && !over && event_base_loop(r->base, EVLOOP_ONCE) == 0)
        continue;
    timer_free(timer);
    if (!*done && !r->lost)
        err_set(&r->why, ERR_TIMEOUT, "%.180s: no answer in time", link_peer(r->link));
    return *done;
}

struct rabbit_call {
    struct rabbit *rabbit;
    void (*reply)(void *ctx, const void *decoded);
    void *ctx;
    bool done, refused;
};

static void on_reply(void *ctx, const amqp_method_t *reply)
{
    struct rabbit_call *call = ctx;
    if (call->reply != NULL)
        call->reply(call->ctx, reply->decoded);
    call->done = true;
}

static void on_closed(void *ctx, const struct loss *why)
{
    struct rabbit_call *call = ctx;
    err_set(&call->rabbit->why, ERR_REFUSED, "%s", why->text);
    call->rabbit->refused_with = why->code;
    call->done = call->refused = true;
}

bool rabbit_call(struct rabbit *r, amqp_method_number_t id, void *decoded,
                 void (*reply)(void *ctx, const void *decoded), void *ctx)
{
    struct rabbit_call call = {.rabbit = r, .reply = reply, .ctx = ctx};
    struct channel_options o = {.on_closed = on_closed, .ctx = &call};
    struct channel *ch = NULL;
    struct conn *conn = link_conn(r->link);
    r->refused_with = 0;
    int code = conn != NULL ? channel_new(conn, &o, &ch) : ERR_LOST;
    if (code == 0)
        code = channel_call(ch, id, decoded, on_reply);
    if (code < 0)
        err_plain(&r->why, code);
    bool done = code == 0 && rabbit_run(r, &call.done, ANSWER_FOR) && !call.refused;
    channel_free(ch);
    return done;
}

bool rabbit_has_celery_control(struct rabbit *r)
{
    char name[256];
    (void)snprintf(name, sizeof name, "%.248s.pidbox", r->conf->celery.control_exchange);
    amqp_exchange_declare_t declare = {.exchange = lib_bytes(text_of(name)), .passive = true};
    return rabbit_call(r, AMQP_EXCHANGE_DECLARE_METHOD, &declare, NULL, NULL);
}

int rabbit_open(struct rabbit *r, const struct conf *c)
{
    *r = (struct rabbit){.conf = c, .base = event_base_new()};
    if (r->base == NULL)
        return err_plain(&r->why, ERR_NOMEM);
    struct link_options o = {
        .name = "cli",
        .instance = c->instance[0] != '\0' ? c->instance : NULL,
        .uris = (const char *const *)c->amqp.uri.v,
        .n_uris = c->amqp.uri.n,
        .connect_timeout_for = c->amqp.connect_timeout,
        .backoff_min_for = MONO_MS,
        .backoff_max_for = MONO_MS,
        .refused_backoff_for = MONO_MS,
        .heartbeat_s = (int)(c->amqp.heartbeat / MONO_S),
        .frame_max = (uint32_t)c->amqp.frame_max,
        .seed = random_seed(),
        .tls = &r->tls,
        .password = c->amqp.password_file[0] != '\0' ? read_password : NULL,
        .on_up = on_up,
        .on_down = on_down,
        .ctx = r,
    };
    int code = trust_read(c, &r->tls, &r->why);
    if (code == 0)
        code = link_new(r->base, NULL, &o, &r->link, &r->why);
    if (code < 0)
        return code;
    link_start(r->link);
    mono_t limit = (mono_t)c->amqp.uri.n * (c->amqp.connect_timeout + MONO_S);
    return rabbit_run(r, &r->up, limit) ? 0 : r->why.code;
}

void rabbit_close(struct rabbit *r)
{
    if (r->link != NULL)
        link_stop(r->link);
    while (r->link != NULL && !link_is_stopped(r->link) &&
           event_base_loop(r->base, EVLOOP_ONCE) == 0)
        continue;
    link_free(r->link);
    tls_caller_fini(&r->tls);
    if (r->base != NULL)
        event_base_free(r->base);
    *r = (struct rabbit){0};
}
