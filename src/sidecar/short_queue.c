#include "sidecar/short_queue.h"

#include "core/pipeline/short_jobs.h"
#include "io/amqp/channel.h"
#include "io/os/clock.h"
#include "io/os/timer.h"
#include "restore/restore.h"
#include "sidecar/short_topology.h"
#include "sidecar/sidecar_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- declaring ---- */

void short_queue_refused(struct sidecar *s, const char *why)
{
    struct short_queue *q = s->short_queue;
    timer_soon(s->wake);
    q->decision.sends = q->is_declared = false;
    if (why[0] == '\0' || q->facts.missing)
        return;
    q->declares_at = clock_now() + CHANNEL_REFUSED_FOR;
    (void)snprintf(q->refusal, sizeof q->refusal, "%.*s", (int)strcspn(why, "\n"), why);
}

static void on_declared(void *ctx, const char *problem)
{
    struct sidecar *s = ctx;
    struct short_queue *q = s->short_queue;
    q->is_declared = problem != NULL && problem[0] == '\0';
    q->knows_rules = false;
    if (problem != NULL) {
        q->refusal[0] = '\0';
        q->facts.missing = false; /* the count tells */
    }
    if (q->is_declared)
        queue_check_watch_short_queue(s->queue.check, true);
    else if (problem != NULL)
        short_queue_refused(s, problem);
    short_topology_free(q->declaring);
    q->declaring = NULL;
    if (q->is_declared)
        (void)headroom_ask(q->headroom, true);
}

/* Whatever fails here is tried again at the next tick. */
static void declare(struct sidecar *s, mono_t now)
{
    struct short_queue *q = s->short_queue;
    const struct queue_options *o = &s->queue.options;
    struct short_topology_job job = {.link = o->consume,
                                     .management = o->management,
                                     .check = s->queue.check,
                                     .names = &q->names,
                                     .facts = &q->facts,
                                     .done = on_declared,
                                     .ctx = s};
    if (q->jobs == NULL && (q->jobs = calloc(1, sizeof *q->jobs)) != NULL)
        pipeline_follow_short_jobs(s->queue.pipeline, q->jobs);
    if (q->jobs == NULL || (q->publisher == NULL && sidecar_open_short(s, &q->publisher) < 0))
        return;
    if (!q->is_declared && q->declaring == NULL && now >= q->declares_at &&
        link_is_up(o->consume) && short_topology_run(&job, &q->declaring) < 0)
        q->declaring = NULL;
}

/* The publisher stays, because jobs may be under way. */
static void stop_wanting(struct sidecar *s)
{
    struct short_queue *q = s->short_queue;
    pipeline_follow_short_jobs(s->queue.pipeline, NULL);
    free(q->jobs);
    q->jobs = NULL;
    short_topology_free(q->declaring);
    q->declaring = NULL;
    q->is_declared = false;
    queue_check_watch_short_queue(s->queue.check, false);
}

/* ---- moving jobs on ---- */

static void on_moved(void *ctx)
{
    struct sidecar *s = ctx;
    struct short_queue *q = s->short_queue;
    struct restore_outcome outcome = restore_outcome(q->run);
    restore_free(q->run);
    q->run = NULL;
    q->n_moved += outcome.n_moved;
    q->move_has_failed = outcome.why.code != 0;
    if (q->move_has_failed)
        log_event(s->log, LOG_WARN, "work.move_failed",
                  "queue=" LOG_Q " jobs=%" PRIu64 " reason=" LOG_Q " fix=" LOG_Q, q->names.queue,
                  outcome.n_moved, outcome.why.msg,
                  "remove the cause and wait for the next attempt, or start a short worker");
    else if (outcome.n_moved > 0)
        log_event(s->log, LOG_INFO, "work.moved_on", "queue=" LOG_Q " jobs=%" PRIu64,
                  q->names.queue, outcome.n_moved);
    sidecar_count(s, false);
    if (s->draining)
        queue_tell_if_idle(&s->queue);
}

/* If memory is short, a later count asks for another run. */
static void move_on(struct sidecar *s)
{
    struct short_queue *q = s->short_queue;
    const struct queue_options *c = &s->queue.options;
    struct restore_options options = {.conf = c->conf,
                                      .consume = c->consume,
                                      .publish = c->publish,
                                      .intake = s->rules.view.work,
                                      .queue = q->names.queue,
                                      .onward = s->route.fanout,
                                      .n_jobs = short_queue_depth(s).waiting,
                                      .largest_bytes = s->sorting.largest_bytes,
                                      .on_end = on_moved,
                                      .ctx = s};
    if (restore_start(&options, &q->run) < 0)
        q->run = NULL;
}

/* ---- each step ---- */

static void log_marker(const struct sidecar *s)
{
    const struct short_queue *q = s->short_queue;
    log_event(s->log, LOG_INFO, q->marker.is_open ? "work.short_opened" : "work.short_closed",
              "queue=" LOG_Q " blocker=" LOG_Q, q->names.queue,
              short_blocker_words(q->decision.blocker).name);
}

static void on_marker(void *ctx, const char *refusal)
{
    struct sidecar *s = ctx;
    if (s->short_queue->marker.is_open)
        log_marker(s);
    else
        short_queue_refused(s, refusal != NULL ? refusal : "");
    timer_soon(s->wake);
}

void short_queue_step(struct sidecar *s, const struct forward_facts *f)
{
    struct short_queue *q = s->short_queue;
    if (q == NULL)
        return;
    mono_t now = clock_now();
    bool was_open = q->marker.is_open;
    struct short_facts facts = short_queue_gather_facts(s, now);
    q->has_new_count = q->has_met_short_life = false;
    q->decision = short_marker_step(&q->state, &facts, f, &s->decision, now);
    marker_set(&q->marker, q->decision.opens);
    if (was_open && !q->marker.is_open)
        log_marker(s);
    if (q->decision.moves)
        move_on(s);
    else if (q->run != NULL && s->draining &&
             now - s->queue.stopping_since >= f->options.stop_timeout / 2)
        restore_hurry(q->run);
}

/* ---- counting ---- */

static void on_counted(void *ctx)
{
    struct sidecar *s = ctx;
    struct short_queue *q = s->short_queue;
    struct queue_depth_value depth;
    q->has_new_count = headroom_depth(q->headroom, &depth);
    if (headroom_is_absent(q->headroom) && !headroom_is_away(q->headroom)) {
        /* An operator may be replacing it. */
        q->declares_at = q->was_there ? 0 : q->declares_at;
        q->facts.missing = true;
        q->is_declared = false;
    }
    q->was_there = q->has_new_count;
    /* Lost reports must not make the queue look full or blocked. */
    if (q->jobs != NULL && q->has_new_count && depth.waiting == 0 &&
        q->roles.only_short.n_slow == 0)
        short_jobs_forget(q->jobs, SHORT_IN_SHORT_QUEUE, q->asked_after);
    short_queue_follow_workers(s);
    sidecar_step_and_pump(s);
}

void short_queue_count(struct sidecar *s)
{
    struct short_queue *q = s->short_queue;
    if (q == NULL || q->declaring != NULL)
        return;
    q->asked_after = q->jobs != NULL ? q->jobs->newest : 0;
    (void)headroom_ask(q->headroom, false);
}

/* ---- life cycle ---- */

static uint32_t n_unconfirmed(void *ctx)
{
    return sidecar_n_unconfirmed(ctx);
}

/* The queue is not asked for until it is known to be worth that. Returns false if memory is short. */
static bool begin(struct sidecar *s)
{
    struct short_queue *q = calloc(1, sizeof *q);
    if (q == NULL)
        return false;
    (void)short_names_of(s->conf, &q->names);
    q->facts.missing = true;
    q->marker = (struct marker){s->queue.options.consume, q->names.marker, on_marker, s};
    struct headroom_options o = {.link = s->queue.options.consume,
                                 .queue = q->names.queue,
                                 .facts = &q->facts,
                                 .n_unconfirmed = n_unconfirmed,
                                 .on_answer = on_counted,
                                 .ctx = s};
    if (headroom_new(&o, &q->headroom) < 0) {
        free(q);
        return false;
    }
    s->short_queue = q;
    return true;
}

/* Without the management API, the question for a missing queue is an error in RabbitMQ's log. So it is then asked only once. */
void short_queue_seek(struct sidecar *s)
{
    struct short_names names;
    bool is_news = !s->has_sought_short_queue || queue_check_has_api(s->queue.check);
    if (!is_news || s->rules.view.work->missing || !short_names_of(s->conf, &names) ||
        queue_check_shows_no_short_queue(s->queue.check) || (s->short_queue == NULL && !begin(s)))
        return;
    s->has_sought_short_queue = true;
    s->short_queue->facts.missing = false;
    (void)headroom_ask(s->short_queue->headroom, true);
}

void short_queue_tick(struct sidecar *s, mono_t now)
{
    struct worker_registry_roles roles = worker_registry_roles(s->registry);
    if (s->short_queue == NULL && (roles.only_short.workers == 0 || !begin(s)))
        return;
    struct short_queue *q = s->short_queue;
    /* A replica in another mode may have created the queue, and may stop before that is empty. */
    if (roles.is_short.workers > q->roles.is_short.workers && q->names.queue[0] != '\0')
        q->facts.missing = false;
    q->roles = roles;
    if (roles.only_short.workers == 0 && q->facts.missing && q->publisher == NULL &&
        q->run == NULL) {
        short_queue_close(s);
        return;
    }
    /* An operator may have deleted the queue for good, so only a worker's status brings it back. */
    bool may_declare = (roles.only_short.workers > 0 || !q->facts.missing) && s->checked &&
                       !s->draining && !headroom_is_absent(s->headroom);
    if (q->decision.is_wanted && may_declare)
        declare(s, now);
    else if (!q->decision.is_wanted && q->jobs != NULL)
        stop_wanting(s);
    short_queue_compare_rules(s);
    short_queue_follow_workers(s);
    /* An idle work queue is counted rarely, but jobs must not be left here for so long. */
    if (s->decision.backoff_for > 0 && (roles.only_short.workers > 0 || q->state.ready > 0))
        short_queue_count(s);
}

void short_queue_close(struct sidecar *s)
{
    struct short_queue *q = s->short_queue;
    if (q == NULL)
        return;
    struct queue_depth_value depth = short_queue_depth(s);
    if (depth.waiting > 0 && depth.consumers == 0 && (q->n_moved == 0 || q->move_has_failed))
        log_event(s->log, LOG_WARN, "work.left", "queue=" LOG_Q " jobs=%" PRIu32 " fix=" LOG_Q,
                  q->names.queue, depth.waiting,
                  "unless a daemon or a short worker will return, run `harbinger work restore`");
    pipeline_follow_short_jobs(s->queue.pipeline, NULL);
    restore_free(q->run);
    short_topology_free(q->declaring);
    marker_set(&q->marker, false);
    publisher_free(q->publisher);
    headroom_free(q->headroom);
    free(q->jobs);
    free(q);
    s->short_queue = NULL;
}
