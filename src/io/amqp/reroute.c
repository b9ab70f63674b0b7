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

static int bind_queue(struct reroute *r, const char *queue)
{
    struct topology_object binding = {
        .kind = TOPOLOGY_BINDING, .name = queue, .type = r->job.exchange};
    return declare_object(r->ch, &(struct declaration){.object = &binding},
                          r->phase == ONLY_BINDING ? on_last_answer : NULL);
}

static int ask_for_queue(struct reroute *r)
{
    amqp_queue_delete_t delete = {.queue = lib_string(r->job.exchange), .if_empty = true};
    int rc = bind_queue(r, r->job.queue);
    return rc < 0 ? rc
                  : channel_call(r->ch, AMQP_QUEUE_DELETE_METHOD, &delete,
                                 r->phase == GOING_DIRECT ? on_last_answer : NULL);
}

static int ask_for_detour(struct reroute *r)
{
    const char *name = r->job.exchange;
    amqp_queue_unbind_t unbind = {.queue = lib_string(r->job.queue),
                                  .exchange = lib_string(name),
                                  .routing_key = lib_string("")};
    int rc =
        declare(r, (struct topology_object){.kind = TOPOLOGY_QUEUE, .name = name}, &r->job.detour);
    if (rc == 0)
        rc = bind_queue(r, name);
    return rc < 0 ? rc : channel_call(r->ch, AMQP_QUEUE_UNBIND_METHOD, &unbind, on_last_answer);
}

static int ask(struct reroute *r)
{
    struct channel_options options = {.on_closed = on_closed, .ctx = r};
    struct topology_object exchange = {
        .kind = TOPOLOGY_EXCHANGE, .name = r->job.exchange, .type = "fanout"};
    struct conn *conn = link_conn(r->link);
    struct shape plain;
    shape_init(&plain);
    int rc = conn != NULL ? channel_new(conn, &options, &r->ch) : ERR_LOST;
    if (rc == 0 && r->phase == ONLY_BINDING)
        return bind_queue(r, r->job.queue);
    if (rc == 0)
        rc = declare(r, exchange, &plain);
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
