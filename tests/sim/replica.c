/* A model of daemon/steering.c and of the daemon around it. Only hold_step is the real thing. */
#include "sim/rabbit.h"

#define TICK         (1 * MONO_S)
#define TELLS_EVERY  (250 * MONO_MS)
#define STOPS_WITHIN (10 * MONO_S)

/* ---- the other replicas ---- */

static void hear(struct world *w, const struct event *e)
{
    struct replica *r = e->host;
    const struct replica *from = e->object;
    struct bulletin *b = &r->heard[NUMBER(w, replicas, from)];
    if (b->at == 0 || !replica_stances_equal(&b->stance, &from->told.stance))
        replica_step_at(w, r, w->now);
    *b = from->told;
    b->at = from->told.at != 0 ? w->now : 0;
}

static bool is_linked(const struct replica *r)
{
    return r->intake.connection.is_open && !r->on[FAULT_CUT] && !r->on[FAULT_PARTITION];
}

static void broadcast(struct world *w, struct replica *r)
{
    if (!is_linked(r) || w->on[FAULT_ALARM])
        return;
    FOR_EACH_REPLICA (other, w)
        if (other != r && other->is_running && is_linked(other))
            world_at(w, w->now + r->intake.connection.latency + other->intake.connection.latency,
                     (struct event){.run = hear,
                                    .object = r,
                                    .host = other,
                                    .epoch = &other->intake.connection.epoch});
}

static void tell(struct world *w, const struct event *e)
{
    struct replica *r = e->host;
    r->tells_at = 0;
    if (!r->has_queue)
        return;
    r->told =
        (struct bulletin){.load = r->decision.load, .stance = r->decision.stance, .at = w->now};
    broadcast(w, r);
}

static void tell_soon(struct world *w, struct replica *r)
{
    bool is_urgent = !replica_stances_equal(&r->told.stance, &r->decision.stance);
    mono_t at = is_urgent ? w->now + 10 * MONO_MS : mono_max(w->now, r->told.at + TELLS_EVERY);
    if (w->n_replicas == 1 || (r->tells_at != 0 && r->tells_at <= at))
        return;
    r->tells_at = at;
    world_at(w, at, (struct event){.run = tell, .host = r, .epoch = &r->epoch});
}

/* ---- beginning and end ---- */

static void take_queue(struct world *w, struct replica *r)
{
    r->has_queue = true;
    r->troubled_at = w->now;
    r->intake.answer = (struct hold_answer){0};
    hold_init(&r->hold, w->now);
    r->decision = r->hold.decision;
    replica_step_at(w, r, w->now);
}

/* The proxy stays as a wire. */
static void drop_queue(struct world *w, struct replica *r)
{
    TRACE(w, "replica %d has let go of the queue", NUMBER(w, replicas, r));
    check_exit(w, r);
    r->has_queue = false;
    r->troubled_at = w->now;
    r->told = (struct bulletin){0};
    broadcast(w, r);
}

void replica_crash(struct world *w, struct replica *r)
{
    TRACE(w, "replica %d ends", NUMBER(w, replicas, r));
    r->is_running = r->has_queue = false;
    r->epoch++;
    r->timer_epoch++;
    r->troubled_at = w->disturbed_at = w->now;
    connection_break(w, &r->intake.connection);
    FOR_EACH_WORKER (k, w)
        if (k->replica == r)
            worker_review(w, k);
}

void replica_stop(struct world *w, struct replica *r)
{
    if (!r->is_running || r->is_stopping)
        return;
    r->is_stopping = true;
    r->stops_by = w->now + STOPS_WITHIN;
    replica_step_at(w, r, w->now);
}

/* ---- a step ---- */

static struct hold_queue queue_facts(const struct world *w, const struct replica *r)
{
    const struct rabbit *q = &w->rabbit;
    return (struct hold_queue){
        .is_unchecked = !r->is_checked,
        .is_in_doubt = r->on[FAULT_DOUBT] > 0,
        .has_rule = r->on[FAULT_RULE] > 0,
        .is_classic = !may_be_quorum(q),
        .auto_delete = q->auto_delete && !q->hides_arguments,
        .expires = q->expires > 0 && !q->hides_arguments,
        .spilled = r->n_spilled,
        .cannot_restore = r->on[FAULT_COPIES] || r->intake.is_blocked,
    };
}

static void decide(struct world *w, struct replica *r)
{
    struct replica_load loads[MAX_REPLICAS];
    struct replica_stance stances[MAX_REPLICAS];
    struct hold_facts f = {
        .is_stopping = r->is_stopping,
        .is_removed = r->on[FAULT_REMOVED] > 0,
        .bypassed = r->on[FAULT_BYPASS] > 0,
        .is_drained = r->on[FAULT_DRAIN] > 0,
        .queue = queue_facts(w, r),
        .intake = intake_facts(w, r),
        .workers = workers_facts(w, r),
        .replicas = {.loads = loads, .stances = stances},
        .answer = r->intake.answer,
    };
    for (struct bulletin *b = r->heard; b < r->heard + w->n_replicas; b++) {
        if (b->at == 0)
            continue;
        if (w->now - b->at >= FORGETS_AFTER) {
            f.replicas.may_be_unheard = f.replicas.may_be_unheard || r->intake.is_blocked;
            continue;
        }
        loads[f.replicas.n] = b->load;
        stances[f.replicas.n++] = r->is_old ? (struct replica_stance){0} : b->stance;
    }
    /* Version 0.2.0 holds whatever the other consumers do, and tells only its load. */
    struct hold_options o = w->options;
    o.is_shadow = r->on[FAULT_SHADOW] > 0;
    o.always = o.always || r->is_old;
    r->bound_at = f.workers.has_bound ? w->now : r->bound_at;
    r->pinned_at = f.intake.has_pinned ? w->now : r->pinned_at;
    r->seen =
        (struct hold_workers){.n_started = r->seen.n_started, .n_finished = r->seen.n_finished};
    r->intake.answer.is_new = false;

    if (w->plant->in_facts != NULL)
        w->plant->in_facts(&f);
    struct hold_decision *d = &r->decision;
    *d = *hold_step(&r->hold, &o, &f, w->now);
    if (w->plant->in_decision != NULL)
        w->plant->in_decision(d);
    if (r->is_old)
        d->stance = (struct replica_stance){0};
    w->reached[d->state] |= 1u << d->obstacle;
    TRACE(w,
          "replica %d: %s %s%s limit=%u%s back=%u%s%s%s%s%s | subscribed=%u..%u unacked=%u "
          "waiting=%u "
          "returning=%u spilled=%u "
          "local=%u passed=%u slots=%u counted=%u+%u | ready=%u consumers=%u%s",
          NUMBER(w, replicas, r), hold_state_name(d->state), hold_obstacle_name(d->obstacle),
          d->passes ? " passes" : "", d->limit, d->is_exact ? " exact" : "", d->give_back,
          d->pauses ? " pauses" : "",
          d->renews           ? " renews"
          : d->drops_channels ? " drops"
                              : "",
          d->restores ? " restores" : "", d->asks ? " asks" : "",
          d->stance.insists ? " insists" : "", f.intake.least_subscribed, f.intake.most_subscribed,
          f.intake.unacked, f.intake.waiting, f.intake.returning, r->n_spilled, f.workers.local,
          f.workers.passed, f.workers.slots, f.intake.counted, f.workers.counted, f.answer.ready,
          f.answer.consumers, f.answer.is_new ? " new" : "");
}

/* A replica that holds the queue fetches spilled jobs when it runs short. The model takes them through the queue. */
static void move_spilled(struct world *w, struct replica *r)
{
    const struct intake *i = &r->intake;
    if (!is_linked(r))
        return;
    if (r->decision.restores && !r->on[FAULT_COPIES] && !w->on[FAULT_ALARM])
        rabbit_restore(w, MAX_MESSAGES);
    else if (r->decision.state == HOLD_HOLDING && i->n[HELD_WAITING] < w->options.window / 2)
        rabbit_restore(w, w->options.window / 2);
    r->n_spilled = w->rabbit.n_spilled;
}

static void carry_out(struct world *w, struct replica *r)
{
    const struct hold_decision *d = &r->decision;
    if (d->renews)
        intake_renew_waiting(w, r);
    if (d->drops_channels)
        intake_lose_channel(w, r);
    r->intake.suspends_lost = r->intake.n_lost > 0 && (r->intake.suspends_lost || d->is_shared);
    intake_adjust(w, r);
    workers_move(w, r);
    intake_give_back(w, r, d->give_back);
    workers_serve(w, r);
    if (w->options.spills)
        move_spilled(w, r);
    if (d->asks) {
        r->intake.answer.is_due = true;
        connection_up(w, &r->intake.connection, rabbit_on_ask, &r->intake.connection);
    }
    tell_soon(w, r);
    replica_step_at(w, r, w->n_replicas > 1 ? mono_min(d->next, w->now + TELLS_EVERY) : d->next);
}

static void step(struct world *w, const struct event *e)
{
    struct replica *r = e->host;
    r->steps_at = MONO_NEVER;
    r->timer_epoch++;
    if (!r->has_queue)
        return;
    struct hold before = r->hold;
    decide(w, r);
    check_step(w, r, &before);
    carry_out(w, r);
    bool is_empty = r->decision.state == HOLD_PASSING && r->intake.n_held == 0 &&
                    r->intake.connection.n_known == 0;
    if (is_empty && (r->is_stopping || (r->on[FAULT_REMOVED] && r->decision.passes)))
        drop_queue(w, r);
}

void replica_step_at(struct world *w, struct replica *r, mono_t at)
{
    if (at >= r->steps_at)
        return;
    r->steps_at = at;
    r->timer_epoch++;
    world_at(w, at, (struct event){.run = step, .host = r, .epoch = &r->timer_epoch});
}

void replica_touch(struct world *w, struct replica *r)
{
    const struct hold_decision *d = &r->decision;
    if (d->state == HOLD_HOLDING && w->options.spills)
        move_spilled(w, r);
    if (d->state == HOLD_HOLDING ? !r->intake.is_up : d->state != HOLD_PASSING || d->limit <= 1)
        replica_step_at(w, r, w->now);
    if (w->now - r->hold.stepped_at >= HOLD_STEP_WHILE_SERVING)
        replica_step_at(w, r, w->now);
}

static void tick(struct world *w, const struct event *e)
{
    struct replica *r = e->host;
    if (r->is_stopping && (!r->has_queue || w->now >= r->stops_by)) {
        if (r->has_queue)
            drop_queue(w, r);
        replica_crash(w, r);
        if (!r->on[FAULT_STOP] && !r->on[FAULT_CRASH])
            replica_start(w, r);
        return;
    }
    if (!r->has_queue && !r->on[FAULT_REMOVED])
        take_queue(w, r);
    intake_look(w, r);
    step(w, e);
    world_at(w, w->now + TICK, *e);
}

static void let_worker_in(struct world *w, const struct event *e)
{
    worker_review(w, e->object);
}

static void start_again(struct world *w, const struct event *e)
{
    struct replica *r = e->object;
    if (!r->on[FAULT_STOP] && !r->on[FAULT_CRASH])
        replica_start(w, r);
}

static void crash_again(struct world *w, const struct event *e)
{
    replica_crash_in_loop(w, e->object);
}

void replica_crash_in_loop(struct world *w, struct replica *r)
{
    if (!r->is_running)
        return;
    check_crash(w, r);
    replica_crash(w, r);
    world_at(w, w->now + world_ms(w, 50, 1000), (struct event){.run = start_again, .object = r});
}

void replica_start(struct world *w, struct replica *r)
{
    if (r->is_running)
        return;
    r->is_old = r->on[FAULT_OLD_VERSION] > 0;
    TRACE(w, "replica %d starts%s", NUMBER(w, replicas, r), r->is_old ? " as version 0.2.0" : "");
    r->is_running = true;
    r->is_stopping = r->is_checked = false;
    r->steps_at = MONO_NEVER;
    r->tells_at = r->overfull_since = r->obstructed_since = 0;
    r->n_spilled = 0;
    r->seen = (struct hold_workers){0};
    r->told = (struct bulletin){0};
    for (unsigned i = 0; i < MAX_REPLICAS; i++)
        r->heard[i] = (struct bulletin){0};
    r->intake = (struct intake){.connection.epoch = r->intake.connection.epoch};
    take_queue(w, r);
    intake_connect(w, r);
    world_at(w, w->now + world_ms(w, 1, 1000),
             (struct event){.run = tick, .host = r, .epoch = &r->epoch});
    if (r->on[FAULT_CRASH_LOOP])
        world_at(w, w->now + world_ms(w, 1, 900),
                 (struct event){.run = crash_again, .object = r, .epoch = &r->epoch});
    FOR_EACH_WORKER (k, w)
        if (k->replica == r)
            world_at(w,
                     w->now + (r->on[FAULT_CRASH_LOOP] || world_chance(w, 30)
                                   ? 0
                                   : world_ms(w, 0, 3000)),
                     (struct event){.run = let_worker_in, .object = k, .host = r});
}
