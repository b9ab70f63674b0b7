/* A model of a daemon's life, and of what the replicas tell each other. */
#include "sim/rabbit.h"

#define TICK         (1 * MONO_S)
#define TELLS_EVERY  (250 * MONO_MS)
#define STOPS_WITHIN (10 * MONO_S)

/* ---- the other replicas ---- */

static void hear(struct world *w, const struct action *e)
{
    struct replica *r = e->host;
    const struct replica *from = e->object;
    struct peer_message *b = &r->heard[NUMBER(w, replicas, from)];
    if (b->at == 0 || !peer_states_equal(&b->peer_state, &from->told.peer_state))
        replica_step_at(w, r, w->now);
    *b = from->told;
    b->at = from->told.at != 0 ? w->now : 0;
}

static bool is_linked(const struct replica *r)
{
    return r->consume.connection.is_open && !r->on[FAULT_CUT] && !r->on[FAULT_PARTITION];
}

bool replica_is_linked(const struct world *w, const struct replica *r)
{
    return is_linked(r) && !w->on[FAULT_UNRESPONSIVE];
}

static void broadcast(struct world *w, struct replica *r)
{
    if (!is_linked(r) || w->n_replicas == 1)
        return;
    if (w->on[FAULT_ALARM]) {
        r->publish.connection.is_blocked = r->publish.connection.is_open;
        return;
    }
    FOR_EACH_REPLICA (other, w)
        if (other != r && other->is_running && is_linked(other))
            world_at(w, w->now + r->latency + other->latency,
                     (struct action){.run = hear,
                                     .object = r,
                                     .host = other,
                                     .epoch = &other->consume.connection.epoch});
}

static void tell(struct world *w, const struct action *e)
{
    struct replica *r = e->host;
    r->tells_at = 0;
    if (!r->has_queue)
        return;
    r->told = (struct peer_message){
        .load = r->decision.load, .peer_state = r->decision.peer_state, .at = w->now};
    broadcast(w, r);
}

static void tell_soon(struct world *w, struct replica *r)
{
    bool is_urgent = !peer_states_equal(&r->told.peer_state, &r->decision.peer_state);
    mono_t at = is_urgent ? w->now + 10 * MONO_MS : mono_max(w->now, r->told.at + TELLS_EVERY);
    if (w->n_replicas == 1 || (r->tells_at != 0 && r->tells_at <= at))
        return;
    r->tells_at = at;
    world_at(w, at, (struct action){.run = tell, .host = r, .epoch = &r->epoch});
}

struct hold_replicas replica_others(const struct world *w, const struct replica *r,
                                    struct replica_load *loads, struct peer_state *peer_states)
{
    struct hold_replicas others = {.loads = loads, .peer_states = peer_states};
    for (const struct peer_message *b = r->heard; b < r->heard + w->n_replicas; b++) {
        if (b->at == 0)
            continue;
        if (w->now - b->at >= FORGETS_AFTER) {
            others.may_be_unheard = others.may_be_unheard || link_is_blocked(&r->publish);
            continue;
        }
        loads[others.n] = b->load;
        peer_states[others.n++] = r->is_old ? (struct peer_state){0} : b->peer_state;
    }
    return others;
}

/* ---- the queue ---- */

static void check_queue(struct world *w, const struct action *e)
{
    struct replica *r = e->host;
    if (!r->has_queue || r->intake != NULL || r->is_stopping || r->is_leaving)
        return;
    steering_start_intake(w, r);
    replica_step_at(w, r, w->now);
}

void replica_on_connected(struct world *w, struct replica *r)
{
    const struct connection *c = &r->consume.connection;
    world_at(w, w->now + 8 * c->latency,
             (struct action){.run = check_queue, .host = r, .over = c, .epoch = &c->epoch});
    replica_step_at(w, r, w->now);
}

static void take_queue(struct world *w, struct replica *r)
{
    r->has_queue = true;
    r->is_leaving = false;
    r->pause = 0;
    r->troubled_at = w->now;
    steering_open(w, r);
    replica_step_at(w, r, w->now);
    if (r->consume.is_up)
        replica_on_connected(w, r);
}

/* The proxy stays as a wire. */
static void drop_queue(struct world *w, struct replica *r)
{
    TRACE(w, "replica %d has let go of the queue", NUMBER(w, replicas, r));
    steering_close(r);
    r->has_queue = false;
    r->troubled_at = w->now;
    r->told = (struct peer_message){0};
    broadcast(w, r);
}

/* ---- the end ---- */

void replica_crash(struct world *w, struct replica *r)
{
    if (!r->is_running)
        return;
    TRACE(w, "replica %d ends", NUMBER(w, replicas, r));
    connection_break(w, &r->consume.connection);
    connection_break(w, &r->publish.connection);
    steering_close(r);
    r->is_running = r->has_queue = false;
    r->epoch++;
    r->timer_epoch++;
    r->troubled_at = w->now;
    check_crash(w, r);
    check_disturbance(w, false);
    FOR_EACH_WORKER (k, w)
        if (k->replica == r)
            worker_review(w, k);
}

static void start_again(struct world *w, const struct action *e)
{
    struct replica *r = e->object;
    if (!r->on[FAULT_STOP] && !r->on[FAULT_CRASH])
        replica_start(w, r);
}

static void leave(struct world *w, const struct action *e)
{
    replica_crash(w, e->host);
    start_again(w, &(struct action){.object = e->host});
}

/* The last frames need a moment to reach RabbitMQ. */
static void leave_soon(struct world *w, struct replica *r)
{
    world_at(w, w->now + 3 * r->latency + MONO_MS,
             (struct action){.run = leave, .host = r, .epoch = &r->epoch});
}

void replica_stop(struct world *w, struct replica *r)
{
    if (!r->is_running || r->is_stopping)
        return;
    r->is_stopping = true;
    world_at(w, mono_max(w->now, r->frozen_until) + STOPS_WITHIN,
             (struct action){.run = leave, .host = r, .epoch = &r->epoch});
    replica_step_at(w, r, w->now);
    FOR_EACH_WORKER (k, w)
        if (k->replica == r)
            worker_review(w, k);
    if (!r->has_queue)
        leave_soon(w, r);
}

static void crash_again(struct world *w, const struct action *e)
{
    replica_crash_in_loop(w, e->object);
}

void replica_crash_in_loop(struct world *w, struct replica *r)
{
    if (!r->is_running)
        return;
    check_disturbance(w, true);
    replica_crash(w, r);
    world_at(w, w->now + world_ms(w, 50, 1000), (struct action){.run = start_again, .object = r});
}

/* ---- steps ---- */

static void step(struct world *w, const struct action *e)
{
    struct replica *r = e->host;
    const struct hold_decision *d = &r->decision;
    r->steps_at = MONO_NEVER;
    r->timer_epoch++;
    if (!r->has_queue)
        return;
    r->is_leaving = r->is_leaving || r->on[FAULT_REMOVED];
    r->is_drained = r->is_drained || r->on[FAULT_DRAIN];
    steering_step(w, r);
    tell_soon(w, r);
    replica_step_at(w, r, w->n_replicas > 1 ? mono_min(d->next, w->now + TELLS_EVERY) : d->next);
    if (!(r->is_stopping || (r->is_leaving && d->passes_through)) || !steering_is_done(r))
        return;
    drop_queue(w, r);
    if (r->is_stopping)
        leave_soon(w, r);
}

void replica_step_at(struct world *w, struct replica *r, mono_t at)
{
    if (at >= r->steps_at || !r->is_running)
        return;
    r->steps_at = at;
    r->timer_epoch++;
    world_at(w, at, (struct action){.run = step, .host = r, .epoch = &r->timer_epoch});
}

void replica_touch(struct world *w, struct replica *r)
{
    const struct hold_decision *d = &r->decision;
    bool is_settled =
        d->state == HOLD_HOLDING ? r->consume.is_up : d->state == HOLD_PASSING && d->limit > 1;
    if (!is_settled || w->now - r->hold.stepped_at >= HOLD_STEP_WHILE_SERVING)
        replica_step_at(w, r, w->now);
    else if (d->load.waiting > 0)
        replica_step_at(w, r, r->hold.stepped_at + HOLD_STEP_WHILE_SERVING);
}

static void tick(struct world *w, const struct action *e)
{
    struct replica *r = e->host;
    if (!r->has_queue && !r->on[FAULT_REMOVED] && !r->is_stopping)
        take_queue(w, r);
    steering_tick(r);
    step(w, e);
    world_at(w, w->now + TICK, *e);
}

/* ---- the beginning ---- */

static void write_log(void *ctx, enum log_level level, const char *event, const char *fields)
{
    const struct replica *r = ctx;
    TRACE(the_world, "replica %d logs %s %s", NUMBER(the_world, replicas, r), event, fields);
}

static void let_worker_in(struct world *w, const struct action *e)
{
    worker_review(w, e->object);
}

void replica_start(struct world *w, struct replica *r)
{
    if (r->is_running)
        return;
    r->is_old = r->on[FAULT_OLD_VERSION] > 0;
    TRACE(w, "replica %d starts%s", NUMBER(w, replicas, r), r->is_old ? " as version 0.2.0" : "");
    r->is_running = true;
    r->is_stopping = r->is_drained = r->will_serve = r->has_timed_out = false;
    r->steps_at = MONO_NEVER;
    r->tells_at = r->obstructed_since = r->n_spilled = 0;
    r->seen = (struct hold_workers){0};
    r->told = (struct peer_message){0};
    for (unsigned i = 0; i < MAX_REPLICAS; i++)
        r->heard[i] = (struct peer_message){0};
    r->base.replica = r;
    r->log = (struct log_sink){.write = write_log, .ctx = r, .level = LOG_INFO};
    links_start(w, r);
    take_queue(w, r);
    world_at(w, w->now + world_ms(w, 1, 1000),
             (struct action){.run = tick, .host = r, .epoch = &r->epoch});
    if (r->on[FAULT_CRASH_LOOP])
        world_at(w, w->now + world_ms(w, 1, 2500),
                 (struct action){.run = crash_again, .object = r, .epoch = &r->epoch});
    FOR_EACH_WORKER (k, w)
        if (k->replica == r)
            world_at(w, w->now + (world_chance(w, 50) ? 0 : world_ms(w, 0, 3000)),
                     (struct action){.run = let_worker_in, .object = k, .host = r});
}
