#include "daemon/sidecar/sidecar.h"

#include "core/intake/batch.h"
#include "core/inventory/inventory.h"
#include "daemon/sidecar/sidecar_internal.h"
#include "daemon/intake/intake.h"
#include "io/os/random.h"
#include "io/os/timer.h"

#include <stdlib.h>

static struct sidecar *sidecar_of(struct backend *backend)
{
    return CONTAINER_OF(backend, struct sidecar, backend);
}

/* A job waits for others only if they can come, and if it has lost no delivery yet. */
static bool waits_for_batch(struct sidecar *s, const struct delivery *d, mono_t now)
{
    struct queue_depth_value depth;
    if (s->intake == NULL || d->redelivered || !work_room_depth(s->room, &depth) ||
        depth.consumers == 0)
        return false;
    struct batch_facts f = {.published_at = s->published_at,
                            .backlog = depth.waiting,
                            .n_waiting = 1 + intake_stats(s->intake)->waiting};
    mono_t due_at = batch_due_at(&f, now);
    if (due_at == now || intake_view(s->intake).is_full)
        return false;
    timer_in(s->wake, due_at - now);
    return true;
}

static void on_wake(evutil_socket_t fd, short what, void *ctx)
{
    sidecar_go_on(ctx);
}

/* A reload or a new work queue can bring or end the tiers at any time. Returns 0 or ERR_NOMEM. */
static int decide(struct sidecar *s, const struct message *m, const struct job *job, mono_t now,
                  struct decision *out)
{
    struct job ranked;
    bool has_tiers = work_has_tiers(&s->rules.view);
    if (pipeline_allow_tiers(s->context.pipeline, has_tiers) < 0)
        return ERR_NOMEM;
    if (has_tiers) {
        ranked = *job;
        ranked.rank = job_rules_rank(&s->rules, m);
    }
    pipeline_decide(s->context.pipeline, has_tiers ? &ranked : job, now, out);
    if (!out->keep_priority)
        out->level =
            job_rules_level(&s->rules, pipeline_credit(s->context.pipeline), m, out->level);
    return 0;
}

/* In a backlog a quarter of the deliveries wait for room, so room is checked before the prediction. */
static int submit(struct backend *backend, struct delivery *d, const struct job *job, mono_t now)
{
    struct sidecar *s = sidecar_of(backend);
    struct decision decision;
    char id[ID_PRINT_BYTES];
    if (!sidecar_has_room(s, d) || waits_for_batch(s, d, now))
        return BACKEND_FULL;
    mono_t arrived_at = d->queued_at != 0 ? d->queued_at : now;
    s->published_at = now;
    if (decide(s, &d->message, job, now, &decision) < 0)
        return ERR_NOMEM;
    size_t n_id = pipeline_print_id(s->context.pipeline, &decision, id);
    struct pending *pending = pending_new(&s->all, d, &decision, (struct text){id, n_id});
    int r = pending != NULL ? sidecar_forward(s, pending, now) : ERR_NOMEM;
    if (r != 0 && r != SIDECAR_ENDED)
        return r;
    pipeline_commit(s->context.pipeline, &decision, now);
    if (r == 0)
        pipeline_witness_arrival(s->context.pipeline, 0, job, &decision, arrived_at);
    return 0;
}

static void drop_stale(struct backend *backend)
{
    sidecar_drop_useless(sidecar_of(backend));
}

/* ---- state ---- */

static const char *not_ready(const struct backend *backend)
{
    const struct sidecar *s = (const struct sidecar *)backend;
    return forward_is_fault(s->decision.obstacle) ? s->words.why : "";
}

static void describe_decision(const struct sidecar *s, struct work_stats *work)
{
    enum forward_obstacle obstacle = s->decision.obstacle;
    work->obstacle = obstacle;
    work->why = s->words.why;
    work->fix = s->words.fix;
    work->is_unordered = forward_is_unordered(obstacle);
    work->intake_workers = s->decision.intake_workers;
    work->is_restoring = s->restoring.run != NULL;
    work->restored = sidecar_n_restored(s);
    work->holds_back = obstacle > FORWARD_UNCOUNTED;
    work->held_back = work->holds_back ? work->why : "";
}

static void stats(const struct backend *backend, struct backend_stats *out)
{
    const struct sidecar *s = (const struct sidecar *)backend;
    struct work_stats *work = &out->work;
    out->order = "priorities";
    parking_stats(s->parking, &out->parking);
    *work = s->stats;
    work->present = true;
    work->queue = s->context.conf->work.queue;
    work->state = sm_name(&s->breaker.sm);
    work->reason = sidecar_failure(s);
    work->failing = work->reason[0] != '\0';
    work->pauses = s->breaker.n_pauses;
    work->without_headers += out->parking.without_headers;
    work->n_resend = sidecar_n_resend(s);
    work->n_suspects = list_length(&s->suspects) + out->parking.n_waiting;
    work->unconfirmed = sidecar_n_unconfirmed(s);
    work->depth_known = work_room_depth(s->room, &work->depth);
    work->full = work_room_is_full(s->room);
    work->is_away = work_room_is_away(s->room);
    work->limit = work_room_limit(s->room);
    describe_decision(s, work);
    work->is_fifo = work_slots(&s->rules.view) == 1 && s->rules.view.work->type == TOPOLOGY_QUORUM;
    work->has_two_priorities =
        queue_priorities_of(s->rules.view.work, s->rules.view.version).kind == PRIORITIES_TWO;
    work->has_tiers = work_has_tiers(&s->rules.view);
    work->differences = s->rules.gap_names;
}

static void take_stock(const struct backend *backend, struct inventory *inv)
{
    inventory_add_unreported(inv);
}

static struct forward_announcement announce(struct backend *backend)
{
    struct sidecar *s = sidecar_of(backend);
    uint32_t live = s->intake != NULL ? intake_counted_consumers(s->intake) : 0;
    return (struct forward_announcement){
        .consumers = live + casualties_claimed(&s->state.consumers.casualties),
        .is_restoring = s->restoring.run != NULL,
        .was_nacked = work_room_has_nacked(s->room)};
}

/* ---- events ---- */

static void size_intake(struct backend *backend, struct intake *intake)
{
    struct sidecar *s = sidecar_of(backend);
    s->intake = intake;
    sidecar_follow_probe(s);
    sidecar_step(s);
}

static void tick(struct backend *backend, mono_t now)
{
    struct sidecar *s = sidecar_of(backend);
    if (!s->checked)
        return;
    sidecar_count(s, false);
    job_rules_report(&s->rules, s->context.log);
}

static void topology_checked(struct backend *backend, const struct topology_report *report)
{
    struct sidecar *s = sidecar_of(backend);
    s->checked = true;
    s->rules.view.version = link_server_version(s->context.consume);
    route_choose(&s->route, &s->context, report);
    sidecar_count(s, true);
    job_rules_report(&s->rules, s->context.log);
}

/* ---- life cycle ---- */

static void drain(struct backend *backend)
{
    struct sidecar *s = sidecar_of(backend);
    s->draining = true;
    sidecar_step(s);
}

static void sidecar_free(struct backend *backend)
{
    struct sidecar *s = sidecar_of(backend);
    sidecar_abandon_restore(s);
    publisher_free(s->main);
    publisher_free(s->single);
    canary_free(s->canary);
    parking_free(s->parking);
    sidecar_count_close(s);
    s->decision = (struct forward_decision){.requeues = true};
    while (!list_empty(&s->all))
        pending_settle(LIST_ENTRY(list_first(&s->all), struct pending, all), END_ABANDONED);
    timer_free(s->retry);
    timer_free(s->wake);
    job_rules_fini(&s->rules);
    buf_fini(&s->props);
    free(s);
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
    .announce = announce,
};

int sidecar_new(const struct backend_context *context, struct backend **out, struct err *err)
{
    const struct conf *conf = context->conf;
    struct sidecar *s = calloc(1, sizeof *s);
    if (s == NULL)
        return err_set(err, ERR_NOMEM, "publisher: %s", err_name(ERR_NOMEM));
    backend_init(&s->backend, &ops);
    s->context = *context;
    s->rules.view =
        (struct work_view){.conf = conf, .intake = context->facts, .work = context->work_facts};
    forward_init(&s->state, random_seed());
    list_init(&s->all);
    list_init(&s->resend);
    list_init(&s->later);
    list_init(&s->nacked);
    list_init(&s->suspects);
    s->wake = timer_new(link_base(context->publish), on_wake, s);
    int r = s->wake != NULL ? pipeline_bound_waits(context->pipeline) : ERR_NOMEM;
    if (r == 0)
        r = canary_new(context->publish, sidecar_go_on, s, &s->canary);
    if (r == 0)
        r = sidecar_open(s);
    if (r == 0)
        r = sidecar_count_open(s);
    if (r < 0) {
        backend_free(&s->backend);
        return err_set(err, r, "publisher: %s", err_name(r));
    }
    *out = &s->backend;
    return 0;
}
