#include "daemon/sidecar/watch.h"

#include "base/log.h"
#include "config/conf.h"
#include "core/pipeline/pipeline.h"
#include "daemon/sidecar/handover.h"
#include "daemon/intake/intake.h"
#include "io/amqp/queue_facts.h"
#include "io/os/clock.h"
#include "io/os/random.h"

#include <stdlib.h>
#include <string.h>

#define REASON                                                                                  \
    "the intake has other consumers (workers that have not moved, or another replica), and no " \
    "worker of the work queue has been seen"

#define RATION_REASON "the work queue has jobs, and no worker of it has been seen"

struct worker_watch {
    const struct backend_context *context;
    void (*on_change)(void *ctx);
    void *ctx;
    struct handover handover;
    struct queue_depth *consumers; /* of the intake */
    struct intake *intake;
    int own_at_request;
    uint32_t work_depth;
    bool intake_was_gone, work_was_gone, warned;
    bool ration_is_used; /* the work queue has as many jobs as it may without a worker */
};

/* How many of the intake's consumers are ours, or -1 if that is uncertain. A quorum queue goes on counting
 * a cancelled consumer until its deliveries are settled. */
static int own_consumers(const struct worker_watch *w)
{
    if (w->intake == NULL)
        return 0;
    struct subscriptions_count own = intake_view(w->intake).subscriptions;
    return own.least != own.most ? -1 : (int)intake_counted_consumers(w->intake);
}

/* Logs what has changed since the reason was `before`. */
static void tell(struct worker_watch *w, const char *before)
{
    const char *queue = w->context->conf->work.queue, *reason = worker_watch_reason(w);
    if (strcmp(reason, before) == 0)
        return;
    if (reason[0] != '\0')
        log_event(w->context->log, w->warned ? LOG_INFO : LOG_WARN, "work.no_workers",
                  "queue=" LOG_Q " reason=" LOG_Q " effect=" LOG_Q " fix=" LOG_Q, queue, reason,
                  "Harbinger leaves the jobs in the intake",
                  w->work_depth == 0
                      ? "let the workers consume the work queue as well"
                      : "let the workers consume the work queue as well, or stop harbingerd and "
                        "run `harbinger work restore`");
    else
        log_event(w->context->log, LOG_INFO, "work.taking", "queue=" LOG_Q, queue);
    w->warned = w->warned || reason[0] != '\0';
}

static void change(struct worker_watch *w, struct handover next)
{
    const char *before = worker_watch_reason(w);
    bool is_new = next.state != w->handover.state;
    w->handover = next;
    tell(w, before);
    if (is_new)
        w->on_change(w->ctx);
}

static void counted(struct worker_watch *w, bool has_others)
{
    struct handover next = w->handover;
    handover_counted(&next, has_others);
    change(w, next);
}

static void worker_seen(struct worker_watch *w)
{
    struct handover next = w->handover;
    handover_worker_seen(&next);
    change(w, next);
}

/* If RabbitMQ refuses to count, nothing speaks against taking jobs. */
static void on_answer(void *ctx)
{
    struct worker_watch *w = ctx;
    struct queue_depth_value depth;
    int own = handover_takes(&w->handover) ? own_consumers(w) : 0;
    if (!queue_depth_value(w->consumers, &depth))
        counted(w, false);
    else if (own >= 0 && own == w->own_at_request)
        counted(w, depth.consumers > (uint32_t)own);
}

/* After the work queue was gone, a report may be about a job from before. */
static bool has_reports(const struct worker_watch *w)
{
    const struct pipeline_stats *stats = pipeline_stats(w->context->pipeline);
    uint64_t n = 0;
    for (size_t i = 0; i < PIPELINE_N_RESULTS; i++)
        n += stats->reports[i];
    return !w->work_was_gone && n > stats->unaddressed_reports;
}

void worker_watch_ask(struct worker_watch *w, struct intake *intake, bool hurry)
{
    if (w == NULL || w->handover.state == HANDOVER_DONE)
        return;
    const struct queue_facts *facts = w->context->facts;
    w->intake = intake;
    if (has_reports(w)) {
        worker_seen(w);
        return;
    }
    /* The intake goes on trying to consume, because its failures make the daemon check again. */
    if (facts->missing || facts->away) {
        w->intake_was_gone = true;
        counted(w, false);
        return;
    }
    if (w->intake_was_gone) {
        w->intake_was_gone = false;
        handover_recount(&w->handover);
        w->on_change(w->ctx);
    }
    if (hurry)
        queue_depth_hurry(w->consumers);
    if (queue_depth_ask(w->consumers, clock_now()))
        w->own_at_request = handover_takes(&w->handover) ? own_consumers(w) : 0;
}

/* A worker that polls with basic.get is no consumer, and shows only in the depth. So do expired jobs. */
void worker_watch_depth(struct worker_watch *w, struct queue_depth_value depth)
{
    if (w == NULL)
        return;
    bool fell = depth.waiting < w->work_depth && !w->context->facts->message_ttl_ms.is_set;
    w->work_depth = depth.waiting;
    if (depth.consumers > 0 || fell)
        worker_seen(w);
    const char *before = worker_watch_reason(w);
    w->ration_is_used = worker_watch_ration(w) > 0 && depth.waiting >= worker_watch_ration(w);
    tell(w, before);
}

void worker_watch_forget(struct worker_watch *w)
{
    if (w == NULL || w->handover.state != HANDOVER_DONE)
        return;
    w->work_was_gone = true;
    w->work_depth = 0;
    change(w, (struct handover){.rng = w->handover.rng});
}

uint32_t worker_watch_ration(const struct worker_watch *w)
{
    return w != NULL && w->handover.state != HANDOVER_DONE
               ? w->context->conf->work.limit_without_workers
               : 0;
}

bool worker_watch_takes(const struct worker_watch *w)
{
    return w == NULL || handover_takes(&w->handover);
}

const char *worker_watch_reason(const struct worker_watch *w)
{
    if (w == NULL || w->handover.state == HANDOVER_DONE)
        return "";
    if (w->handover.state == HANDOVER_WAITING)
        return REASON;
    return w->ration_is_used ? RATION_REASON : "";
}

int worker_watch_new(const struct backend_context *context, void (*on_change)(void *ctx), void *ctx,
                     struct worker_watch **out)
{
    struct worker_watch *w = calloc(1, sizeof *w);
    if (w == NULL)
        return ERR_NOMEM;
    *w = (struct worker_watch){.context = context, .on_change = on_change, .ctx = ctx};
    w->handover.rng.state = random_seed();
    if (queue_depth_new(context->consume, context->conf->intake.queue, &w->consumers) < 0) {
        free(w);
        return ERR_NOMEM;
    }
    queue_depth_notify(w->consumers, on_answer, w);
    *out = w;
    return 0;
}

void worker_watch_free(struct worker_watch *w)
{
    if (w == NULL)
        return;
    queue_depth_free(w->consumers);
    free(w);
}
