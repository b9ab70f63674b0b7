#include "io/amqp/link.h"

#include "base/hash.h"
#include "base/rng.h"
#include "base/sm.h"
#include "io/amqp/backoff.h"
#include "io/amqp/conn.h"
#include "io/amqp/life.h"
#include "io/amqp/uri.h"
#include "io/os/clock.h"
#include "io/os/timer.h"

#include <event2/event.h>

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/*
 * stopped      no connection, none wanted
 * waiting      the timer runs until the next attempt
 * connecting   an attempt is under way
 * up           in use
 * closing      the polite close is under way; stopped comes next
 */
enum state { STOPPED, WAITING, CONNECTING, UP, CLOSING };

static const struct sm_state states[] = {
    [STOPPED] = {"stopped", SM_TO(WAITING)},
    [WAITING] = {"waiting", SM_TO(CONNECTING) | SM_TO(STOPPED) | SM_TO(WAITING)},
    [CONNECTING] = {"connecting", SM_TO(UP) | SM_TO(WAITING) | SM_TO(STOPPED)},
    [UP] = {"up", SM_TO(WAITING) | SM_TO(CLOSING)},
    [CLOSING] = {"closing", SM_TO(STOPPED)},
};

struct link {
    struct sm sm;
    struct life life;
    struct event_base *base;
    const struct log_sink *log;
    struct link_options o; /* texts are copied below */
    char name[64], connection_name[128], peer[URI_PRINT_MAX];
    struct uri *uris;
    size_t n_uris, at_uri;
    const struct uri *broke_at; /* the URI of the latest connection, if that ended unannounced */
    size_t n_tried;             /* URIs that failed in a row */
    struct backoff backoff;
    struct rng rng;
    struct conn *conn;
    struct event *timer; /* the next attempt */
    struct event *kick;  /* news that must come from the loop */
    struct list users;
    bool blocked, stop_told;
    bool hurried;   /* while it was connecting */
    char said[320]; /* why it was lost last */
    char down_reason[512];
    bool was_refused;       /* by the loss that down_reason is about */
    uint64_t password_hash; /* of what RabbitMQ was given last */
    mono_t password_given_at;
    const char *password_doubt; /* of the latest attempt; a static text, or NULL */
    struct server_version version;
    char cluster_name[CONN_CLUSTER_NAME_BYTES];
    uint64_t consumer_quota;
    struct link_stats stats;
    uint64_t n_answers;
};

static void note_down(struct link *l, const struct loss *why)
{
    char words[320];
    loss_format(why, words, sizeof words);
    l->was_refused = loss_is_refusal(why);
    snprintf(l->down_reason, sizeof l->down_reason, "no %.16s connection to %.150s: %s", l->name,
             l->peer, words);
}

const char *link_down_reason(const struct link *l)
{
    return l->down_reason;
}

bool link_is_refused(const struct link *l)
{
    return l->down_reason[0] != '\0' && l->was_refused;
}

static void release(struct link *l)
{
    conn_free(l->conn);
    timer_free(l->timer);
    timer_free(l->kick);
    if (l->uris != NULL)
        explicit_bzero(l->uris, l->n_uris * sizeof *l->uris);
    free(l->uris);
    free(l);
}

static void leave(struct link *l)
{
    if (life_leave(&l->life))
        release(l);
}

void link_free(struct link *l)
{
    if (l != NULL && life_end(&l->life))
        release(l);
}

static void wait_for(struct link *l, mono_t delay)
{
    sm_move(&l->sm, WAITING);
    timer_in(l->timer, delay);
}

/* Users. */

/* Tells each user that has not heard of the link's current state. A callback may remove any user from the list, so
 * the search starts again after each one. */
static void tell_users(struct link *l, const struct loss *why)
{
    bool again = true;
    while (again && !l->life.dead) {
        again = false;
        for (struct list *n = l->users.next; n != &l->users; n = n->next) {
            struct link_user *u = LIST_ENTRY(n, struct link_user, node);
            bool up = link_conn(l) != NULL;
            if (u->told_up == up || (!up && why == NULL))
                continue;
            u->told_up = up;
            if (up)
                u->on_up(u);
            else
                u->on_down(u, why);
            again = true;
            break;
        }
    }
}

void link_join(struct link *l, struct link_user *u)
{
    u->told_up = false;
    list_push_back(&l->users, &u->node);
    timer_soon(l->kick);
}

void link_leave(struct link_user *u)
{
    list_remove(&u->node);
}

/* Losses. */

static mono_t next_delay(struct link *l, const struct loss *why, bool was_up)
{
    double unit = rng_unit(&l->rng);
    if (loss_is_refusal(why)) {
        l->at_uri = (l->at_uri + 1) % l->n_uris;
        return (mono_t)((double)l->o.refused_backoff_for * (0.75 + unit / 2));
    }
    if (was_up) {
        l->n_tried = 0;
        return backoff_down(&l->backoff, clock_now(), unit);
    }
    /* The other URIs are tried soon; only when all failed does the delay grow. */
    l->at_uri = (l->at_uri + 1) % l->n_uris;
    if (++l->n_tried < l->n_uris)
        return (mono_t)((double)l->o.backoff_min_for * (0.5 + unit / 2));
    l->n_tried = 0;
    return backoff_down(&l->backoff, clock_now(), unit);
}

/* An outage hits both links alike, so a failed attempt is logged as a warning only if the other link has not said
 * the same. Each link logs its own refusals. */
static void retry_later(struct link *l, const struct loss *why, bool was_up, const char *words)
{
    const struct link *other = l->o.beside;
    bool told = !was_up && !loss_is_refusal(why) && other != NULL && !link_is_up(other) &&
                strcmp(other->said, words) == 0;
    mono_t delay = next_delay(l, why, was_up);
    if (l->hurried)
        delay = 0;
    l->hurried = false;
    snprintf(l->said, sizeof l->said, "%s", words);
    log_event(l->log, told ? LOG_DEBUG : LOG_WARN, "link.down",
              "link=%s peer=%s retry_ms=%.0f reason=" LOG_Q, l->name, l->peer, mono_to_ms(delay),
              words);
    wait_for(l, delay);
}

static void note_consumer_quota(struct link *l, uint64_t quota)
{
    if (quota == 0)
        return;
    l->consumer_quota = quota;
    log_event(l->log, LOG_WARN, "link.consumer_quota",
              "link=%s consumer_max_per_channel=%llu effect=" LOG_Q, l->name,
              (unsigned long long)quota,
              "until the daemon restarts, each of its channels keeps a single subscription");
}

/* RabbitMQ does not say why it refuses a login. It refuses a vhost with another code, after it has accepted the password. */
static struct loss with_password_doubt(const struct link *l, const struct loss *why)
{
    struct loss out = *why;
    if (why->kind == LOSS_ACCESS && why->code == 403 && l->password_doubt != NULL)
        snprintf(out.text, sizeof out.text, "%.120s The first line of amqp.password_file %.90s",
                 why->text, l->password_doubt);
    return out;
}

static void on_conn_closed(void *ctx, const struct loss *reported)
{
    struct link *l = ctx;
    const struct loss explained = with_password_doubt(l, reported), *why = &explained;
    life_enter(&l->life);
    bool was_up = l->sm.state == UP;
    l->stats.bytes_in += conn_bytes_in(l->conn);
    l->stats.bytes_out += conn_bytes_out(l->conn);
    conn_free(l->conn);
    l->conn = NULL;
    l->stats.n_losses += was_up;
    if (was_up &&
        (why->kind == LOSS_SOCKET || why->kind == LOSS_HEARTBEAT || why->kind == LOSS_TIMEOUT))
        l->broke_at = &l->uris[l->at_uri];
    char words[320];
    loss_format(why, words, sizeof words);
    if (l->sm.state == CLOSING) {
        sm_move(&l->sm, STOPPED);
        log_event(l->log, LOG_INFO, "link.stopped", "link=%s reason=" LOG_Q, l->name, words);
        timer_soon(l->kick);
    } else {
        retry_later(l, why, was_up, words);
    }
    note_down(l, why);
    note_consumer_quota(l, loss_consumer_quota(why));
    tell_users(l, why);
    if (!l->life.dead && l->o.on_down != NULL)
        l->o.on_down(l->o.ctx, why);
    leave(l);
}

static void on_conn_up(void *ctx)
{
    struct link *l = ctx;
    life_enter(&l->life);
    sm_move(&l->sm, UP);
    l->stats.n_failovers += l->broke_at != NULL && l->broke_at != &l->uris[l->at_uri];
    l->broke_at = NULL;
    l->version = conn_server_version(l->conn);
    memcpy(l->cluster_name, conn_cluster_name(l->conn), sizeof l->cluster_name);
    l->hurried = false;
    l->down_reason[0] = '\0';
    l->n_tried = 0;
    backoff_up(&l->backoff, clock_now());
    log_event(l->log, LOG_INFO, "link.up", "link=%s peer=%s", l->name, l->peer);
    if (l->o.on_up != NULL)
        l->o.on_up(l->o.ctx);
    tell_users(l, NULL);
    leave(l);
}

static void on_conn_blocked(void *ctx, bool blocked, const char *reason)
{
    struct link *l = ctx;
    l->blocked = blocked;
    log_event(l->log, blocked ? LOG_WARN : LOG_INFO, blocked ? "link.blocked" : "link.unblocked",
              "link=%s reason=" LOG_Q, l->name, reason);
}

/* Attempts. */

/* An attempt that cannot even begin counts as one that failed. */
static void fail_attempt(struct link *l, enum loss_kind kind, const char *text)
{
    struct loss why = {.kind = kind};
    snprintf(why.text, sizeof why.text, "%s", text);
    retry_later(l, &why, false, text);
    note_down(l, &why);
    if (l->o.on_down != NULL)
        l->o.on_down(l->o.ctx, &why);
}

static uint64_t hash_of(const struct link *l, struct text password)
{
    return hash_bytes(&(struct hash_seed){.k0 = l->o.seed}, password.p, password.n);
}

static void note_password(struct link *l, struct text password)
{
    l->password_hash = hash_of(l, password);
    l->password_given_at = clock_now();
}

static int make_conn(struct link *l, const char *password)
{
    note_password(l, text_of(password != NULL ? password : ""));
    struct conn_options options = {
        .uri = &l->uris[l->at_uri],
        .name = l->connection_name,
        .password = password,
        .tls = l->o.tls,
        .connect_timeout_for = l->o.connect_timeout_for,
        .close_limit_for = l->o.close_limit_for,
        .heartbeat_s = l->o.heartbeat_s,
        .frame_max = l->o.frame_max,
        .has_many_channels = l->o.has_many_channels,
        .on_up = on_conn_up,
        .on_blocked = on_conn_blocked,
        .on_closed = on_conn_closed,
        .ctx = l,
    };
    return conn_new(l->base, &options, &l->conn);
}

static void attempt(struct link *l)
{
    struct buf password = {0};
    int r = 0;
    uri_print(&l->uris[l->at_uri], l->peer, sizeof l->peer);
    if (l->o.password != NULL && l->o.password(l->o.ctx, &password, &l->password_doubt) < 0) {
        l->password_hash = 0;
        fail_attempt(l, LOSS_ACCESS, "the password cannot be read");
    } else if ((r = make_conn(l, password.p)) == ERR_INVALID) {
        static_assert(CONN_PASSWORD_MAX == 65536, "the number below");
        fail_attempt(l, LOSS_ACCESS, "the password is over the limit of 65536 bytes");
    } else if (r < 0) {
        fail_attempt(l, LOSS_NOMEM, "no memory for a connection");
    } else {
        sm_move(&l->sm, CONNECTING);
        conn_start(l->conn);
    }
    buf_wipe(&password);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    struct link *l = arg;
    life_enter(&l->life);
    if (l->sm.state == WAITING)
        attempt(l);
    leave(l);
}

static void on_kick(evutil_socket_t fd, short what, void *arg)
{
    struct link *l = arg;
    life_enter(&l->life);
    tell_users(l, NULL);
    if (l->sm.state == STOPPED && !l->stop_told && !l->life.dead) {
        l->stop_told = true;
        if (l->o.on_stopped != NULL)
            l->o.on_stopped(l->o.ctx);
    }
    leave(l);
}

/* For the owner. */

static mono_t or_default(mono_t given, mono_t usual)
{
    return given > 0 ? given : usual;
}

static int parse_uris(struct link *l, struct err *e)
{
    if (l->o.n_uris == 0)
        return err_set(e, ERR_CONFIG, "link %s: no broker address", l->name);
    l->uris = calloc(l->o.n_uris, sizeof *l->uris);
    if (l->uris == NULL)
        return err_set(e, ERR_NOMEM, "link %s: out of memory", l->name);
    l->n_uris = l->o.n_uris;
    for (size_t i = 0; i < l->n_uris; i++) {
        if (uri_parse(l->o.uris[i], &l->uris[i], e) < 0)
            return err_prefix(e, "link %s: broker address %zu", l->name, i + 1);
        if (l->uris[i].tls && l->o.tls == NULL)
            return err_set(e, ERR_CONFIG, "link %s: broker address %zu: no TLS here", l->name,
                           i + 1);
    }
    return 0;
}

int link_new(struct event_base *base, const struct log_sink *log,
             const struct link_options *options, struct link **out, struct err *e)
{
    struct link *l = calloc(1, sizeof *l);
    if (l == NULL)
        return err_set(e, ERR_NOMEM, "out of memory for a link");
    sm_init(&l->sm, states, STOPPED);
    list_init(&l->users);
    l->base = base;
    l->log = log;
    l->o = *options;
    l->o.connect_timeout_for = or_default(options->connect_timeout_for, 10 * MONO_S);
    l->o.backoff_min_for = or_default(options->backoff_min_for, 250 * MONO_MS);
    l->o.backoff_max_for = or_default(options->backoff_max_for, 30 * MONO_S);
    l->o.refused_backoff_for = or_default(options->refused_backoff_for, 30 * MONO_S);
    l->o.close_limit_for = or_default(options->close_limit_for, 3 * MONO_S);
    l->stop_told = true;
    l->rng.state = options->seed;
    backoff_init(&l->backoff, l->o.backoff_min_for, l->o.backoff_max_for);
    snprintf(l->name, sizeof l->name, "%s", options->name);
    snprintf(l->connection_name, sizeof l->connection_name, "harbinger:%s:%s",
             options->instance != NULL ? options->instance : "-", options->name);
    l->timer = timer_new(base, on_timer, l);
    l->kick = timer_new(base, on_kick, l);
    int r = l->timer == NULL || l->kick == NULL ? err_set(e, ERR_NOMEM, "out of memory for a link")
                                                : parse_uris(l, e);
    if (r < 0) {
        release(l);
        return r;
    }
    uri_print(&l->uris[0], l->peer, sizeof l->peer);
    *out = l;
    return 0;
}

void link_start(struct link *l)
{
    if (l->sm.state != STOPPED)
        return;
    l->stop_told = true; /* a start before on_stopped came takes the stop back */
    wait_for(l, 0);
}

void link_hurry(struct link *l)
{
    l->hurried = l->sm.state == CONNECTING;
    if (l->sm.state == WAITING)
        wait_for(l, 0);
}

void link_renew_login(struct link *l, struct text password)
{
    struct conn *c = link_conn(l);
    bool is_new = hash_of(l, password) != l->password_hash;
    if (c == NULL) {
        if (is_new && link_is_refused(l))
            link_hurry(l);
        return;
    }
    bool is_doubted = conn_refused_at(c) > l->password_given_at + l->o.refused_backoff_for;
    if (!(is_new || is_doubted) || conn_update_secret(c, password) < 0)
        return;
    note_password(l, password);
    log_event(l->log, is_new ? LOG_INFO : LOG_DEBUG, "link.secret_updated", "link=%s", l->name);
}

void link_stop(struct link *l)
{
    l->stop_told = false;
    if (l->sm.state == UP) {
        sm_move(&l->sm, CLOSING);
        conn_close(l->conn);
        return;
    }
    if (l->sm.state == CLOSING)
        return;
    evtimer_del(l->timer);
    conn_free(l->conn);
    l->conn = NULL;
    if (l->sm.state != STOPPED)
        sm_move(&l->sm, STOPPED);
    timer_soon(l->kick);
}

void link_abort(struct link *l, const struct loss *why)
{
    if (l->conn != NULL)
        conn_abort(l->conn, why);
}

bool link_is_up(const struct link *l)
{
    return l->sm.state == UP;
}

bool link_is_stopped(const struct link *l)
{
    return l->sm.state == STOPPED && l->stop_told;
}

mono_t link_heard_at(const struct link *l)
{
    const struct conn *c = link_conn(l);
    return c != NULL ? conn_heard_at(c) : 0;
}

bool link_is_blocked(const struct link *l)
{
    return l->blocked;
}

const char *link_state_name(const struct link *l)
{
    return sm_name(&l->sm);
}

const char *link_peer(const struct link *l)
{
    return l->peer;
}

uint64_t link_consumer_quota(const struct link *l)
{
    return l->consumer_quota;
}

struct server_version link_server_version(const struct link *l)
{
    return l->version;
}

const char *link_cluster_name(const struct link *l)
{
    return l->cluster_name;
}

const char *link_name(const struct link *l)
{
    return l->name;
}

void link_stats(const struct link *l, struct link_stats *out)
{
    *out = l->stats;
    if (l->conn != NULL) {
        out->bytes_in += conn_bytes_in(l->conn);
        out->bytes_out += conn_bytes_out(l->conn);
    }
}

size_t link_pending_bytes(const struct link *l)
{
    return l->conn != NULL ? conn_pending_bytes(l->conn) : 0;
}

struct conn *link_conn(const struct link *l)
{
    return l->sm.state == UP && l->conn != NULL && conn_is_up(l->conn) ? l->conn : NULL;
}

struct event_base *link_base(const struct link *l)
{
    return l->base;
}

const struct log_sink *link_log(const struct link *l)
{
    return l->log;
}

void link_count_answer(struct link *l)
{
    l->n_answers++;
}

uint64_t link_answers(const struct link *l)
{
    return l->n_answers;
}

double link_jitter(struct link *l)
{
    return rng_unit(&l->rng);
}
