/* What must hold with a short worker. Each invariant stands above its check, with its exceptions. */
#include "io/amqp/redelivered.h"
#include "sim/sidecar/short.h"

#define IDLES_FOR     (10 * MONO_S)
#define MOVED_WITHIN  (9 * MONO_S)
#define STANDS_FOR    (15 * MONO_S)
#define STARTS_WITHIN (2 * MONO_S) /* a daemon */

static bool has_daemon(struct world *w)
{
    FOR_EACH_REPLICA (r, w)
        if (r->is_running && !r->is_stopping && r->consume.connection.is_open)
            return true;
    return false;
}

static bool has_ordinary_worker(const struct site *site)
{
    for (const struct member *m = site->members; m < site->members + MAX_WORKERS; m++)
        if (m->role != ROLE_NONE && !m->only_short)
            return true;
    return false;
}

/*
 * busy: no short worker idles for 10 s while jobs wait in the intake or the work queue, if there is no daemon or no other worker. The
 * same holds once the daemons can know of another reason not to keep its slot.
 */
static void check_busy(struct world *w)
{
    struct short_site *s = w->site->shorts;
    bool is_needed = !has_daemon(w) || !has_ordinary_worker(w->site) ||
                     (s->hindered_from != 0 && w->now >= s->hindered_from);
    bool jobs_wait = w->rabbit.n_ready + w->work->n_ready > 0;
    for (unsigned i = 0; i < MAX_WORKERS; i++) {
        const struct member *m = &w->site->members[i];
        if (!is_needed || !jobs_wait || !m->only_short || m->role == ROLE_NONE || m->n_jobs > 0)
            s->idle_since[i] = w->now;
        if (w->now - s->idle_since[i] > IDLES_FOR)
            world_fail(w, INVARIANT_BUSY, "worker %u idles while jobs wait", i);
    }
}

static bool has_worker(const struct rabbit *q)
{
    for (unsigned i = 0; i < q->n_live; i++)
        if (q->live[i]->session->channel == NULL)
            return true;
    return false;
}

/*
 * empty: the short queue has no job 9 s after its last worker has gone, and it never stands still for 15 s.
 *
 * - That takes a daemon, so the time begins anew with each start and each fault.
 */
static void check_short_queue(struct world *w)
{
    struct short_site *s = w->site->shorts;
    if (!has_daemon(w))
        s->daemon_since = w->now + STARTS_WITHIN;
    if (has_worker(&s->queue) || s->queue.n_ready == 0)
        s->consumed_at = w->now;
    if (s->queue.n_ready == 0 || s->queue.n_ready < s->n_ready)
        s->served_at = w->now;
    s->n_ready = s->queue.n_ready;
    mono_t able_since = mono_max(s->daemon_since, w->site->audit.troubled_until);
    if (w->now - mono_max(s->consumed_at, able_since) > MOVED_WITHIN)
        world_fail(w, INVARIANT_EMPTY, "%u jobs stay in a short queue without workers", s->n_ready);
    if (w->now - mono_max(s->served_at, able_since) > STANDS_FOR)
        world_fail(w, INVARIANT_EMPTY, "%u jobs stay behind a short worker", s->n_ready);
}

static void note_problems(struct world *w)
{
    FOR_EACH_REPLICA (r, w) {
        struct problems list = {.n = 0};
        if (r->is_running)
            queue_list_problems(process_of(w, r)->queue, &list);
        for (const struct problem *p = list.v; p < list.v + list.n; p++)
            w->site->shorts->has_told |= p->id == PROBLEM_SHORT_WORKER;
    }
}

/* silent: nothing is created in shadow mode. */
void check_short_now(struct world *w)
{
    const struct site *site = w->site;
    if (site->shorts == NULL)
        return;
    check_busy(w);
    check_short_queue(w);
    if (site->shorts->must_tell && !site->shorts->has_told)
        note_problems(w);
    if (site->shorts->exists && site->is_shadow &&
        (site->orders_from == 0 || w->now < site->orders_from))
        world_fail(w, INVARIANT_SILENT, "the short queue is created in shadow mode");
}

/*
 * intact: the short queue gets no job of the long kind, and none that has been delivered before.
 *
 * - Wrong estimates can make the kinds alike, and a new daemon may have seen only long jobs. All jobs are short then, so the first
 *   promise is made only in the stories about waits.
 *
 * lifetime: nor does it get one that is to expire within a minute.
 */
void check_short_delivery(struct world *w, const struct checkout *d)
{
    const struct task *t = d->entry.task;
    struct props props;
    if (d->entry.queue != w->short_queue)
        return;
    props_parse(&props, d->entry.content->props);
    if (t->is_long && w->site->shorts->wait_ratio > 0 && t->due_at >= w->site->shorts->from)
        world_fail(w, INVARIANT_INTACT, "long job %d is in the short queue", NUMBER(w, tasks, t));
    if (is_marked_in_work(&props))
        world_fail(w, INVARIANT_INTACT, "job %d is short again", NUMBER(w, tasks, t));
    if (d->entry.expires_at - t->due_at < 59 * MONO_S)
        world_fail(w, INVARIANT_LIFETIME, "job %d could expire in the short queue",
                   NUMBER(w, tasks, t));
}

static double mean_wait_ms(const struct world *w)
{
    double mean_ms = 0;
    unsigned n = 0;
    for (const struct task *t = w->tasks; t < w->tasks + w->n_tasks; t++)
        if (!t->is_long && t->due_at >= w->site->shorts->from)
            mean_ms +=
                (mono_to_ms(w->site->audit.latencies[t - w->tasks] - t->takes) - mean_ms) / ++n;
    return mean_ms;
}

/*
 * faster: the short jobs' mean wait is at most the story's share of what it is with the sidecar and only ordinary workers.
 *
 * silent: a blocker that lasts is reported.
 */
void check_short_end(struct world *w)
{
    const struct short_site *s = w->site->shorts;
    if (s == NULL)
        return;
    if (s->must_tell && !s->has_told)
        world_fail(w, INVARIANT_SILENT, "no replica tells why the short worker runs all jobs");
    if (s->wait_ratio == 0)
        return;
    double ms = mean_wait_ms(w), control_ms = mean_wait_ms(short_play_control(w));
    TRACE(w, "short jobs wait %.0f ms, and %.0f ms without a short worker", ms, control_ms);
    if (ms > s->wait_ratio * control_ms)
        world_fail(w, INVARIANT_FASTER,
                   "short jobs wait %.0f ms, and %.0f ms without a short worker", ms, control_ms);
}
