/* The application: its producer, its workers and its retry loop. On the plain queue, every worker consumes only the intake. */
#include "core/pipeline/id.h"
#include "io/amqp/header_names.h"
#include "queue/queue_impl.h"
#include "sim/sidecar/figures/figures.h"
#include "sim/sidecar/short.h"

#include <stdio.h>
#include <stdlib.h>

#define REQUEUES_AFTER (5 * MONO_MS)
#define TELLS_EVERY    (2 * MONO_S)

static struct member *member_of(const struct world *w, const struct worker *k)
{
    return &w->site->members[k - w->workers];
}

/* ---- the producer ---- */

static void produce(struct world *w, const struct action *e)
{
    for (; w->n_published < w->n_tasks; w->n_published++) {
        struct task *t = &w->tasks[w->n_published];
        mono_t at = mono_max(t->due_at, w->rabbit.alarm_until);
        if (at > w->now) {
            if (at != MONO_NEVER)
                world_at(w, at, *e);
            return;
        }
        TRACE(w, "job %u is published", w->n_published);
        t->n_dropped += !rabbit_publish(w, &w->rabbit, t, &t->content);
    }
}

void fleet_plan_jobs(struct world *w)
{
    world_at(w, START, (struct action){.run = produce});
}

/* ---- the retry loop ---- */

static void retry(struct world *w, const struct action *e)
{
    struct task *t = e->object;
    struct content *c = content_dead_letter(w, e->content);
    if (w->site->retry_loop == RETRY_TO_INTAKE)
        c->routing_key = text_of(QUEUE_NAME);
    TRACE(w, "job %d is retried", NUMBER(w, tasks, t));
    if (w->site->book != NULL)
        ledger_note_retry(w, t);
    (void)rabbit_publish(w, rabbit_named(w, c->routing_key), t, c);
    t->n_messages--;
}

void fleet_retry(struct world *w, struct entry e)
{
    world_at(w, w->now + w->site->retries_after,
             (struct action){.run = retry, .object = e.task, .content = e.content});
}

/* ---- jobs ---- */

static handler finish;

static void close_channel(struct world *w, struct worker *k)
{
    if (k->session != NULL)
        rabbit_send_close(w, k->session);
    k->session = NULL;
    k->epoch++;
    *member_of(w, k) = (struct member){0};
}

static struct conduct *conduct_of(const struct world *w, const struct task *t)
{
    return &w->site->conducts[t - w->tasks];
}

static bool is_requeued(const struct conduct *c)
{
    return c->n_requeued < c->n_requeues;
}

static enum settlement settlement_for(const struct world *w, struct task *t)
{
    struct conduct *c = conduct_of(w, t);
    if (is_requeued(c)) {
        c->n_requeued++;
        return SETTLES_REQUEUE;
    }
    bool fails = t->n_failed < t->n_fails;
    t->n_failed += fails;
    return fails || c->is_rejected ? SETTLES_DISCARD : SETTLES_ACK;
}

static void start(struct world *w, struct worker *k)
{
    const struct task *t = member_of(w, k)->jobs[0]->entry.task;
    mono_t at = w->now + (w->site->book != NULL ? actors_begin_job(w, k) : 0);
    member_of(w, k)->started_at = at;
    world_at(w, at + (is_requeued(conduct_of(w, t)) ? REQUEUES_AFTER : t->takes),
             (struct action){.run = finish, .object = k, .epoch = &k->epoch});
}

/* The report reaches every daemon at once. Only the seeds about the figures lose it without a link. This stands for queue/learn/report_inbox.c. */
static void report(struct world *w, const struct entry *e, enum settlement how)
{
    struct props props;
    props_parse(&props, e->content->props);
    struct report r = {.id = props_header_text(&props, text_of(X_HARBINGER_ID)),
                       .duration_ms =
                           mono_to_ms(how == SETTLES_REQUEUE ? REQUEUES_AFTER : e->task->takes),
                       .has_duration = true,
                       .outcome = how == SETTLES_ACK ? REPORT_OK : REPORT_ERROR};
    if (!w->site->has_reports || !is_work_queue(w, e->queue))
        return;
    r.key = id_cut_key(&r.id);
    w->site->audit.has_reported_failure |= r.outcome != REPORT_OK;
    FOR_EACH_REPLICA (to, w)
        if (to->is_running && (w->site->book == NULL || to->consume.is_up))
            pipeline_report(process_of(w, to)->queue->pipeline, &r, w->now);
}

/* The ack and the report wait until RabbitMQ answers. */
static void finish(struct world *w, const struct action *e)
{
    struct worker *k = e->object;
    struct member *m = member_of(w, k);
    mono_t due_at = mono_max(w->rabbit.silent_until, m->hangs_until);
    if (w->now < due_at) {
        world_at(w, due_at, *e);
        return;
    }
    const struct checkout *d = m->jobs[0];
    enum settlement how = settlement_for(w, d->entry.task);
    rabbit_send_settlement(w, k->session, d->tag, how);
    report(w, &d->entry, how);
    if (w->site->book != NULL)
        ledger_note_end(w, k, d->entry.task, how);
    m->n_jobs--;
    for (unsigned i = 0; i < m->n_jobs; i++)
        m->jobs[i] = m->jobs[i + 1];
    if (m->role == ROLE_NONE)
        close_channel(w, k);
    else if (m->n_jobs > 0)
        start(w, k);
}

void worker_on_delivery(struct world *w, const struct action *e)
{
    const struct checkout *d = e->object;
    struct worker *k = d->taker->session->connection->worker;
    struct member *m = member_of(w, k);
    if (k->session != d->taker->session)
        return;
    TRACE(w, "worker %d gets job %d from the %s", NUMBER(w, workers, k),
          NUMBER(w, tasks, d->entry.task),
          d->entry.queue == w->work          ? "work queue"
          : d->entry.queue == w->short_queue ? "short queue"
                                             : "intake");
    check_deadline(w, d);
    check_moved(w, d);
    check_dead_delivery(w, d);
    check_short_delivery(w, d);
    /* Only a worker of both queues has a package. */
    if (d->taker->rejects_dead_jobs && deaths_is_dead(d->entry.content)) {
        rabbit_send_settlement(w, k->session, d->tag, SETTLES_DISCARD);
        return;
    }
    expiry_note_delivery(w, d->entry.task);
    if (m->n_jobs == ARRAY_SIZE(m->jobs))
        abort();
    m->jobs[m->n_jobs++] = d;
    if (m->n_jobs == 1)
        start(w, k);
}

void worker_on_refusal(struct world *w, const struct action *e)
{
    world_fail(w, INVARIANT_CONNECTED, "RabbitMQ refuses a worker");
}

/* No worker waits for this answer. */
void worker_on_cancel_ok(struct world *w, const struct action *e)
{
}

/* No worker polls. */
void worker_on_empty(struct world *w, const struct action *e)
{
    abort();
}

/* ---- coming and going ---- */

static void subscribe(struct world *w, const struct action *e)
{
    struct worker *k = e->object;
    struct member *m = member_of(w, k);
    if (m->role == ROLE_NONE)
        return;
    struct taker *s = m->takers[m->n_takers++] = world_alloc(w, sizeof *s);
    *s = (struct taker){.queue = e->queue,
                        .session = k->session,
                        .prefetch = w->site->prefetch,
                        .rejects_dead_jobs = m->role == ROLE_BOTH && !is_work_queue(w, e->queue)};
    session_up(w, k->session, (struct action){rabbit_on_consume, s, .need = NEEDS_QUEUE});
}

void fleet_subscribe(struct world *w, struct worker *k, struct rabbit *q)
{
    subscribe(w, &(struct action){.object = k, .queue = q});
}

void fleet_unsubscribe(struct world *w, struct worker *k, const struct rabbit *q)
{
    struct member *m = member_of(w, k);
    for (unsigned i = m->n_takers; i-- > 0;) {
        if (m->takers[i]->queue != q)
            continue;
        session_up(w, k->session,
                   (struct action){rabbit_on_cancel, m->takers[i], .need = NEEDS_QUEUE});
        m->takers[i] = m->takers[--m->n_takers];
    }
}

/* Only the stories about a short worker need these members. */
static void describe_role(const struct world *w, const struct worker *k, char *out, size_t size)
{
    const struct member *m = member_of(w, k);
    struct props props = {0};
    if (m->n_jobs > 0)
        props_parse(&props, m->jobs[0]->entry.content->props);
    struct text id =
        m->n_jobs > 0 ? props_header_text(&props, text_of(X_HARBINGER_ID)) : text_of("");
    snprintf(out, size,
             ", \"prefetch\": %u, \"consumers\": %d, \"only\": \"%s\", \"is_short\": %s, "
             "\"running\": [{\"id\": \"%.*s\", \"running_ms\": %d}]",
             w->site->prefetch, m->role != ROLE_NONE, m->only_short ? "short" : "",
             w->site->shorts->roles[k - w->workers].is_short ? "true" : "false", (int)id.n,
             id.n > 0 ? id.p : "", (int)((w->now - m->started_at) / MONO_MS));
}

static void tell_status(struct world *w, const struct action *e)
{
    char status[512], role[384] = "";
    const struct member *m = member_of(w, e->object);
    if (w->site->shorts != NULL)
        describe_role(w, e->object, role, sizeof role);
    snprintf(status, sizeof status,
             "{\"name\": \"%d\", \"queues\": [{\"queue\": \"" QUEUE_NAME "\", \"slots\": 1%s}]}",
             NUMBER(w, workers, (struct worker *)e->object), role);
    FOR_EACH_REPLICA (r, w) {
        struct queue *q = process_of(w, r)->queue;
        if (r->is_running && !(m->is_frozen && w->now < m->hangs_until))
            q->ops->hear_worker(q, text_of(status));
    }
    world_at(w, w->now + TELLS_EVERY, *e);
}

/* A worker has the same link in both runs. At a full queue, a difference of microseconds decides which job is dropped. */
static void connect_worker(struct world *w, struct worker *k)
{
    k->connection.worker = k;
    connection_open(w, &k->connection);
    const struct worker *twin = is_plain(w) ? &w->rival->workers[k - w->workers] : k;
    if (twin->connection.worker != NULL)
        k->connection.latency = twin->connection.latency;
}

static void arrive(struct world *w, const struct action *e)
{
    static const char *const words[] = {[ROLE_INTAKE] = "the intake",
                                        [ROLE_BOTH] = "both queues",
                                        [ROLE_WORK] = "the work queue",
                                        [ROLE_SHORT] = "short jobs"};
    struct worker *k = e->object;
    enum role role = is_plain(w) ? ROLE_INTAKE : e->a;
    TRACE(w, "WORKER %d comes for %s", NUMBER(w, workers, k), words[role]);
    close_channel(w, k);
    check_staffing(w);
    if (!k->connection.is_open)
        connect_worker(w, k);
    k->session = session_new(w, &k->connection);
    member_of(w, k)->role = role == ROLE_SHORT ? ROLE_BOTH : role;
    member_of(w, k)->only_short = role == ROLE_SHORT;
    subscribe(w, &(struct action){.object = k, .queue = role == ROLE_WORK ? w->work : &w->rabbit});
    if (role == ROLE_BOTH)
        world_at(w, w->now + e->b * MONO_US,
                 (struct action){subscribe, k, .queue = w->work, .epoch = &k->epoch});
    if (role == ROLE_SHORT)
        short_role_begin(w, k);
    if (member_of(w, k)->role == ROLE_BOTH && w->site->has_statuses)
        tell_status(w, &(struct action){tell_status, k, .epoch = &k->epoch});
    check_staffing(w);
}

static void depart(struct world *w, const struct action *e)
{
    struct worker *k = e->object;
    struct member *m = member_of(w, k);
    bool is_killed = e->a;
    TRACE(w, "WORKER %d %s", NUMBER(w, workers, k), is_killed ? "is killed" : "leaves");
    m->role = ROLE_NONE;
    if (is_killed || m->n_jobs == 0)
        close_channel(w, k);
    while (m->n_takers > 0)
        session_up(
            w, k->session,
            (struct action){rabbit_on_cancel, m->takers[--m->n_takers], .need = NEEDS_QUEUE});
    check_staffing(w);
}

void fleet_plan_arrival(struct world *w, mono_t at, unsigned worker, enum role role, mono_t lag)
{
    world_at(
        w, at,
        (struct action){arrive, &w->workers[worker], .a = role, .b = (uint32_t)(lag / MONO_US)});
    w->calm_at = mono_max(w->calm_at, at);
}

static void hang(struct world *w, const struct action *e)
{
    struct member *m = member_of(w, e->object);
    TRACE(w, "WORKER %d hangs", NUMBER(w, workers, (struct worker *)e->object));
    m->hangs_until = w->now + e->a * MONO_MS;
    m->is_frozen = e->b;
}

void fleet_plan_hang(struct world *w, mono_t at, unsigned worker, mono_t lasts, bool is_frozen)
{
    world_at(w, at,
             (struct action){hang, &w->workers[worker], .a = (uint32_t)(lasts / MONO_MS),
                             .b = is_frozen});
    w->calm_at = mono_max(w->calm_at, at + lasts);
}

void fleet_plan_departure(struct world *w, mono_t at, unsigned worker, bool is_killed)
{
    world_at(w, at, (struct action){depart, &w->workers[worker], .a = is_killed});
    w->calm_at = mono_max(w->calm_at, at);
}
