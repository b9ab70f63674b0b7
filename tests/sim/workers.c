/* Workers, and a model of what the proxy does for them (io/proxy/move.h). A worker runs all of its jobs side by side. */
#include "sim/rabbit.h"

static void later(struct world *w, struct worker *k, mono_t after, struct action e)
{
    e.host = k->replica;
    e.epoch = &k->epoch;
    world_at(w, w->now + after, e);
}

/* Returns NULL for a foreign worker, and on the plain queue. */
static struct replica *daemon_of(const struct world *w, const struct worker *k)
{
    return is_plain(w) ? NULL : k->replica;
}

/* It has cancelled, and reconnects when it has finished its jobs. */
static bool has_had_enough(const struct worker *k)
{
    return k->stays_for > 0 && k->n_taken >= k->stays_for;
}

static bool is_passed(const struct world *w, const struct worker *k)
{
    const struct replica *r = daemon_of(w, k);
    if (has_had_enough(k))
        return false;
    return r == NULL ? k->presence == WORKER_PRESENT
                     : k->kind != WORKER_BOUND && r->decision.passes_through;
}

static bool has_local_room(const struct worker *k)
{
    return k->presence != WORKER_AWAY && k->kind != WORKER_POLLER && k->form == FORM_LOCAL &&
           k->n_jobs < k->prefetch && !has_had_enough(k);
}

/* Returns NULL if the worker has left that channel. */
static struct worker *worker_of(const struct session *s)
{
    return s->connection->worker->session == s ? s->connection->worker : NULL;
}

/* ---- jobs ---- */

static handler poll, reconnect;
static void move(struct world *w, struct worker *k);

/* Returns whether the job has failed. */
static bool finish(struct world *w, struct worker *k, struct task *t)
{
    bool fails = t->n_failed < t->n_fails;
    TRACE(w, "worker %d %s job %d", NUMBER(w, workers, k), fails ? "fails" : "finishes",
          NUMBER(w, tasks, t));
    *(fails ? &t->n_failed : &t->n_done) += 1;
    w->ledger.ended_at = w->ledger.offered;
    k->n_jobs--;
    if (has_had_enough(k))
        later(w, k, 0, (struct action){.run = reconnect, .object = k});
    else if (k->kind == WORKER_POLLER)
        later(w, k, 0, (struct action){.run = poll, .object = k});
    else if (daemon_of(w, k) != NULL)
        workers_serve_soon(w, k->replica);
    return fails;
}

static void finish_held(struct world *w, const struct action *e)
{
    struct held *h = e->object;
    held_finish(e->host, h, finish(w, h->worker, h->task));
    replica_touch(w, e->host);
}

static void finish_delivered(struct world *w, const struct action *e)
{
    struct checkout *d = e->object;
    struct worker *k = worker_of(d->taker->session);
    rabbit_send_settlement(w, k->session, d->tag,
                           finish(w, k, d->entry.task) ? SETTLES_REQUEUE : SETTLES_ACK);
    k->n_takers -= --d->taker->n_unsettled == 0 && d->taker->has_ended;
}

static void start(struct world *w, struct worker *k, struct task *t, const struct content *seen,
                  struct action end)
{
    TRACE(w, "worker %d starts job %d%s", NUMBER(w, workers, k), NUMBER(w, tasks, t),
          end.run == finish_held ? "" : " from RabbitMQ");
    k->n_jobs++;
    check_start(w, t, seen, end.run == finish_held);
    later(w, k, t->takes, end);
    k->n_taken += w->on[FAULT_TURNOVER] > 0;
    if (has_had_enough(k))
        move(w, k);
}

static bool pull(struct world *w, struct worker *k)
{
    struct held *h = held_pull(w, k->replica, k);
    if (h == NULL)
        return false;
    struct content seen = content_of(&h->delivery->message);
    start(w, k, h->task, &seen, (struct action){.run = finish_held, .object = h});
    replica_touch(w, k->replica);
    return true;
}

static void serve(struct world *w, const struct action *e)
{
    struct replica *r = e->host;
    r->will_serve = false;
    for (unsigned n_skipped = 0; n_skipped < w->n_workers && r->n_waiting > 0; n_skipped++) {
        r->turn = r->turn + 1 < w->n_workers ? r->turn + 1 : 0;
        struct worker *k = &w->workers[r->turn];
        if (k->replica != r || !has_local_room(k))
            continue;
        if (!pull(w, k))
            return;
        n_skipped = (unsigned)-1;
    }
}

void workers_serve_soon(struct world *w, struct replica *r)
{
    if (r->will_serve || r->n_waiting == 0)
        return;
    r->will_serve = true;
    world_at(w, w->now, (struct action){.run = serve, .host = r, .epoch = &r->epoch});
}

void worker_on_delivery(struct world *w, const struct action *e)
{
    struct checkout *d = e->object;
    struct worker *k = worker_of(d->taker->session);
    if (k == NULL)
        return;
    d->taker->n_unsettled++;
    k->n_takers += k->is_getting;
    k->is_getting = false;
    if (k->replica != NULL) {
        k->replica->seen.are_watched = true;
        k->replica->seen.newcomers += k->n_passed++ == 0;
    }
    start(w, k, d->entry.task, d->entry.content,
          (struct action){.run = finish_delivered, .object = d});
}

/* ---- polling ---- */

static void poll(struct world *w, const struct action *e)
{
    struct worker *k = e->object;
    struct replica *r = daemon_of(w, k);
    if (r != NULL) {
        r->seen.has_polled = true;
        replica_touch(w, r);
    }
    bool is_next_in_rabbitmq = r != NULL && r->intake != NULL && r->n_waiting == r->n_suspended &&
                               !r->on[FAULT_PAUSE] && intake_view(r->intake).leaves_returns;
    if (is_passed(w, k) || is_next_in_rabbitmq) {
        k->is_getting = true;
        session_up(w, k->session, (struct action){.run = rabbit_on_get, .need = NEEDS_QUEUE});
    } else if (r != NULL && !pull(w, k)) {
        /* The proxy lets a basic.get wait for a delivery that is under way. */
        bool waits = r->intake != NULL && intake_view(r->intake).expects_more;
        r->seen.has_room = true;
        later(w, k, waits ? 10 * MONO_MS : k->polls_every, *e);
    }
}

void worker_on_empty(struct world *w, const struct action *e)
{
    struct worker *k = worker_of(e->object);
    if (k == NULL)
        return;
    k->is_getting = false;
    later(w, k, k->polls_every, (struct action){.run = poll, .object = k});
}

/* ---- the two forms of a consumer ---- */

static void move(struct world *w, struct worker *k)
{
    if (k->presence == WORKER_AWAY || k->kind == WORKER_POLLER)
        return;
    if (k->form == FORM_LOCAL && is_passed(w, k)) {
        k->form = FORM_REAL;
        k->taker = world_alloc(w, sizeof *k->taker);
        *k->taker = (struct taker){.queue = &w->rabbit,
                                   .session = k->session,
                                   .prefetch = k->prefetch,
                                   .is_exclusive = k->is_exclusive};
        k->n_takers++;
        session_up(w, k->session,
                   (struct action){rabbit_on_consume, k->taker, .need = NEEDS_QUEUE});
    } else if (k->form == FORM_REAL && !is_passed(w, k)) {
        k->form = FORM_JOINING;
        session_up(w, k->session, (struct action){rabbit_on_cancel, k->taker, .need = NEEDS_QUEUE});
    }
}

void workers_move(struct world *w, struct replica *r)
{
    FOR_EACH_WORKER (k, w)
        if (k->replica == r)
            move(w, k);
}

void worker_on_cancel_ok(struct world *w, const struct action *e)
{
    struct taker *s = e->object;
    struct worker *k = worker_of(s->session);
    if (k == NULL)
        return;
    s->has_ended = true;
    k->n_takers -= s->n_unsettled == 0;
    k->form = FORM_LOCAL;
    move(w, k);
    if (has_had_enough(k))
        later(w, k, 0, (struct action){.run = reconnect, .object = k});
    if (daemon_of(w, k) != NULL) {
        workers_serve_soon(w, k->replica);
        replica_touch(w, k->replica);
    }
}

void worker_on_refusal(struct world *w, const struct action *e)
{
    const struct taker *s = e->object;
    const struct worker *k = worker_of(s->session);
    if (k != NULL)
        world_fail(w, INVARIANT_CONNECTED, "RabbitMQ refuses worker %d", NUMBER(w, workers, k));
}

/* ---- coming and going ---- */

static void open_channel(struct world *w, struct worker *k)
{
    k->session = session_new(w, &k->connection);
    k->form = FORM_LOCAL;
    k->connected_at = w->now;
    k->n_taken = k->n_passed = 0;
    if (k->kind == WORKER_POLLER)
        later(w, k, 0, (struct action){.run = poll, .object = k});
}

static void arrive(struct world *w, struct worker *k)
{
    k->connection.replica = k->replica;
    k->connection.worker = k;
    connection_open(w, &k->connection);
    open_channel(w, k);
}

static void depart(struct world *w, struct worker *k)
{
    k->epoch++;
    k->n_jobs = k->n_takers = 0;
    k->is_getting = false;
    rabbit_send_close(w, k->session);
    k->session = NULL;
    if (k->replica != NULL)
        k->replica->lost_worker_at = w->now;
    if (daemon_of(w, k) != NULL && k->replica->intake != NULL)
        held_take_back(k->replica, k);
}

static struct replica *next_replica(struct world *w, struct replica *r)
{
    do
        r = r + 1 < w->replicas + w->n_replicas ? r + 1 : w->replicas;
    while (!is_plain(w) && (!r->is_running || r->is_stopping));
    return r;
}

/* The worker counts its own jobs in either run, so this is no move for the plain queue to repeat. The model keeps the connection,
 * so that RabbitMQ gets the last ack. */
static void reconnect(struct world *w, const struct action *e)
{
    struct worker *k = e->object;
    struct replica *from = daemon_of(w, k);
    if (k->n_jobs > 0 || k->form != FORM_LOCAL || k->presence != WORKER_PRESENT)
        return;
    depart(w, k);
    k->replica = next_replica(w, k->replica);
    TRACE(w, "worker %d goes to replica %d", NUMBER(w, workers, k),
          NUMBER(w, replicas, k->replica));
    k->connection.replica = k->replica;
    open_channel(w, k);
    move(w, k);
    if (from != NULL) {
        replica_touch(w, from);
        workers_serve_soon(w, k->replica);
        replica_touch(w, k->replica);
    }
}

static void set_presence(struct world *w, struct worker *k, enum presence presence)
{
    static const char *const words[] = {"goes", "gets no more jobs", "comes"};
    TRACE(w, "worker %d %s", NUMBER(w, workers, k), words[presence]);
    k->presence = presence;
    if (presence != WORKER_QUIET)
        (presence == WORKER_PRESENT ? arrive : depart)(w, k);
    move(w, k);
}

void worker_on_move(struct world *w, const struct action *e)
{
    const struct move *m = &w->rival->moves[e->a];
    set_presence(w, &w->workers[m->worker], m->presence);
}

static void make_move(struct world *w, struct worker *k, enum presence presence)
{
    struct replica *r = k->replica;
    if (w->n_moves == MAX_MOVES)
        world_fail(w, INVARIANT_RECOVERS, "workers come and go without end");
    else
        w->moves[w->n_moves++] = (struct move){w->now, (unsigned)(k - w->workers), presence};
    set_presence(w, k, presence);
    if (r != NULL && r->is_running) {
        workers_serve_soon(w, r);
        replica_touch(w, r);
    }
}

void worker_review(struct world *w, struct worker *k)
{
    struct replica *r = k->replica;
    enum presence presence = k->n_absences > 0 || (r != NULL && !r->is_running) ? WORKER_AWAY
                             : r != NULL && r->is_stopping                      ? WORKER_QUIET
                                                                                : WORKER_PRESENT;
    /* Its node has died and come back while the daemon was frozen. */
    if (!is_plain(w) && k->presence != WORKER_AWAY && !k->connection.is_open)
        make_move(w, k, WORKER_AWAY);
    if (is_plain(w) || presence == k->presence ||
        (presence == WORKER_QUIET && k->presence == WORKER_AWAY))
        return;
    make_move(w, k, presence);
}

struct hold_workers workers_facts(struct world *w, const struct replica *r)
{
    struct hold_workers f = r->seen;
    f.has_pulled = f.has_polled;
    f.slots = f.in_flight = r->n_running;
    /* A daemon has its estimates from a snapshot, or from its first job. */
    f.mean_job = w->ledger.ended_at > 0 ? w->usual_job : 0;
    FOR_EACH_WORKER (k, w) {
        if (k->replica != r || k->presence == WORKER_AWAY)
            continue;
        f.counted +=
            may_be_quorum(&w->rabbit) ? k->n_takers + k->is_getting : k->form != FORM_LOCAL;
        if (may_be_quorum(&w->rabbit) && k->form == FORM_LOCAL)
            f.cancelled += k->n_takers;
        f.slots += has_local_room(k) ? k->prefetch - k->n_jobs : 0;
        f.has_bound = f.has_bound || k->kind == WORKER_BOUND;
        f.pollers += k->kind == WORKER_POLLER;
        if (k->kind != WORKER_CONSUMER || has_had_enough(k))
            continue;
        f.local += k->form != FORM_REAL;
        f.passed += k->form == FORM_REAL;
        f.has_exclusive = f.has_exclusive || k->is_exclusive;
        f.has_room = f.has_room || has_local_room(k);
    }
    return f;
}
