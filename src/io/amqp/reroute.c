/* A channel sends its calls one at a time and ends at the first refusal, so each sequence below is queued as a whole. */
#include "io/amqp/reroute.h"

#include "base/err.h"
#include "io/amqp/channel.h"
#include "io/amqp/declare.h"
#include "io/amqp/lib.h"

#include <stdlib.h>

struct reroute {
    struct link *link;
    struct reroute_job job;
    struct channel *ch;
    enum { TRYING_DETOUR, REPLACING_DETOUR, GOING_DIRECT, ONLY_BINDING } phase;
    struct loss refusal; /* of the detour */
};

static void on_closed(void *ctx, const struct loss *why);

static void on_last_answer(void *ctx, const amqp_method_t *reply)
{
    struct reroute *r = ctx;
    r->job.done(r->job.ctx, r->job.takes_detour && r->phase >= GOING_DIRECT ? &r->refusal : NULL);
}

static int declare(struct reroute *r, struct topology_object object, const struct shape *shape)
{
    return declare_object(r->ch, &(struct declaration){.object = &object, .shape = shape}, NULL);
}

static int bind_queue(struct reroute *r, const char *queue, const char *exchange, bool is_last)
{
    struct topology_object binding = {.kind = TOPOLOGY_BINDING, .name = queue, .type = exchange};
    return declare_object(r->ch, &(struct declaration){.object = &binding},
                          is_last ? on_last_answer : NULL);
}

static int declare_fanout(struct reroute *r, const char *name, const char *alternate)
{
    struct shape shape;
    shape_init(&shape);
    if (alternate != NULL)
        shape_add(&shape, "alternate-exchange", alternate, 0);
    return declare(
        r, (struct topology_object){.kind = TOPOLOGY_EXCHANGE, .name = name, .type = "fanout"},
        &shape);
}

static int delete_queue(struct reroute *r, const char *name)
{
    amqp_queue_delete_t delete = {.queue = lib_string(name), .if_empty = true};
    return channel_call(r->ch, AMQP_QUEUE_DELETE_METHOD, &delete, NULL);
}

/* Neither the queue nor the exchange need exist. */
static int unbind_queue(struct reroute *r, const char *name, const char *exchange, bool is_last)
{
    amqp_queue_unbind_t unbind = {
        .queue = lib_string(name), .exchange = lib_string(exchange), .routing_key = lib_string("")};
    return channel_call(r->ch, AMQP_QUEUE_UNBIND_METHOD, &unbind, is_last ? on_last_answer : NULL);
}

static int ask_for_queue(struct reroute *r)
{
    const struct reroute_job *job = &r->job;
    amqp_exchange_delete_t delete = {.exchange = lib_string(job->fork)};
    int rc = unbind_queue(r, job->exchange, job->fork, false);
    if (rc == 0 && job->keeper[0] != '\0')
        rc = unbind_queue(r, job->keeper, job->fork, false);
    if (rc == 0)
        rc = bind_queue(r, job->queue, job->exchange, false);
    if (rc == 0)
        rc = delete_queue(r, job->exchange);
    if (rc == 0 && job->relay[0] != '\0')
        rc = delete_queue(r, job->relay);
    return rc < 0 ? rc
                  : channel_call(r->ch, AMQP_EXCHANGE_DELETE_METHOD, &delete,
                                 r->phase == GOING_DIRECT ? on_last_answer : NULL);
}

/* Until a detour is bound to the fork, each of these steps leaves a message with the queue alone. */
static int ask_for_fork(struct reroute *r)
{
    const struct reroute_job *job = &r->job;
    amqp_exchange_bind_t bind = {.destination = lib_string(job->fork),
                                 .source = lib_string(job->exchange),
                                 .routing_key = lib_string("")};
    int rc = declare_fanout(r, job->alternate, NULL);
    if (rc == 0)
        rc = bind_queue(r, job->queue, job->alternate, false);
    if (rc == 0)
        rc = declare_fanout(r, job->fork, job->alternate);
    if (rc == 0)
        rc = channel_call(r->ch, AMQP_EXCHANGE_BIND_METHOD, &bind, NULL);
    return rc < 0 ? rc : unbind_queue(r, job->queue, job->exchange, false);
}

/* Its exchange ends with it. `first` becomes the shape of the queue before it. */
static int ask_for_relay(struct reroute *r, struct shape *first)
{
    const char *name = r->job.relay;
    struct topology_object exchange = {
        .kind = TOPOLOGY_EXCHANGE, .name = name, .type = "fanout", .auto_delete = true};
    struct shape plain;
    shape_init(&plain);
    (void)shape_remove(first, SHAPE_DEAD_LETTER_EXCHANGE);
    (void)shape_remove(first, SHAPE_DEAD_LETTER_KEY);
    shape_add(first, SHAPE_DEAD_LETTER_EXCHANGE, name, 0);
    int rc =
        declare(r, (struct topology_object){.kind = TOPOLOGY_QUEUE, .name = name}, &r->job.detour);
    if (rc == 0)
        rc = declare(r, exchange, &plain);
    return rc < 0 ? rc : bind_queue(r, name, name, false);
}

static int ask_for_detour(struct reroute *r)
{
    const char *name = r->job.takes_keeper ? r->job.keeper : r->job.exchange;
    const char *other = r->job.takes_keeper ? r->job.exchange : r->job.keeper;
    struct shape first = r->job.detour;
    int rc = r->job.relay[0] != '\0' ? ask_for_relay(r, &first) : 0;
    if (rc == 0)
        rc = declare(r, (struct topology_object){.kind = TOPOLOGY_QUEUE, .name = name}, &first);
    if (rc == 0)
        rc = ask_for_fork(r);
    if (rc == 0)
        rc = bind_queue(r, name, r->job.fork, other[0] == '\0');
    return rc == 0 && other[0] != '\0' ? unbind_queue(r, other, r->job.fork, true) : rc;
}

static int ask(struct reroute *r)
{
    struct channel_options options = {.on_closed = on_closed, .ctx = r};
    struct conn *conn = link_conn(r->link);
    int rc = conn != NULL ? channel_new(conn, &options, &r->ch) : ERR_LOST;
    if (rc == 0 && r->phase != ONLY_BINDING)
        rc = declare_fanout(r, r->job.exchange, NULL);
    if (rc == 0 && (r->phase == ONLY_BINDING || r->job.fork[0] == '\0'))
        return bind_queue(r, r->job.queue, r->job.exchange, true);
    if (rc == 0 && r->phase != TRYING_DETOUR)
        rc = ask_for_queue(r);
    return rc == 0 && r->phase != GOING_DIRECT ? ask_for_detour(r) : rc;
}

static void on_closed(void *ctx, const struct loss *why)
{
    struct reroute *r = ctx;
    bool is_denied = why->code == AMQP_ACCESS_REFUSED;
    bool goes_on = why->kind == LOSS_CHANNEL &&
                   (r->phase < GOING_DIRECT || (r->phase == GOING_DIRECT && is_denied));
    r->refusal = *why;
    if (r->phase == TRYING_DETOUR && why->code == AMQP_PRECONDITION_FAILED)
        r->phase = REPLACING_DETOUR;
    else
        r->phase = r->phase < GOING_DIRECT ? GOING_DIRECT : ONLY_BINDING;
    channel_free(r->ch);
    r->ch = NULL;
    if (!goes_on || ask(r) < 0)
        r->job.done(r->job.ctx, &r->refusal);
}

int reroute_run(struct link *l, const struct reroute_job *job, struct reroute **out)
{
    struct reroute *r = malloc(sizeof *r);
    if (r == NULL)
        return ERR_NOMEM;
    *r = (struct reroute){
        .link = l, .job = *job, .phase = job->takes_detour ? TRYING_DETOUR : GOING_DIRECT};
    int rc = ask(r);
    if (rc < 0)
        reroute_free(r);
    else
        *out = r;
    return rc;
}

void reroute_free(struct reroute *r)
{
    if (r == NULL)
        return;
    channel_free(r->ch);
    free(r);
}
