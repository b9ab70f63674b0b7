/* What must hold for passes, which the daemons' log tells of. Each invariant stands above its check, with its exceptions. */
#include "io/amqp/deaths.h"
#include "io/amqp/redelivered.h"
#include "sim/sidecar/site.h"

#include <string.h>

#define LEAST_PAUSE    (10 * MONO_S)
#define LONGEST_PASS   (8 * MONO_S)
#define RESUMES_WITHIN (2 * MONO_S)

/* ---- what the log tells ---- */

/*
 * rare: a story has no more passes than it allows, which is none if the estimates are right or the queue is only overloaded. A pass
 * follows another only after 10 s, or after the work queue has been empty.
 *
 * - A new process knows of no earlier pass, and a fault can hide one from the other replicas.
 * - Two replicas that begin at once both give up.
 */
static void check_beginning(struct world *w)
{
    struct audit *a = &w->site->audit;
    struct pass_record *p = &a->passes;
    bool is_too_soon = p->ended_at != 0 && w->now - p->ended_at < LEAST_PAUSE &&
                       p->drained_at < p->ended_at && a->troubled_until < p->began_at - LEAST_PAUSE;
    if (p->n_running == 0 && ++p->n > w->site->most_passes)
        world_fail(w, INVARIANT_RARE, "pass number %u begins", p->n);
    if (p->n_running == 0 && is_too_soon)
        world_fail(w, INVARIANT_RARE, "a pass follows another after %d ms",
                   (int)((w->now - p->ended_at) / MONO_MS));
}

static void begin(struct world *w, struct replica *r)
{
    struct pass_record *p = &w->site->audit.passes;
    check_beginning(w);
    process_of(w, r)->is_sorting = true;
    p->n_running++;
    p->began_at = w->now;
    w->site->audit.era++;
}

void passes_end(struct world *w, struct replica *r)
{
    struct pass_record *p = &w->site->audit.passes;
    if (!process_of(w, r)->is_sorting)
        return;
    process_of(w, r)->is_sorting = false;
    p->n_running--;
    p->ended_at = w->now;
}

void passes_on_log(struct world *w, struct replica *r, const char *event)
{
    if (strcmp(event, "work.sorting") == 0)
        begin(w, r);
    else if (strcmp(event, "work.sorted") == 0)
        passes_end(w, r);
    else if (strcmp(event, "work.restoring") == 0)
        w->site->audit.passes.follow_restore = true;
}

/* ordered: the replicas pause for a pass, but that lasts at most 8 s unless a fault strikes. */
bool passes_excuse_pause(struct world *w)
{
    struct audit *a = &w->site->audit;
    struct pass_record *p = &a->passes;
    if (p->n_running > 0 && w->now - mono_max(p->began_at, a->troubled_until) > LONGEST_PASS)
        world_fail(w, INVARIANT_ORDERED, "a pass does not end");
    return p->n_running > 0 || (p->ended_at != 0 && w->now - p->ended_at <= RESUMES_WITHIN);
}

/* ---- moved jobs ---- */

static bool has_header(const struct props *props, const char *name)
{
    struct header h;
    return props_header(props, text_of(name), &h);
}

bool passes_have_moved(const struct props *props)
{
    return has_header(props, X_HARBINGER_ARRIVED);
}

/* A fault at a fixed time would rarely meet the few round trips in which the jobs are moved. */
void passes_on_routed(struct world *w, struct replica *r, const struct content *c)
{
    struct site *site = w->site;
    struct props props;
    props_parse(&props, c->props);
    if (!passes_have_moved(&props))
        return;
    check_move(w, r, c);
    if (++site->audit.passes.n_moved != site->ambush.after_jobs)
        return;
    struct incident f = site->ambush.incident;
    f.from += w->now;
    f.replica = f.replica != NULL ? f.replica : r;
    incident_plan(w, f);
}

static bool is_marked_by_package(const struct world *w, const struct checkout *d,
                                 const struct props *props)
{
    if (is_work_queue(w, d->entry.queue))
        return is_marked_in_work(props);
    return is_marked_in_intake(props) ||
           (is_back_exchange(d->entry.content->exchange) && has_header(props, X_DEATH));
}

/*
 * unmarked: no pass marks a job as redelivered.
 *
 * - A fault can, and so can a worker, or a mover that meets a job which it cannot move.
 * - So can any burst of jobs that overruns a small intake.window_bytes.
 *
 * intact: a job that a worker has returned is marked when it comes again, by RabbitMQ or by the header that a package reads.
 *
 * - A retry is a new job, and so is the second message of a job that a fault has repeated.
 */
static void check_mark(struct world *w, const struct checkout *d, const struct props *props)
{
    const struct audit *a = &w->site->audit;
    int job = NUMBER(w, tasks, d->entry.task);
    bool is_marked = d->entry.n_returns > 0 || is_marked_by_package(w, d, props);
    if (is_marked && w->site->promise.from != 0 && a->troubled_until <= START &&
        w->window_bytes > SMALL_WINDOW)
        world_fail(w, INVARIANT_UNMARKED, "job %d comes as a redelivery", job);
    if (!is_marked && a->endings[job].n_worker_returns > 0 && d->entry.task->n_failed == 0 &&
        a->jobs[job].n_excused == 0)
        world_fail(w, INVARIANT_INTACT, "job %d has lost its mark as redelivered", job);
}

/*
 * intact: a worker that gets a moved job from the intake sees its producer's address, and no priority. A package restores the address
 * of a job that has come through the way back.
 *
 * - A retry or a restore has given the job another address before the pass.
 * - A job that was forwarded with x-harbinger-priority has the intake's default priority, as it has from the work queue.
 */
void check_moved(struct world *w, const struct checkout *d)
{
    const struct content *c = d->entry.content, *own = &d->entry.task->content;
    const struct audit *a = &w->site->audit;
    int job = NUMBER(w, tasks, d->entry.task);
    struct props props;
    props_parse(&props, c->props);
    check_mark(w, d, &props);
    check_unchanged(w, d, &props);
    if (is_work_queue(w, d->entry.queue) || !passes_have_moved(&props) ||
        d->entry.task->n_failed > 0 || a->passes.follow_restore)
        return;
    bool is_restored = is_back_exchange(c->exchange) && d->taker->rejects_dead_jobs;
    struct text exchange =
        is_restored ? props_header_text(&props, text_of(X_HARBINGER_EXCHANGE)) : c->exchange;
    bool has_priority = props_number(&props, PROP_PRIORITY) >= 0 &&
                        props_header_text(&props, text_of(X_HARBINGER_PRIORITY)).n == 0;
    if (!text_equal(exchange, own->exchange) || !text_equal(c->routing_key, own->routing_key) ||
        has_priority)
        world_fail(w, INVARIANT_INTACT, "job %d has changed in a pass", job);
}
