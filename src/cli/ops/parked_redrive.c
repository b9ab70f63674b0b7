/*
 * harbinger parked redrive: parked messages go back to the intake. Each is acknowledged only when RabbitMQ has confirmed
 * the new one and did not return it: whatever happens in between, it may be there twice, and is never gone.
 */
#include "cli/common/cli.h"
#include "cli/ops/commands.h"
#include "cli/ops/parked.h"
#include "cli/ops/parked_copy.h"
#include "config/route.h"
#include "io/amqp/header_names.h"
#include "io/amqp/publisher.h"
#include "io/amqp/uri.h"
#include "io/os/random.h"
#include "config/work_priority.h"

#include <inttypes.h>
#include <string.h>

#define AT_ONCE PARKED_GROUP /* between RabbitMQ and us, and back */

/* Leads to the intake alone, and leaves the routing key as it was, which work.exchange and a dead-letter
 * exchange route by. */
#define DETOUR "harbinger.redrive"

const struct command_option cli_parked_redrive_options[] = {RABBIT_OPTIONS, PARKED_YES, {0}};

/* A message that is on its way; RabbitMQ still has the old one. */
struct job {
    struct redrive *redrive; /* NULL: the place is free */
    struct delivery_id id;
};

struct redrive {
    struct parked p;
    const char *operand; /* NULL: all */
    struct publisher *publisher;
    bool up, found;
    bool detour;        /* the exchange has been declared */
    bool detour_usable; /* and it is bound, and this user may publish to it */
    char user[256];     /* of this connection */
    uint64_t n_done, n_incomplete;
    struct err why; /* some could not be */
    struct buf props;
    struct job jobs[AT_ONCE]; /* as many as are delivered at a time, or one */
};

/* No more than are under way now: the others would fare the same. */
static void stop(struct redrive *r)
{
    if (r->p.last > r->p.n_seen)
        r->p.last = r->p.n_seen;
}

static void settled(struct job *job, const char *failure)
{
    struct redrive *r = job->redrive;
    if (failure != NULL) {
        err_set(&r->why, ERR_REFUSED, "%s", failure);
        stop(r);
    } else if (parked_remove(&r->p, job->id)) {
        r->n_done++;
    }
    job->redrive = NULL;
    parked_settled(&r->p);
}

static void on_confirmed(void *ctx, void *cookie)
{
    settled(cookie, NULL);
}

static void on_returned(void *ctx, void *cookie, uint16_t code, struct text why)
{
    const struct job *job = cookie;
    char text[320];
    snprintf(text, sizeof text, "the intake is not there: no queue '%s' (intake.queue)",
             job->redrive->p.conf.intake.queue);
    settled(cookie, text);
}

static void on_nacked(void *ctx, void *cookie)
{
    settled(cookie, "the intake is full, or has failed");
}

static void on_lost(void *ctx, void *cookie, const struct loss *why)
{
    settled(cookie, why->text[0] != '\0' ? why->text : loss_name(why->kind));
}

static void on_up(void *ctx)
{
    struct redrive *r = ctx;
    r->up = true;
}

/* Some of it was left out when it was parked: nobody could tell from what would come back. */
static bool is_incomplete(const struct props *props)
{
    struct header left_out;
    return props_header(props, text_of(X_HARBINGER_LEFT_OUT), &left_out);
}

/* As it came to the intake: without what Harbinger has added, and with what it had moved into headers, the priority, the
 * expiration and the user, where RabbitMQ lets this one say so. */
static int original(struct redrive *r, const struct props *props)
{
    struct text user = props_header_text(props, text_of(X_HARBINGER_USER_ID));
    bool may = r->p.conf.work.impersonate || text_equal(user, text_of(r->user));
    struct props_edit edit = {
        .priority = (int)work_producer_priority(props),
        .strip_prefix = text_of(X_HARBINGER_PREFIX),
        .strip = parked_copy_stripped,
        .n_strip = PARKED_COPY_N_STRIPPED,
        .user_id = may && user.n > 0 ? user : (struct text){NULL, 0},
        .expiration = props_header_text(props, text_of(X_HARBINGER_EXPIRATION)),
    };
    struct header whole;
    buf_reset(&r->props);
    if (props_header(props, text_of(X_HARBINGER_PROPERTIES), &whole))
        return buf_append(&r->props, whole.value.p, whole.value.n);
    return props->opaque ? buf_append(&r->props, props->raw, props->n_raw)
                         : props_edit(props, &edit, &r->props);
}

static int publish(struct redrive *r, const struct message *m, struct job *job)
{
    struct props props = message_props(m);
    struct text key = props_header_text(&props, text_of(X_HARBINGER_ROUTING_KEY));
    int code = original(r, &props);
    if (code < 0)
        return code;
    bool has_own_key = key.p != NULL && !text_equal(key, text_of(r->p.conf.intake.queue));
    bool detour = r->detour_usable && (has_own_key || r->p.conf.work.exchange[0] != '\0');
    struct publish what = {
        .exchange = text_of(detour ? DETOUR : ""),
        .routing_key = detour ? key : text_of(r->p.conf.intake.queue),
        .props = {r->props.p, r->props.n},
        .body = message_body(m),
        .cookie = job,
    };
    return publisher_publish(r->publisher, &what);
}

static struct job *free_job(struct redrive *r)
{
    struct job *job = r->jobs;
    while (job->redrive != NULL)
        job++;
    return job;
}

static void redrive_one(void *ctx, uint64_t number, struct delivery_id id, const struct message *m)
{
    struct redrive *r = ctx;
    struct props props = message_props(m);
    if (r->operand == NULL || parked_is(r->operand, number, m)) {
        struct job *job = free_job(r);
        r->found = true;
        if (is_incomplete(&props)) {
            if (++r->n_incomplete == AT_ONCE) /* they fill the prefetch */
                stop(r);
        } else if (publish(r, m, job) == 0) {
            *job = (struct job){r, id};
            r->p.n_pending++;
        } else {
            err_set(&r->why, ERR_REFUSED, "message %" PRIu64 " cannot be published", number);
            stop(r);
        }
        if (r->operand != NULL)
            stop(r);
    }
}

/* ---- the way back ---- */

static bool delete_detour(struct redrive *r)
{
    amqp_exchange_delete_t gone = {.exchange = lib_bytes(text_of(DETOUR))};
    return rabbit_call(&r->p.rabbit, AMQP_EXCHANGE_DELETE_METHOD, &gone, NULL, NULL);
}

static bool make_detour(struct redrive *r)
{
    amqp_exchange_declare_t declare = {.exchange = lib_bytes(text_of(DETOUR)),
                                       .type = lib_bytes(text_of("fanout"))};
    amqp_queue_bind_t bind = {.queue = lib_bytes(text_of(r->p.conf.intake.queue)),
                              .exchange = lib_bytes(text_of(DETOUR))};
    /* A redrive that was interrupted has left its own, which may lead to another intake as well. */
    if (!delete_detour(r))
        return false;
    r->detour = rabbit_call(&r->p.rabbit, AMQP_EXCHANGE_DECLARE_METHOD, &declare, NULL, NULL);
    return r->detour && rabbit_call(&r->p.rabbit, AMQP_QUEUE_BIND_METHOD, &bind, NULL, NULL);
}

/* Removing a binding that does not exist needs the read and write permissions, and changes nothing. */
static bool may_use_detour(struct redrive *r)
{
    amqp_exchange_unbind_t probe = {.destination = lib_bytes(text_of(DETOUR)),
                                    .source = lib_bytes(text_of(DETOUR))};
    return rabbit_call(&r->p.rabbit, AMQP_EXCHANGE_UNBIND_METHOD, &probe, NULL, NULL) ||
           r->p.rabbit.refused_with == AMQP_NOT_FOUND;
}

static void remove_detour(struct redrive *r)
{
    if (r->detour && link_is_up(r->p.rabbit.link) && !delete_detour(r))
        fprintf(stderr, "harbinger: exchange '%s' stays: %s\n", DETOUR, r->p.rabbit.why.msg);
}

static bool open_publisher(struct redrive *r)
{
    struct uri uri;
    struct err *why = &r->p.rabbit.why;
    struct publisher_options o = {
        .name = "redrive",
        .window_messages = AT_ONCE,
        .window_bytes = UINT64_MAX,
        /* The walk gives up first: the publisher would end the connection, which returns all messages. */
        .confirm_timeout_for = 3 * r->p.conf.amqp.confirm_timeout,
        .seed = random_seed(),
        .on_confirmed = on_confirmed,
        .on_returned = on_returned,
        .on_nacked = on_nacked,
        .on_lost = on_lost,
        .on_up = on_up,
        .ctx = r,
    };
    if (uri_parse(r->p.conf.amqp.uri.v[0], &uri, why) < 0)
        return false;
    snprintf(r->user, sizeof r->user, "%s", uri.user);
    explicit_bzero(&uri, sizeof uri);
    if (r->p.conf.work.exchange[0] != '\0') {
        r->detour_usable = make_detour(r);
        if (!r->detour_usable)
            return false;
    } else if (route_is_wanted(&r->p.conf)) {
        r->detour_usable = may_use_detour(r) && make_detour(r);
    }
    int code = publisher_new(r->p.rabbit.link, &o, &r->publisher);
    if (code < 0)
        err_set(why, code, "%s", err_name(code));
    return code == 0 && rabbit_run(&r->p.rabbit, &r->up, r->p.conf.amqp.confirm_timeout);
}

static int run(struct redrive *r)
{
    struct parked_walk walk = {.last = UINT64_MAX, .prefetch = AT_ONCE};
    if (r->operand != NULL)
        walk = parked_walk_to(r->operand);
    walk.removes = true;
    if (!open_publisher(r))
        return cli_failed(&r->p.rabbit.why);
    int code = parked_walk(&r->p, &walk);
    if (code == CLI_OK && r->operand != NULL && !r->found)
        return parked_none(&r->p, r->operand);
    if (code == CLI_OK && r->why.code == 0 && r->p.n_pending > 0)
        err_set(&r->why, ERR_TIMEOUT, "RabbitMQ has not confirmed in time%s",
                link_is_blocked(r->p.rabbit.link) ? ", for it is short of memory or disk" : "");
    printf("redriven: %" PRIu64 "\n", r->n_done);
    if (r->n_incomplete > 0 && r->why.code == 0)
        err_set(&r->why, ERR_REFUSED,
                "%" PRIu64 " without their headers, which fit no frame (" X_HARBINGER_LEFT_OUT
                "): publish them anew%s",
                r->n_incomplete, r->n_incomplete == AT_ONCE ? ", and those behind them wait" : "");
    if (r->why.code == 0)
        return code;
    fprintf(stderr, "harbinger: the rest stays in '%s': %s\n", r->p.conf.parked.queue, r->why.msg);
    return CLI_FAILED;
}

int cli_parked_redrive(struct args *w)
{
    struct redrive r = {0};
    if (w->n_operands != 1)
        return args_usage(w, "which message? Its number, its id, or all");
    r.operand = strcmp(w->operands[0], "all") != 0 ? w->operands[0] : NULL;
    r.p.each = redrive_one;
    r.p.ctx = &r;
    int code = parked_open(&r.p, w);
    if (code == CLI_OK)
        code = parked_choose_way(&r.p, w);
    if (code == CLI_OK)
        code = run(&r);
    stop(&r); /* what else is delivered until the end goes back */
    publisher_free(r.publisher);
    if (r.p.rabbit.link != NULL)
        remove_detour(&r);
    parked_close(&r.p);
    buf_fini(&r.props);
    return code;
}
