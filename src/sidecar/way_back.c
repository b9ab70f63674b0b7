/*
 * Keeps the way back for dead jobs bound.
 *
 * The binding disappears with the intake. An application can delete and declare its queue so quickly that no check notices, so
 * the sidecar binds the intake again whenever it begins to consume it.
 *
 * A policy can give the intake a length limit while jobs wait in the work queue. The sidecar then steps aside, the intake fills
 * up, and it would refuse those of them that die. So the way back takes a detour for as long as work_needs_detour() holds:
 *
 *   work queue ─► harbinger.back.QUEUE ─► a queue of that name, whose TTL is 0 ─► the intake's dead-letter exchange, or nowhere
 *
 * The detour needs no daemon. It is declared again now and then, because a policy may let unused queues expire.
 */
#include "config/work_queue.h"
#include "io/os/clock.h"
#include "queue/intake/intake.h"
#include "sidecar/sidecar_internal.h"

#define RENEW_DETOUR_AFTER (30 * MONO_S)

/* A refusal is an error in RabbitMQ's log, so it is not repeated until something changes. */
static void on_rerouted(void *ctx, const struct loss *why)
{
    struct sidecar *s = ctx;
    struct sidecar_way_back *way = &s->way_back;
    if (why == NULL && way->takes_detour)
        way->due_at = mono_min(way->due_at, clock_now() + RENEW_DETOUR_AFTER);
    else if (why != NULL && why->kind != LOSS_CHANNEL)
        way->due_at = 0;
    else if (why != NULL)
        log_event(s->log, LOG_INFO, "topology.note", "text=" LOG_Q, why->text);
    sidecar_way_back_close(s);
}

static bool begins_to_consume(struct sidecar *s)
{
    struct sidecar_way_back *way = &s->way_back;
    struct intake_view intake = intake_view(s->queue.intake);
    uint64_t n_downs = intake_stats(s->queue.intake)->downs;
    bool consumed = way->consumes && way->n_downs == n_downs;
    way->consumes = intake.is_up && intake.subscriptions.most > 0;
    way->n_downs = n_downs;
    return way->consumes && !consumed;
}

void sidecar_keep_way_back(struct sidecar *s)
{
    struct sidecar_way_back *way = &s->way_back;
    const struct work_view *v = &s->rules.view;
    bool takes_detour = work_needs_detour(v);
    if ((begins_to_consume(s) && work_queue_sends_back(v)) || takes_detour != way->takes_detour ||
        (takes_detour && v->intake->policy_digest != way->policy_digest))
        way->due_at = 0;
    if (way->run != NULL || clock_now() < way->due_at || v->way_back == NULL ||
        s->conf->amqp.topology != CONF_TOPOLOGY_DECLARE || v->intake->missing || v->intake->away)
        return;
    struct reroute_job job = {.exchange = v->way_back,
                              .queue = s->conf->intake.queue,
                              .takes_detour = takes_detour,
                              .done = on_rerouted,
                              .ctx = s};
    shape_init(&job.detour);
    work_detour_shape(v, &job.detour);
    if (reroute_run(s->queue.options.consume, &job, &way->run) < 0)
        return; /* the next review tries again */
    way->takes_detour = takes_detour;
    way->policy_digest = v->intake->policy_digest;
    way->due_at = MONO_NEVER;
}

void sidecar_way_back_close(struct sidecar *s)
{
    reroute_free(s->way_back.run);
    s->way_back.run = NULL;
}
