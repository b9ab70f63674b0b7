/* Answers questions about the sidecar's state. It changes nothing. */
#include "base/num.h"
#include "check/judge.h"
#include "sidecar/sidecar_internal.h"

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
    work->is_sorting = sidecar_is_sorting(s);
    work->unsorted = forward_sort_blocker_words(s->decision.pass.sort_blocker);
    work->in_order = s->deadlines.why != NULL ? s->deadlines.why : "";
    work->holds_back = obstacle > FORWARD_UNCOUNTED;
    work->held_back = work->holds_back ? work->why : "";
}

struct work_stats sidecar_stats(const struct sidecar *s)
{
    struct parking_stats parking = parking_stats(s->queue.parking);
    struct work_stats work = s->stats;
    work.present = true;
    work.queue = s->conf->work.queue;
    work.state = sm_name(&s->breaker.sm);
    work.reason = sidecar_failure(s);
    work.failing = work.reason[0] != '\0';
    work.expired += celery_events_stats(s->celery_events).expired;
    work.pauses = s->breaker.n_pauses;
    work.without_headers += parking.without_headers;
    work.n_resend = list_length(&s->resend);
    work.n_suspects = list_length(&s->suspects) + parking.n_waiting;
    work.unconfirmed = sidecar_n_unconfirmed(s);
    work.depth_known = headroom_depth(s->headroom, &work.depth);
    /* The latest count can have the consumer of a pass after its mover has ended. */
    bool has_mover = s->sorting.run != NULL || s->sorting.phase == FORWARD_FORWARDING ||
                     s->sorting.others_phase == FORWARD_MOVING || s->restoring.run != NULL;
    work.depth.consumers -= has_mover && work.depth.consumers > s->decision.intake_workers;
    work.short_queue = short_queue_stats(s);
    work.depth.waiting = clamped((uint64_t)work.depth.waiting + work.short_queue.depth.waiting);
    work.depth.consumers += work.short_queue.depth.consumers;
    work.full = headroom_is_full(s->headroom);
    work.is_away = headroom_is_away(s->headroom);
    work.limit = headroom_limit(s->headroom);
    describe_decision(s, &work);
    work.is_learning = pipeline_is_learning(s->queue.pipeline);
    work.is_fifo = work_slots(&s->rules.view) == 1 && s->rules.view.work->type == TOPOLOGY_QUORUM;
    work.has_two_priorities =
        queue_priorities_of(s->rules.view.work, s->rules.view.version).kind == PRIORITIES_TWO;
    work.has_tiers = work_has_tiers(&s->rules.view);
    work.differences = s->rules.gap_names;
    work.loss = s->rules.loss.rule != NULL ? s->rules.loss.rule : "";
    return work;
}

struct leftover_stats sidecar_leftovers(const struct sidecar *s)
{
    return leftovers_stats(s->leftovers);
}

struct celery_events_stats sidecar_celery_stats(const struct sidecar *s)
{
    return celery_events_stats(s->celery_events);
}

const struct worker_registry *sidecar_registry(const struct sidecar *s)
{
    return s->registry;
}

/* ---- for the queue ---- */

struct queue_view sidecar_view(const struct queue *q)
{
    const struct sidecar *s = sidecar_of(q);
    struct queue_depth_value depth;
    uint64_t in_work_queue = sidecar_depth(s, &depth) ? depth.waiting : 0;
    return (struct queue_view){
        .ends_with_workers = s->is_auto_delete,
        .may_lack_topology = sidecar_failure(s)[0] != '\0',
        .is_busy = s->restoring.run != NULL || s->sorting.run != NULL ||
                   s->decision.pass.hands_over || leftovers_are_moving(s->leftovers) ||
                   (s->short_queue != NULL && s->short_queue->run != NULL),
        .n_waiting = in_work_queue + sidecar_leftovers(s).ready,
    };
}

/* The sidecar subscribes whenever workers or room appear, and waiting for RabbitMQ's answer is no failure. */
const char *sidecar_not_ready(const struct queue *q)
{
    const struct sidecar *s = sidecar_of(q);
    struct intake_view intake = intake_view(q->intake);
    if (forward_is_fault(s->decision.obstacle))
        return s->words.why;
    if (s->is_auto_delete && q->survey.in_doubt && !facts_of(q)->away)
        return ""; /* its service is down, or has just come back */
    bool has_failed = !intake.is_up && (intake.is_lost || intake.is_off_limits);
    return has_failed && q->aside[0] == '\0' ? QUEUE_NOT_CONSUMED : "";
}

static void add_obstacle(const struct sidecar *s, struct problems *out)
{
    bool is_shadow = s->conf->mode == CONF_MODE_SHADOW;
    bool blames_workers = s->decision.obstacle == FORWARD_INTAKE_WORKERS;
    problems_add(out, &(struct problem){
                          .id = PROBLEM_NOT_FORWARDING,
                          .topic = is_shadow ? "Harbinger sees no jobs" : "jobs are not reordered",
                          .what = s->words.why,
                          .fix = s->words.fix,
                          .remedy = blames_workers ? REMEDY_LIST_CONSUMERS : REMEDY_CHECK});
}

const struct problem *sidecar_prefetch_problem(const struct sidecar *s)
{
    return s->prefetched.is_large ? problem_usual(PROBLEM_LARGE_PREFETCH) : NULL;
}

void sidecar_add_problems(const struct queue *q, struct problems *out)
{
    const struct sidecar *s = sidecar_of(q);
    struct replica_queue_stats peers = replica_queue_stats(q->replicas);
    if (forward_is_unordered(s->decision.obstacle))
        add_obstacle(s, out);
    if (peers.has_conflict)
        problems_add(out, &(struct problem){PROBLEM_SHARED_WORK_QUEUE, peers.conflict,
                                            REPLICA_CONFLICT_FIX, .remedy = REMEDY_RESTART});
    if (sidecar_prefetch_problem(s) != NULL)
        problems_add(out, sidecar_prefetch_problem(s));
    struct problem of_short_worker;
    if (short_queue_problem(s, &of_short_worker))
        problems_add(out, &of_short_worker);
    leftovers_add_problems(s->leftovers, out);
    /* The verdict on health tells of missing workers. Unlike the finding, it gives an autoscaler time, and ends as soon as a
     * worker comes. It says nothing if the intake has workers. */
    if (s->decision.intake_workers == 0)
        problems_hide(out, PROBLEM_FINDING, JUDGE_NO_CONSUMER);
}

#define STATUS_LATE_AFTER (3 * MONO_S)

/* The statuses account for all slots only if RabbitMQ counts just their consumers. Other replicas' jobs would take a share of them. */
static void measure_registry(const struct sidecar *s, const struct work_stats *work,
                             struct wait_recorder_facts *out)
{
    struct worker_registry_totals registry = worker_registry_totals(s->registry);
    uint32_t consumers = work->depth_known ? work->depth.consumers : 0;
    bool is_complete = registry.consumers == consumers && !registry.may_have_more;
    out->slots =
        is_complete && replica_queue_stats(s->queue.replicas).peers == 0 ? registry.slots : 0;
    out->has_pools =
        registry.workers > 0 ? registry.slots > registry.workers : s->queue.wait_recorder.has_pools;
    out->is_shared = registry.is_shared;
    out->hides_prefetch = consumers > 0 ? registry.hides_prefetch || consumers > registry.consumers
                                        : s->queue.wait_recorder.hides_prefetch;
}

/* These are the blockers of core/forward/short_marker.h that show before there is a short worker, apart from shadow mode. */
static bool allows_short_workers(const struct sidecar *s)
{
    const struct conf *conf = s->conf;
    const struct queue_facts *intake = s->rules.view.intake;
    struct short_names names;
    return conf->mode != CONF_MODE_STATIC && conf->policy == CONF_POLICY_SEPT &&
           conf->amqp.topology == CONF_TOPOLOGY_DECLARE && short_names_of(conf, &names) &&
           !queue_is_bounded(intake) && !queue_is_bounded(s->rules.view.work) &&
           intake->arguments_known && !intake->auto_delete && !intake->expires;
}

/* The count shows a change sooner than the statuses do, above all a worker's death. So they tell only the slots for each consumer. */
static uint32_t count_kept_slots(struct worker_registry_group listed, uint32_t consumers)
{
    return listed.consumers > 0 ? clamped((uint64_t)listed.slots * consumers / listed.consumers)
                                : consumers;
}

/* A short worker that runs all jobs outside shadow mode has some blocker. */
static void measure_short_workers(const struct sidecar *s, const struct work_stats *work,
                                  struct wait_recorder_facts *out)
{
    struct worker_registry_roles roles = worker_registry_roles(s->registry);
    out->n_moved_on = work->short_queue.moved;
    out->kept_slots = count_kept_slots(roles.is_short, work->short_queue.depth.consumers);
    uint32_t slots = s->conf->mode == CONF_MODE_SHADOW ? roles.only_short.slots : out->kept_slots;
    bool are_allowed = allows_short_workers(s) && (slots > 0 || roles.only_short.workers == 0);
    out->short_workers = (struct gain_short_workers){
        are_allowed, are_allowed ? slots : 0, replica_queue_stats(s->queue.replicas).peers > 0};
}

static bool is_late(const struct registered_worker *w, mono_t now)
{
    return w->serves && w->has_status && now - w->status_at >= STATUS_LATE_AFTER;
}

/* A worker that has died sends no last status, so it stays listed for a while. */
static uint32_t count_dead_slots(const struct sidecar *s, const struct work_stats *work, mono_t now)
{
    uint64_t n_lost = 0;
    if (!work->depth_known ||
        work->depth.consumers >= worker_registry_totals(s->registry).consumers)
        return 0;
    for (size_t i = 0; i < s->registry->n; i++)
        n_lost += is_late(s->registry->v[i], now) ? s->registry->v[i]->counts.busy : 0;
    return clamped(n_lost);
}

/* Without replicas, a job with another instance is from an earlier daemon. */
static size_t list_running_jobs(const struct sidecar *s,
                                struct waits_running running[WAITS_MOST_RUNNING], mono_t now)
{
    bool has_peers = replica_queue_stats(s->queue.replicas).peers > 0;
    size_t n = 0;
    for (size_t i = 0; i < s->registry->n; i++) {
        const struct registered_worker *w = s->registry->v[i];
        for (size_t k = 0; k < w->n_jobs && n < WAITS_MOST_RUNNING && !is_late(w, now); k++) {
            const struct worker_job *j = &w->jobs[k];
            bool is_own = j->id.instance == pipeline_instance(s->queue.pipeline);
            if (is_own || !has_peers)
                running[n++] = (struct waits_running){is_own ? j->id.sequence : 0,
                                                      w->status_at - j->running_for};
        }
    }
    return n;
}

void sidecar_measure(const struct queue *q, struct wait_recorder_facts *out, mono_t now)
{
    const struct sidecar *s = sidecar_of(q);
    struct work_stats work = sidecar_stats(s);
    out->is_bypassed = forward_is_bypassed(work.obstacle);
    out->fleet = worker_registry_fleet(s->registry, q->wait_recorder.fleet);
    out->may_own_slots = !worker_registry_is_celery(s->registry, !q->wait_recorder.may_own_slots);
    out->sight.is_uncounted = !sidecar_sight(q).is_counted || queue_is_unanswered(q);
    out->sight.is_deserted = work.obstacle == FORWARD_NO_WORKERS;
    out->sight.is_stranded =
        s->restoring.run != NULL || (out->sight.is_deserted && work.depth.waiting > 0);
    out->n_inherited = s->decision.pass.n_inherited;
    measure_registry(s, &work, out);
    measure_short_workers(s, &work, out);
    out->n_dead_slots = count_dead_slots(s, &work, now);
    out->n_running = list_running_jobs(s, out->running, now);
    out->shares_time = worker_registry_shares_time(s->registry, q->wait_recorder.shares_time);
    out->held_per_slot = worker_registry_held_per_slot(s->registry, q->wait_recorder.held_per_slot);
    out->has_tiers = work.has_tiers;
    out->is_fifo = work.is_fifo;
    out->first_level = work_last_merged_level(&s->rules.view);
    out->has_two_priorities = work.has_two_priorities;
}
