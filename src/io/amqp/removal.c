#include "io/amqp/removal.h"

#include "base/err.h"
#include "io/amqp/channel.h"
#include "io/amqp/lib.h"
#include "io/amqp/topology.h"
#include "io/os/timer.h"

#include <event2/event.h>
#include <stdlib.h>

#define GIVE_UP_AFTER (10 * MONO_S)

/* The caller's own consumer, or another replica's, may be on its way out. */
#define RECOUNT_AFTER (200 * MONO_MS)
enum { MAX_COUNTS = 4 };

struct removal {
    struct link *link;
    struct removal_job job;
    size_t at;
    unsigned n_counts; /* of the current queue; 0 while its type is being asked for */
    struct topology_object object;
    struct queue_facts facts;
    struct topology *topology;
    struct channel *ch;
    struct event *step, *deadline;
};

static const struct removal_item *current(const struct removal *r)
{
    return &r->job.items[r->at];
}

static amqp_bytes_t queue_of(const struct removal *r)
{
    return lib_string(current(r)->queue);
}

static void stop_asking(struct removal *r)
{
    topology_free(r->topology);
    r->topology = NULL;
    channel_free(r->ch); /* a message that basic.get has found goes back */
    r->ch = NULL;
}

static void next_queue(struct removal *r)
{
    stop_asking(r);
    r->at++;
    r->n_counts = 0;
    timer_soon(r->step);
}

static void call(struct removal *r, amqp_method_number_t id, void *method,
                 void (*done)(void *ctx, const amqp_method_t *reply))
{
    if (channel_call(r->ch, id, method, done) < 0)
        next_queue(r);
}

static void on_deleted(void *ctx, const amqp_method_t *reply)
{
    struct removal *r = ctx;
    r->job.on_removed(r->job.ctx, current(r)->queue);
    next_queue(r);
}

static void delete_queue(struct removal *r)
{
    bool is_classic = r->facts.type == TOPOLOGY_CLASSIC;
    amqp_queue_delete_t m = {.queue = queue_of(r),
                             .if_unused = is_classic,
                             .if_empty = is_classic && !current(r)->is_disposable};
    call(r, AMQP_QUEUE_DELETE_METHOD, &m, on_deleted);
}

static void on_got(void *ctx, const amqp_method_t *reply)
{
    if (reply->id == AMQP_BASIC_GET_EMPTY_METHOD)
        delete_queue(ctx);
    else
        next_queue(ctx);
}

static void on_counted(void *ctx, const amqp_method_t *reply)
{
    struct removal *r = ctx;
    const amqp_queue_declare_ok_t *ok = reply->decoded;
    amqp_basic_get_t get = {.queue = queue_of(r)};
    if (ok->consumer_count > 0 && r->n_counts < MAX_COUNTS)
        timer_in(r->step, RECOUNT_AFTER);
    else if (ok->consumer_count > 0 || (ok->message_count > 0 && !current(r)->is_disposable))
        next_queue(r);
    else if (r->facts.type == TOPOLOGY_CLASSIC)
        delete_queue(r);
    else
        call(r, AMQP_BASIC_GET_METHOD, &get, on_got);
}

static void on_closed(void *ctx, const struct loss *why)
{
    next_queue(ctx);
}

static void count(struct removal *r)
{
    struct channel_options o = {.on_closed = on_closed, .ctx = r};
    amqp_queue_declare_t m = {.queue = queue_of(r), .passive = true};
    struct conn *conn = link_conn(r->link);
    r->n_counts++;
    if (r->ch == NULL && (conn == NULL || channel_new(conn, &o, &r->ch) < 0))
        next_queue(r);
    else
        call(r, AMQP_QUEUE_DECLARE_METHOD, &m, on_counted);
}

static void on_typed(void *ctx, const struct topology_report *report)
{
    struct removal *r = ctx;
    if (r->facts.type == TOPOLOGY_CLASSIC || r->facts.type == TOPOLOGY_QUORUM)
        count(r);
    else
        next_queue(r);
}

static void ask_type(struct removal *r)
{
    struct topology_job job = {.mode = TOPOLOGY_CHECK,
                               .objects = &r->object,
                               .n_objects = 1,
                               .facts = &r->facts,
                               .done = on_typed,
                               .ctx = r};
    r->object = (struct topology_object){
        .kind = TOPOLOGY_QUEUE, .name = current(r)->queue, .any_arguments = true};
    r->facts = (struct queue_facts){0};
    if (topology_run(r->link, &job, &r->topology) < 0)
        next_queue(r);
}

static void finish(struct removal *r)
{
    stop_asking(r);
    evtimer_del(r->step);
    evtimer_del(r->deadline);
    r->job.done(r->job.ctx);
}

static void on_step(evutil_socket_t fd, short what, void *ctx)
{
    struct removal *r = ctx;
    if (r->at >= r->job.n_items || !link_is_up(r->link))
        finish(r);
    else if (r->n_counts > 0)
        count(r);
    else
        ask_type(r);
}

static void on_deadline(evutil_socket_t fd, short what, void *ctx)
{
    finish(ctx);
}

int removal_run(struct link *l, const struct removal_job *job, struct removal **out)
{
    struct removal *r = calloc(1, sizeof *r);
    if (r == NULL)
        return ERR_NOMEM;
    r->link = l;
    r->job = *job;
    r->step = timer_new(link_base(l), on_step, r);
    r->deadline = timer_new(link_base(l), on_deadline, r);
    if (r->step == NULL || r->deadline == NULL || !timer_in(r->deadline, GIVE_UP_AFTER)) {
        removal_free(r);
        return ERR_NOMEM;
    }
    timer_soon(r->step);
    *out = r;
    return 0;
}

void removal_free(struct removal *r)
{
    if (r == NULL)
        return;
    stop_asking(r);
    timer_free(r->step);
    timer_free(r->deadline);
    free(r);
}
