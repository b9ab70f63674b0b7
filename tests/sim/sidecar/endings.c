/*
 * What must hold for jobs that die. A job can die at another moment than on the plain queue, and so under another policy. Each death
 * is therefore judged by the rules that the intake has when it happens, and the comparison with the plain queue accepts only the
 * deaths that were due.
 */
#include "io/amqp/header_names.h"
#include "sim/sidecar/site.h"

#include <string.h>

enum { LEAST_SAFE_LIMIT = 10 }; /* the delivery limit that the manual asks for */
enum { MOST_BY_DAEMONS = LEAST_SAFE_LIMIT / 2 };

static struct ending *ending_of(const struct world *w, const struct task *t)
{
    return &w->site->audit.endings[t - w->tasks];
}

/*
 * lifetime: a job does not expire before it has waited for the intake's TTL, and it has that TTL in the work queue too.
 *
 * - A daemon gives a job the TTL that it knows when it forwards the job. That can be one that ended up to 5 s before the job was
 *   published, or one that began while the job waited in the intake.
 * - The work queue's own TTL stands in for one that is at most 1% shorter.
 */
static void check_expiry(struct world *w, const struct task *t)
{
    mono_t age = w->now - t->due_at;
    mono_t ttl = rules_shortest_ttl(w, t->due_at - LEARNS_WITHIN);
    if (age + MONO_MS < mono_min(ttl, content_expiration(&t->content)))
        world_fail(w, INVARIANT_LIFETIME, "job %d expires after only %d ms", NUMBER(w, tasks, t),
                   (int)(age / MONO_MS));
}

void check_deadline(struct world *w, const struct checkout *d)
{
    const struct task *t = d->entry.task;
    mono_t ttl = rules_longest_ttl(w, t->due_at - LEARNS_WITHIN);
    mono_t latest = mono_add(mono_add(w->now, ttl), ttl / 99 + MONO_MS);
    if (is_work_queue(w, d->entry.queue) && d->entry.expires_at > latest)
        world_fail(w, INVARIANT_LIFETIME, "job %d has lost its TTL", NUMBER(w, tasks, t));
}

void check_death(struct world *w, const struct entry *e, enum cause cause)
{
    if (cause != CAUSE_EXPIRED)
        return;
    check_expiry(w, e->task);
    ending_of(w, e->task)->was_due = true;
}

/*
 * kept: a daemon rejects only jobs that have died in the work queue. RabbitMQ drops a dead job only while the intake has no
 * dead-letter exchange.
 *
 * intact: otherwise the job goes to the exchange that the intake has at that moment, with its own routing key.
 */
void check_rejection(struct world *w, const struct checkout *d)
{
    const struct task *t = d->entry.task;
    bool is_daemon = d->taker->session->channel != NULL;
    bool is_dead = (is_daemon || d->taker->rejects_dead_jobs) && deaths_is_dead(d->entry.content);
    if (is_daemon && !is_dead)
        world_fail(w, INVARIANT_KEPT, "a daemon discards job %d", NUMBER(w, tasks, t));
    if (is_dead || !w->site->conducts[t - w->tasks].is_rejected)
        return;
    /* The job has taken a worker's time, so `prompt` counts it as finished. */
    struct audit *a = &w->site->audit;
    if (ending_of(w, t)->n_rejections++ == 0)
        a->done_at[a->n_done++] = a->staffed_for;
}

static void check_destination(struct world *w, const struct entry *e, const char *exchange)
{
    const char *wanted = rules_in_force(w, &w->rabbit).exchange;
    struct text key = e->content->routing_key, own = e->task->content.routing_key;
    int job = NUMBER(w, tasks, e->task);
    if (wanted == NULL)
        return;
    if (exchange == NULL)
        world_fail(w, INVARIANT_KEPT, "job %d is dropped, and the intake would keep it", job);
    else if (strcmp(exchange, wanted) != 0)
        world_fail(w, INVARIANT_INTACT, "job %d goes to `%s`, not to `%s`", job, exchange, wanted);
    else if (!text_equal(key, own))
        world_fail(w, INVARIANT_INTACT, "job %d ends with the routing key `%.*s`", job, (int)key.n,
                   key.p);
}

/*
 * run: every job that the plain queue finishes is finished, unless the intake's TTL or delivery limit has ended it.
 *
 * - Below a delivery limit of 10, any job may reach that limit if a worker consumes only the work queue. The daemons cannot step
 *   aside then.
 * - Otherwise the workers' returns must have used the limit up. From 10 on, a daemon that loses the job or gives it back during a
 *   fault or a stop counts as a worker does, but for at most five deliveries.
 * - A work queue that has the intake's own exchange sends a job there at its own limit, although a policy may allow more.
 * - A full intake loses other jobs than the plain queue. So it must only lose no more.
 */
void check_lost_delivery(struct world *w, const struct checkout *d)
{
    struct ending *ending = ending_of(w, d->entry.task);
    if (d->taker->session->channel == NULL)
        ending->n_worker_returns++;
    else if (w->now <= w->site->audit.troubled_until && ending->n_daemon_returns < MOST_BY_DAEMONS)
        ending->n_daemon_returns++;
}

/* The requeues that replay a job's deliveries only repeat the workers' returns. */
void check_requeue(struct world *w, const struct checkout *d)
{
    bool replays = d->taker->session->channel != NULL &&
                   is_back_exchange(d->entry.content->exchange) &&
                   d->entry.n_returns < ending_of(w, d->entry.task)->n_worker_returns;
    if (!replays)
        check_lost_delivery(w, d);
}

static bool has_worker_of_only_the_work_queue(const struct site *site)
{
    for (const struct member *m = site->members; m < site->members + MAX_WORKERS; m++)
        if (m->role == ROLE_WORK)
            return true;
    return false;
}

static bool has_used_up_limit(const struct world *w, const struct entry *e, const char *exchange)
{
    const struct ending *ending = ending_of(w, e->task);
    unsigned limit = (exchange != NULL ? e->queue : &w->rabbit)->delivery_limit;
    if (w->rabbit.delivery_limit < LEAST_SAFE_LIMIT)
        return has_worker_of_only_the_work_queue(w->site) || ending->n_worker_returns > limit;
    return ending->n_worker_returns + ending->n_daemon_returns > limit;
}

void check_end(struct world *w, const struct entry *e, enum cause cause, const char *exchange)
{
    struct ending *ending = ending_of(w, e->task);
    ending->n_ends++;
    if (cause == CAUSE_DELIVERY_LIMIT && has_used_up_limit(w, e, exchange))
        ending->was_due = true;
    check_destination(w, e, exchange);
}

static bool is_served(const struct world *w, unsigned job)
{
    return w->tasks[job].n_done > 0 || w->site->audit.endings[job].n_rejections > 0;
}

static void compare_losses(struct world *w, const struct world *plain)
{
    unsigned n = 0, n_plain = 0;
    for (unsigned i = 0; i < w->n_tasks; i++) {
        bool is_lost = !is_served(w, i) && !w->site->audit.endings[i].was_due;
        n += !is_lost;
        n_plain += is_served(plain, i);
        if (is_lost && is_served(plain, i) && w->rabbit.max_length == 0)
            world_fail(w, INVARIANT_RUN, "job %u runs only on the plain queue", i);
    }
    if (n < n_plain)
        world_fail(w, INVARIANT_RUN, "%u jobs are finished, and %u on the plain queue", n, n_plain);
}

/* once: a job that dies ends once, and the application rejects it once. The excuses are those in invariants.c. */
static void check_repeated_ends(struct world *w)
{
    const struct audit *a = &w->site->audit;
    for (unsigned i = 0; i < w->n_tasks; i++) {
        unsigned most = 1 + a->jobs[i].n_excused, n_ends = a->endings[i].n_ends;
        if (w->tasks[i].n_done + n_ends > most || a->endings[i].n_rejections > most)
            world_fail(w, INVARIANT_ONCE,
                       "job %u is finished %u times, is rejected %u times and ends %u times", i,
                       w->tasks[i].n_done, a->endings[i].n_rejections, n_ends);
    }
}

void check_endings(struct world *w, const struct world *plain)
{
    check_repeated_ends(w);
    compare_losses(w, plain);
}
