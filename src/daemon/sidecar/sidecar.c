#include "daemon/sidecar/sidecar.h"

#include "base/num.h"
#include "core/intake/batch.h"
#include "core/inventory/inventory.h"
#include "daemon/sidecar/sidecar_internal.h"
#include "daemon/intake/intake.h"
#include "io/os/timer.h"

#include <stdio.h>
#include <stdlib.h>

/* A reconnect is quicker than this, and should not cost the waiting jobs a delivery. */
enum { DOWN_TICKS = 5 };

/* Returned jobs are forwarded so many at a time, and a crash costs each of them another delivery. */
enum { RETURNS_AT_ONCE = 16 };

static struct sidecar *sidecar_of(struct backend *backend)
{
    return CONTAINER_OF(backend, struct sidecar, backend);
}

/* A job waits for others only if they can come, and if it has lost no delivery yet. */
static bool waits_for_batch(struct sidecar *b, const struct delivery *d, mono_t now)
{
    struct queue_depth_value depth;
    if (b->intake == NULL || d->redelivered || !work_room_depth(b->room, &depth) ||
        depth.consumers == 0)
        return false;
    struct batch_facts f = {.published_at = b->published_at,
                            .backlog = depth.waiting,
                            .n_waiting = 1 + intake_stats(b->intake)->waiting};
    mono_t due_at = batch_due_at(&f, now);
    if (due_at == now || intake_view(b->intake).is_full)
        return false;
    timer_in(b->batch, due_at - now);
    return true;
}

static void on_batch_due(evutil_socket_t fd, short what, void *ctx)
{
    sidecar_pump(ctx);
}

/* In a backlog a quarter of the deliveries wait for room, so room is checked before the prediction. */
static int submit(struct backend *backend, struct delivery *d, const struct job *job, mono_t now)
{
    struct sidecar *b = sidecar_of(backend);
    struct decision decision;
    char id[ID_PRINT_BYTES];
    if (!sidecar_has_room(b, d) || waits_for_batch(b, d, now))
        return BACKEND_FULL;
    mono_t arrived_at = d->queued_at != 0 ? d->queued_at : now;
    b->published_at = now;
    pipeline_decide(b->context.pipeline, job, now, &decision);
    size_t n_id = pipeline_print_id(b->context.pipeline, &decision, id);
    struct pending *pending = pending_new(&b->all, d, &decision, (struct text){id, n_id});
    int r = pending != NULL ? sidecar_forward(b, pending, now) : ERR_NOMEM;
    if (r != 0 && r != SIDECAR_ENDED)
        return r;
    pipeline_commit(b->context.pipeline, &decision, now);
    if (r == 0)
        pipeline_witness_arrival(b->context.pipeline, 0, job, &decision, arrived_at);
    return 0;
}

static void drop_stale(struct backend *backend)
{
    sidecar_drop_useless(sidecar_of(backend));
}

/* ---- state ---- */

/* Returns why the destination fails, or "". After a pause, a failure that no probe can show counts only
 * while there is a job to retry, because without one the backend cannot tell whether the cause has been fixed. */
static const char *failure(const struct sidecar *b)
{
    bool untried =
        b->breaker.sm.state != BREAKER_PAUSED && !b->breaker.is_refused && list_empty(&b->all);
    if (!untried && b->breaker.why[0] != '\0')
        return b->breaker.why;
    return work_room_is_absent(b->room) ? "the work queue is missing, or its node is down" : "";
}

static const char *not_ready(const struct backend *backend)
{
    const struct sidecar *b = (const struct sidecar *)backend;
    const struct link *link = b->context.publish;
    if (link_down_reason(link)[0] != '\0')
        return link_down_reason(link);
    if (!link_is_up(link))
        return "the publishing connection is not up yet";
    if (link_is_blocked(link))
        return "RabbitMQ has blocked publishing (memory or disk alarm)";
    if (sidecar_gives_back(b))
        return failure(b);
    return b->full_depth > 0 && intake_view(b->intake).is_frozen ? "the work queue is full" : "";
}

static void stats(const struct backend *backend, struct backend_stats *out)
{
    const struct sidecar *b = (const struct sidecar *)backend;
    struct work_stats *work = &out->work;
    out->order = "priorities";
    parking_stats(b->parking, &out->parking);
    *work = b->stats;
    work->present = true;
    work->queue = b->context.conf->work.queue;
    work->state = sm_name(&b->breaker.sm);
    work->reason = failure(b);
    work->failing = work->reason[0] != '\0';
    work->pauses = b->breaker.n_pauses;
    work->without_headers += out->parking.without_headers;
    work->n_resend = list_length(&b->resend) + list_length(&b->later) + list_length(&b->nacked);
    work->n_suspects = list_length(&b->suspects) + out->parking.n_waiting;
    work->unconfirmed = publisher_pending(b->main) + publisher_pending(b->single);
    work->depth_known = work_room_depth(b->room, &work->depth);
    work->full = work_room_is_full(b->room);
    work->limit = work_room_limit(b->room);
    work->held_back = worker_watch_reason(b->watch);
    work->holds_back = work->held_back[0] != '\0';
    work->differences = b->rules.gap_names;
}

static void take_stock(const struct backend *backend, struct inventory *inv)
{
    inventory_add_unreported(inv);
}

/* ---- stepping back ---- */

/* An intake that may end with its last consumer would take the jobs with it. See
 * `an_auto_delete_queue_ends_with_its_last_consumer` in the suite `peer` (RabbitMQ 3.10 to 4.3). */
static bool may_cancel(const struct sidecar *b)
{
    const struct queue_facts *intake = b->context.facts;
    return intake->arguments_known && !intake->auto_delete && !intake->expires;
}

/* Jobs that were unconfirmed at an alarm or a lost connection may be in the work queue, so only a refusal returns any that
 * the backend has taken. */
bool sidecar_gives_back(const struct sidecar *b)
{
    return (b->breaker.is_refused || work_room_is_absent(b->room)) && may_cancel(b);
}

static bool steps_back(const struct sidecar *b)
{
    bool cannot_publish = link_is_blocked(b->context.publish) || b->down_ticks >= DOWN_TICKS;
    return sidecar_gives_back(b) || (cannot_publish && may_cancel(b));
}

static bool is_canary_clear(struct sidecar *b)
{
    const struct conf *conf = b->context.conf;
    struct route route = route_of(conf, b->route.fanout, text_of(conf->work.queue));
    return canary_is_clear(b->canary, route.exchange, route.routing_key);
}

static void note_refusal(struct sidecar *b, const char *why)
{
    b->breaker.is_refused = true;
    breaker_failed(&b->breaker, why);
}

/* The canary meets a refusal before a job does, and the breaker paces its retries. work.exchange may forbid only the canary's
 * routing key, so there it takes a job to begin a refusal. */
static void probe(struct sidecar *b)
{
    struct breaker *breaker = &b->breaker;
    struct loss why;
    char text[320];
    if (breaker->sm.state == BREAKER_PAUSED ||
        (breaker_is_exchange(breaker) && !breaker->is_refused))
        return;
    if (!canary_take_refusal(b->canary, &why)) {
        breaker->is_refused = breaker->is_refused && !is_canary_clear(b);
        return;
    }
    loss_format(&why, text, sizeof text);
    breaker->is_refused = false;
    if (!breaker_is_exchange(breaker) || breaker_culprit(&why) == CULPRIT_DESTINATION)
        note_refusal(b, text);
}

/* ---- how much the intake takes ---- */

/* Behind work.exchange, a job that waits for its own queue must not keep the others out. */
static uint32_t forwardable_at_once(const struct sidecar *b, const struct backend_stats *s)
{
    bool flows = s->work.confirmed > 0 && !s->work.failing && !s->work.full;
    size_t waiting =
        b->context.conf->work.exchange[0] != '\0' ? s->work.n_resend + s->work.n_suspects : 0;
    return (uint32_t)((flows ? minimum(s->work.limit, RETURNS_AT_ONCE) : 1) + waiting +
                      s->parking.n_stuck);
}

/* Trying a full work queue takes a job, and each lost channel then costs that job a delivery. So the next try waits until the
 * work queue has become shorter. */
static void note_full_depth(struct sidecar *b, const struct work_stats *work, bool has_jobs)
{
    if (work->depth_known && has_jobs)
        b->full_depth = work->failing || work->full ? work->depth.waiting : 0;
    else if (work->depth_known && work->depth.waiting < b->full_depth)
        b->full_depth = 0;
}

/* This backend gets rid of a job only by publishing it, so it subscribes only when that can work. */
static bool may_subscribe(struct sidecar *b)
{
    return is_canary_clear(b) && (b->full_depth == 0 || b->context.facts->type == TOPOLOGY_CLASSIC);
}

/* While the work queue is rationed (room.h), jobs are taken one by one. */
static void size_intake(struct backend *backend, struct intake *intake)
{
    struct sidecar *b = sidecar_of(backend);
    struct backend_stats s = {0};
    struct intake_order order = {.may_copy = true, .way_back = b->context.conf->intake.give_back};
    b->intake = intake;
    probe(b);
    order.is_frozen = steps_back(b);
    if (worker_watch_takes(b->watch) && !order.is_frozen) {
        stats(backend, &s);
        note_full_depth(b, &s.work, intake_stats(intake)->unacked > 0);
        order.is_exact = work_room_is_rationed(b->room);
        order.limit = order.is_exact ? 1 + (uint32_t)s.parking.n_stuck : UINT32_MAX;
        order.lean = forwardable_at_once(b, &s);
        order.is_frozen = intake_view(intake).subscriptions.most == 0 && !may_subscribe(b);
    }
    intake_steer(intake, &order);
    if (sidecar_gives_back(b))
        sidecar_drop_useless(b);
}

static void resize(struct sidecar *b)
{
    if (b->intake != NULL && !b->draining)
        size_intake(&b->backend, b->intake);
}

/* The cancel must leave before the requeues, or the jobs would come straight back. */
void sidecar_refused(struct sidecar *b, const char *why)
{
    canary_start_over(b->canary);
    note_refusal(b, why);
    resize(b);
}

static void go_on(void *ctx)
{
    resize(ctx);
    sidecar_pump(ctx);
}

static void on_watch_changed(void *ctx)
{
    struct sidecar *b = ctx;
    work_room_ration(b->room, worker_watch_ration(b->watch));
    go_on(b);
}

static uint32_t n_unconfirmed(void *ctx)
{
    const struct sidecar *b = ctx;
    return publisher_pending(b->main) + publisher_pending(b->single);
}

static void on_depth(void *ctx)
{
    struct sidecar *b = ctx;
    struct queue_depth_value depth;
    if (work_room_depth(b->room, &depth))
        worker_watch_depth(b->watch, depth);
    if (work_room_is_absent(b->room)) {
        worker_watch_forget(b->watch);
        resize(b);
    }
    if (work_room_has_drained(b->room))
        breaker_try(&b->breaker);
    sidecar_pump(b);
}

/* RabbitMQ usually answers in the order of the requests, so that a worker that consumes both queues is
 * seen at the work queue first. */
static void ask_depths(struct sidecar *b, bool hurry)
{
    work_room_ask(b->room, hurry);
    worker_watch_ask(b->watch, b->intake, hurry);
    job_rules_report(&b->rules, b->context.log);
}

static void tick(struct backend *backend, mono_t now)
{
    struct sidecar *b = sidecar_of(backend);
    b->down_ticks = link_is_up(b->context.publish) ? 0 : b->down_ticks + 1;
    if (b->checked)
        ask_depths(b, false);
}

static void topology_checked(struct backend *backend, const struct topology_report *report)
{
    struct sidecar *b = sidecar_of(backend);
    b->checked = true;
    b->rules.view.version = link_server_version(b->context.consume);
    route_choose(&b->route, &b->context, report);
    ask_depths(b, true);
}

/* ---- life cycle ---- */

static int watch_work_queue(struct sidecar *b)
{
    struct work_room_options o = {
        .link = b->context.consume,
        .queue = b->context.conf->work.queue,
        .facts = b->context.work_facts,
        .n_unconfirmed = n_unconfirmed,
        .on_answer = on_depth,
        .ctx = b,
    };
    int r = work_room_new(&o, &b->room);
    if (r == 0)
        r = worker_watch_new(&b->context, on_watch_changed, b, &b->watch);
    work_room_ration(b->room, worker_watch_ration(b->watch));
    return r;
}

static void drain(struct backend *backend)
{
    sidecar_of(backend)->draining = true;
    drop_stale(backend);
}

static void sidecar_free(struct backend *backend)
{
    struct sidecar *b = sidecar_of(backend);
    publisher_free(b->main);
    publisher_free(b->single);
    canary_free(b->canary);
    parking_free(b->parking);
    work_room_free(b->room);
    worker_watch_free(b->watch);
    b->draining = true;
    while (!list_empty(&b->all))
        pending_settle(LIST_ENTRY(list_first(&b->all), struct pending, all), END_ABANDONED);
    timer_free(b->retry);
    timer_free(b->batch);
    job_rules_fini(&b->rules);
    buf_fini(&b->props);
    free(b);
}

static const struct backend_ops ops = {
    .name = "rabbitmq",
    .submit = submit,
    .size_intake = size_intake,
    .drain = drain,
    .stats = stats,
    .take_stock = take_stock,
    .free = sidecar_free,
    .tick = tick,
    .not_ready = not_ready,
    .topology_checked = topology_checked,
    .drop_stale = drop_stale,
};

int sidecar_new(const struct backend_context *context, struct backend **out, struct err *err)
{
    const struct conf *conf = context->conf;
    struct sidecar *b = calloc(1, sizeof *b);
    if (b == NULL)
        return err_set(err, ERR_NOMEM, "publisher: %s", err_name(ERR_NOMEM));
    backend_init(&b->backend, &ops);
    b->context = *context;
    b->rules.view =
        (struct work_view){.conf = conf, .intake = context->facts, .work = context->work_facts};
    list_init(&b->all);
    list_init(&b->resend);
    list_init(&b->later);
    list_init(&b->nacked);
    list_init(&b->suspects);
    b->batch = timer_new(link_base(context->publish), on_batch_due, b);
    int r = b->batch != NULL ? pipeline_bound_waits(context->pipeline) : ERR_NOMEM;
    if (r == 0)
        r = canary_new(context->publish, go_on, b, &b->canary);
    if (r == 0)
        r = sidecar_open(b);
    if (r == 0 && conf->work.exchange[0] == '\0')
        r = watch_work_queue(b);
    if (r < 0) {
        backend_free(&b->backend);
        return err_set(err, r, "publisher: %s", err_name(r));
    }
    *out = &b->backend;
    return 0;
}
