/* Workers, and a model of what the proxy does for them (io/proxy/move.h). A worker runs all of its jobs side by side. */
#include "sim/rabbit.h"

static void later(struct world *w, struct worker *k, mono_t after, struct event e)
{
    e.host = k->replica;
    e.epoch = &k->epoch;
    world_at(w, w->now + after, e);
}

static bool is_passed(const struct worker *k)
{
    return k->kind != WORKER_BOUND && (k->replica == NULL || k->replica->decision.passes);
}

static bool has_local_room(const struct worker *k)
{
    return k->is_connected && k->kind != WORKER_POLLER && k->form == FORM_LOCAL &&
           k->n_jobs < k->prefetch;
}

/* ---- jobs ---- */

static handler poll;

static void on_finished(struct world *w, const struct event *e)
{
    struct delivery *d = e->object;
    struct worker *k = d->worker;
    struct job *j = d->message.job;
    TRACE(w, "worker %d finishes job %d", NUMBER(w, workers, k), NUMBER(w, jobs, j));
    w->n_settled += !j->is_settled;
    j->is_settled = true;
    if (k->n_jobs-- == k->prefetch)
        k->room_since = w->now;
    if (d->subscription->connection == &k->connection) {
        connection_up(w, &k->connection, rabbit_on_ack, d);
        d->subscription->n_unsettled--;
        connection_tidy(d->subscription);
    } else {
        intake_finish(w, k->replica, d);
        replica_touch(w, k->replica);
    }
    if (k->kind == WORKER_POLLER)
        later(w, k, MONO_MS, (struct event){.run = poll, .object = k});
    else if (k->replica != NULL)
        workers_serve(w, k->replica);
}

/* Once the faults are over, short jobs bring the run to its end. */
static void start(struct world *w, struct worker *k, struct delivery *d)
{
    struct job *j = d->message.job;
    TRACE(w, "worker %d starts job %d%s", NUMBER(w, workers, k), NUMBER(w, jobs, j),
          d->subscription->connection == &k->connection ? " from RabbitMQ" : "");
    d->worker = k;
    k->n_jobs++;
    k->room_since = w->now;
    check_start(w, j);
    later(w, k, w->now < w->calm_at ? j->takes : 20 * MONO_MS,
          (struct event){.run = on_finished, .object = d});
}

void workers_serve(struct world *w, struct replica *r)
{
    for (unsigned n_skipped = 0;
         n_skipped < w->n_workers && r->intake.n[HELD_WAITING] + r->intake.n_lost > 0;
         n_skipped++) {
        r->turn = r->turn + 1 < w->n_workers ? r->turn + 1 : 0;
        struct worker *k = &w->workers[r->turn];
        if (k->replica != r || !has_local_room(k))
            continue;
        struct delivery *d = intake_pull(w, r, k);
        if (d == NULL)
            return;
        start(w, k, d);
        replica_touch(w, r);
        n_skipped = (unsigned)-1;
    }
}

void worker_on_delivery(struct world *w, const struct event *e)
{
    struct delivery *d = e->object;
    struct worker *k = d->subscription->connection->worker;
    if (!d->is_unacked || !k->is_connected)
        return;
    d->has_arrived = d->may_repeat = true;
    d->subscription->n_unsettled++;
    if (k->is_getting)
        connection_know(w, d->subscription);
    k->is_getting = false;
    if (k->replica != NULL)
        k->replica->seen.are_watched = true;
    start(w, k, d);
}

/* ---- polling ---- */

static void poll(struct world *w, const struct event *e)
{
    struct worker *k = e->object;
    struct replica *r = k->replica;
    if (r != NULL) {
        r->seen.has_polled = true;
        replica_touch(w, r);
    }
    if (r == NULL || r->decision.passes) {
        k->is_getting = true;
        connection_up(w, &k->connection, rabbit_on_get, &k->connection);
        return;
    }
    struct delivery *d = intake_pull(w, r, k);
    if (d != NULL) {
        start(w, k, d);
        intake_adjust(w, r);
    } else {
        r->seen.has_room = true;
        later(w, k, k->polls_every, *e);
    }
}

void worker_on_empty(struct world *w, const struct event *e)
{
    struct worker *k = e->object;
    k->is_getting = false;
    if (k->is_connected)
        later(w, k, k->polls_every, (struct event){.run = poll, .object = k});
}

/* ---- the two forms of a consumer ---- */

static void move(struct world *w, struct worker *k)
{
    if (!k->is_connected || k->kind != WORKER_CONSUMER)
        return;
    if (k->form == FORM_LOCAL && is_passed(k)) {
        k->form = FORM_REAL;
        k->subscription = world_subscription(w, &k->connection, k->prefetch);
        k->subscription->is_exclusive = k->is_exclusive;
        connection_know(w, k->subscription);
        connection_up(w, &k->connection, rabbit_on_consume, k->subscription);
    } else if (k->form == FORM_REAL && !is_passed(k)) {
        k->form = FORM_JOINING;
        connection_up(w, &k->connection, rabbit_on_cancel, k->subscription);
    }
}

void workers_move(struct world *w, struct replica *r)
{
    FOR_EACH_WORKER (k, w)
        if (k->replica == r)
            move(w, k);
}

void worker_on_cancel_ok(struct world *w, const struct event *e)
{
    struct subscription *s = e->object;
    struct worker *k = s->connection->worker;
    if (!k->is_connected)
        return;
    s->has_ended = true;
    connection_tidy(s);
    k->form = FORM_LOCAL;
    move(w, k);
    workers_serve(w, k->replica);
}

void worker_on_refusal(struct world *w, const struct event *e)
{
    const struct subscription *s = e->object;
    if (s->connection->worker->is_connected)
        world_fail(w, INVARIANT_CONNECTED, "RabbitMQ refuses worker %d",
                   NUMBER(w, workers, s->connection->worker));
}

/* ---- coming and going ---- */

static void arrive(struct world *w, struct worker *k)
{
    k->connection.replica = k->replica;
    k->connection.worker = k;
    connection_open(w, &k->connection);
    k->form = FORM_LOCAL;
    k->connected_at = k->room_since = w->now;
    move(w, k);
    if (k->kind == WORKER_POLLER)
        later(w, k, 0, (struct event){.run = poll, .object = k});
}

static void depart(struct world *w, struct worker *k)
{
    k->epoch++;
    k->n_jobs = 0;
    k->is_getting = false;
    k->connection.n_known = 0;
    connection_up(w, &k->connection, rabbit_on_close, &k->connection);
    if (k->replica != NULL && k->replica->is_running)
        intake_take_back(w, k->replica, k);
}

void worker_review(struct world *w, struct worker *k)
{
    struct replica *r = k->replica;
    bool is_wanted = k->n_absences == 0 &&
                     (r == NULL || (r->is_running && (k->is_connected || !r->is_stopping)));
    if (is_wanted == k->is_connected)
        return;
    TRACE(w, "worker %d %s", NUMBER(w, workers, k), is_wanted ? "comes" : "goes");
    k->is_connected = is_wanted;
    (is_wanted ? arrive : depart)(w, k);
    if (r != NULL && r->is_running) {
        workers_serve(w, r);
        replica_touch(w, r);
    }
}

struct hold_workers workers_facts(struct world *w, const struct replica *r)
{
    struct hold_workers f = r->seen;
    f.in_flight = r->intake.n[HELD_RUNNING];
    for (unsigned at = 0; r->intake.n_lost > 0 && at < r->intake.n_held; at++)
        f.in_flight += r->intake.held[at]->tag == NULL && r->intake.held[at]->state == HELD_RUNNING;
    f.slots = f.in_flight;
    FOR_EACH_WORKER (k, w) {
        if (k->replica != r || !k->is_connected)
            continue;
        f.counted += may_be_quorum(&w->rabbit) ? k->connection.n_known + k->is_getting
                                               : k->form != FORM_LOCAL;
        f.slots += has_local_room(k) ? k->prefetch - k->n_jobs : 0;
        f.has_bound = f.has_bound || k->kind == WORKER_BOUND;
        if (k->kind != WORKER_CONSUMER)
            continue;
        f.local += k->form != FORM_REAL;
        f.passed += k->form == FORM_REAL;
        f.has_exclusive = f.has_exclusive || k->is_exclusive;
        f.has_room = f.has_room || has_local_room(k);
    }
    return f;
}
