/* The parts of the application, of the daemon and of RabbitMQ that only these seeds need. */
#include "core/pipeline/saved.h"
#include "io/amqp/header_names.h"
#include "queue/queue_impl.h"
#include "sim/sidecar/figures/figures.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CALLER_THINKS (5 * MONO_MS)
#define RESTS_AFTER   (10 * MONO_S)

/* ---- producers ---- */

/* No job can be published during an outage. */
static mono_t published_at(const struct book *b, mono_t at)
{
    return at >= b->outage.from && at < b->outage.until ? b->outage.until : at;
}

void actors_call_again(struct world *w)
{
    struct book *b = w->site->book;
    if (b->n_callers == 0 || b->first_job + b->n_called == w->n_tasks)
        return;
    w->tasks[b->first_job + b->n_called++].due_at = published_at(b, w->now + CALLER_THINKS);
    fleet_plan_jobs(w);
}

static void plan_jobs(struct world *w)
{
    struct book *b = w->site->book;
    b->n_called = b->n_callers;
    for (unsigned i = b->first_job; i < w->n_tasks; i++) {
        bool is_called_later = b->n_callers > 0 && i >= b->first_job + b->n_callers;
        w->tasks[i].due_at = is_called_later ? MONO_NEVER : published_at(b, w->tasks[i].due_at);
    }
}

/* ---- workers ---- */

/* The other queue is never empty, and gets at least one turn between two jobs of this one. */
mono_t actors_begin_job(struct world *w, const struct worker *k)
{
    struct book *b = w->site->book;
    struct desk *desk = &b->desks[k - w->workers];
    mono_t delay = b->other_job > 0 ? b->other_job - (w->now - desk->ended_at) % b->other_job : 0;
    desk->begins_at = w->now + delay;
    return delay;
}

static void print_running(const struct world *w, unsigned worker, char *out, size_t size)
{
    mono_t running_for = w->now - w->site->book->desks[worker].begins_at;
    out[0] = '\0';
    if (!ledger_is_running(w, worker) || running_for < MONO_S)
        return;
    struct props props;
    props_parse(&props, w->site->members[worker].jobs[0]->entry.content->props);
    struct text id = props_header_text(&props, text_of(X_HARBINGER_ID));
    if (id.n > 0)
        (void)snprintf(out, size, "{\"id\": \"%.*s\", \"running_ms\": %d}", (int)id.n, id.p,
                       (int)(running_for / MONO_MS));
}

/* As in rule 10 of deploy/clients/CONTRACT.md. Returns whether the worker rests. */
static bool print_status(const struct world *w, unsigned worker, char *out, size_t size)
{
    const struct book *b = w->site->book;
    const struct member *m = &w->site->members[worker];
    bool is_busy = ledger_is_running(w, worker);
    bool rests =
        b->other_job == 0 && m->n_jobs == 0 && w->now - b->desks[worker].ended_at >= RESTS_AFTER;
    char running[200], other[80] = "";
    print_running(w, worker, running, sizeof running);
    if (b->other_job > 0)
        (void)snprintf(other, sizeof other, ", {\"queue\": \"other\", \"slots\": 1, \"busy\": %d}",
                       !is_busy);
    (void)snprintf(out, size,
                   "{\"name\": \"%u\", \"rests\": %s, \"queues\": [{\"queue\": \"" QUEUE_NAME
                   "\", \"consumers\": %d, \"slots\": 1, \"prefetch\": 1, \"busy\": %d, "
                   "\"running\": [%s]}%s]}",
                   worker, rests ? "true" : "false", m->n_takers > 1, is_busy, running, other);
    return rests;
}

static void send_status(struct world *w, const char *status)
{
    struct queue *q = process_of(w, w->replicas)->queue;
    if (w->replicas->is_running && w->replicas->consume.is_up && w->now >= w->rabbit.silent_until)
        q->ops->hear_worker(q, text_of(status));
}

static void tell_status(struct world *w, unsigned worker)
{
    const struct member *m = &w->site->members[worker];
    struct book *b = w->site->book;
    char status[512], *told = b->desks[worker].told;
    if (m->role == ROLE_NONE && m->n_jobs == 0) {
        (void)snprintf(status, sizeof status, "{\"name\": \"%u\", \"queues\": []}", worker);
        if (told[0] != '\0' && !b->kills_workers)
            send_status(w, status);
        told[0] = '\0';
        return;
    }
    bool rests = print_status(w, worker, status, sizeof status);
    if (!rests || strcmp(status, told) != 0)
        send_status(w, status);
    memcpy(told, status, sizeof status);
}

static void tell_statuses(struct world *w, const struct action *e)
{
    for (unsigned i = 0; i < MAX_WORKERS; i++)
        tell_status(w, i);
    world_at(w, w->now + MONO_S, *e);
}

/* ---- the daemon ---- */

struct text actors_lessons;

struct text actors_take_snapshot(struct world *w)
{
    struct buf bytes = {0};
    if (saved_encode(process_of(w, w->replicas)->queue->pipeline, "", w->now, &bytes) < 0)
        abort();
    struct text saved = {memcpy(world_alloc(w, bytes.n), bytes.p, bytes.n), bytes.n};
    buf_fini(&bytes);
    return saved;
}

static void save(struct world *w, const struct action *e)
{
    w->site->book->saved = actors_take_snapshot(w);
}

void actors_plan_snapshot(struct world *w, mono_t at)
{
    if (!is_plain(w))
        world_at(w, at, (struct action){.run = save});
}

/* This stands for queue/learn/snapshots.c. */
void actors_on_start(struct world *w, struct replica *r)
{
    struct book *b = w->site->book;
    struct snapshot_loaded loaded;
    struct err err = {0};
    b->started_at = b->compares_from = w->now;
    struct text saved = w->plant == &figures_always_order ? actors_lessons : b->saved;
    if (saved.n > 0 &&
        saved_decode(process_of(w, r)->queue->pipeline, "", w->now, saved, &loaded, &err) < 0)
        abort();
}

/* ---- RabbitMQ ---- */

static void fall_silent(struct world *w, const struct action *e)
{
    mono_t until = w->site->book->outage.until;
    TRACE(w, "FAULT begins: RabbitMQ does not answer");
    w->rabbit.silent_until = w->work->silent_until = w->replicas->cut_until = until;
}

/* After a kill, the workers reconnect. Their acks are lost, so RabbitMQ delivers those jobs again. */
static void come_back(struct world *w, const struct action *e)
{
    TRACE(w, "FAULT ends: RabbitMQ does not answer");
    for (unsigned i = 0; i < MAX_WORKERS && e->a; i++) {
        if (w->site->members[i].role == ROLE_NONE)
            continue;
        w->workers[i].epoch++;
        fleet_plan_arrival(w, w->now, i, ROLE_BOTH, MONO_MS);
    }
    rabbit_dispatch(w);
}

void actors_plan_outage(struct world *w, bool is_killed)
{
    const struct change *c = &w->site->book->outage;
    world_at(w, c->from, (struct action){.run = fall_silent});
    world_at(w, c->until, (struct action){.run = come_back, .a = is_killed});
    if (is_killed)
        incident_plan(w, (struct incident){MISHAP_LINKS, w->replicas, c->from, c->until - c->from});
}

void actors_plan(struct world *w)
{
    plan_jobs(w);
    list_init(&w->site->book->wait_recorders);
    if (!is_plain(w))
        world_at(w, START + MONO_S, (struct action){.run = tell_statuses});
}
