#include "proxy/serve/backlog_estimate.h"

#include "core/broker/owner.h"
#include "queue/intake/delivery.h"
#include "proxy/serve/amqp.h"
#include "proxy/serve/sample.h"

struct taking {
    struct inventory *inv;
    const struct hb_broker *broker;
};

static struct inventory_job of_held(const struct broker_job *job, mono_t since)
{
    const struct delivery *d = job->owner;
    struct inventory_job out = {job->id, job->key, since};
    if (d != NULL) {
        struct props props = message_props(&d->message);
        out.name = serve_amqp_name(&props);
    }
    return out;
}

static bool identify(const struct taking *t, const struct proxy_job *job, struct inventory_job *out)
{
    struct broker_job held;
    struct hb_lesson lesson;
    if (job->id != 0 && broker_find_job(t->broker, job->id, &held))
        *out = of_held(&held, job->state == PROXY_JOB_RUNS ? job->since : held.arrived_at);
    else if (job->id == 0 && sample_unpack(job->lesson, &lesson))
        *out = (struct inventory_job){sample_job_id(job->lesson), lesson.key, job->since,
                                      .name = sample_name(job->lesson, &lesson)};
    else
        return false;
    return true;
}

static void add_from_proxy(void *ctx, const struct proxy_job *job)
{
    const struct taking *t = ctx;
    struct inventory_job one;
    if (!identify(t, job, &one))
        return;
    switch (job->state) {
    case PROXY_JOB_RUNS: inventory_add_running(t->inv, &one, job->worker, job->is_exact); break;
    case PROXY_JOB_MAY_RUN:
        one.delivered_at = job->since;
        inventory_add_waiting(t->inv, &one);
        break;
    case PROXY_JOB_WAITS: inventory_add_waiting(t->inv, &one); break;
    case PROXY_JOB_SCHEDULED: t->inv->n_scheduled++; break;
    }
}

/* gRPC has no names for its workers. */
static void add_from_grpc(void *ctx, const struct broker_job *job)
{
    if (proxy_is_consumer_number(job->consumer))
        return;
    struct inventory_job one = of_held(job, job->pulled_at);
    inventory_add_running(ctx, &one, "gRPC", true);
}

void job_source_estimate_backlog(const struct job_source *source, struct inventory *inv)
{
    struct taking t = {inv, scheduler_broker(source->scheduler)};
    if (source->amqp != NULL && source->listeners->proxy != NULL)
        proxy_server_jobs(source->listeners->proxy, serve_amqp_queue(source->amqp), add_from_proxy,
                          &t);
    broker_each_in_flight(t.broker, add_from_grpc, inv);
}
