/* A model of daemon/intake: it keeps subscriptions for a limit, holds deliveries, and gives them back. */
#include "sim/rabbit.h"

#include <string.h>

#define RETRY_AFTER (1 * MONO_S)
#define AWAITS_FOR  (2 * MONO_S) /* a redelivery, once the intake is subscribed again */

/* ---- held deliveries ---- */

static void count(struct intake *i, const struct delivery *d, int n)
{
    *(d->tag != NULL ? &i->n[d->state] : &i->n_lost) += (unsigned)n;
}

static void set_state(struct intake *i, struct delivery *d, enum held_state state)
{
    count(i, d, -1);
    d->state = state;
    count(i, d, 1);
}

static void forget(struct intake *i, const struct delivery *d)
{
    unsigned at = 0;
    while (i->held[at] != d)
        at++;
    memmove(i->held + at, i->held + at + 1, (--i->n_held - at) * sizeof *i->held);
    count(i, d, -1);
}

static void settle(struct world *w, struct replica *r, struct delivery *d, handler *how)
{
    connection_up(w, &r->intake.connection, how, d->tag);
    d->tag->subscription->n_unsettled--;
    connection_tidy(d->tag->subscription);
    forget(&r->intake, d);
}

static void send_back(struct world *w, struct replica *r, struct delivery *d, handler *copy)
{
    check_return(w, r, d->message.job);
    if (!r->decision.copies || d->was_started || d->tag->message.is_marked ||
        r->intake.is_blocked) {
        TRACE(w, "replica %d nacks job %d", NUMBER(w, replicas, r),
              NUMBER(w, jobs, d->message.job));
        check_nack(w, r, d);
        settle(w, r, d, rabbit_on_nack);
        return;
    }
    TRACE(w, "replica %d %s job %d", NUMBER(w, replicas, r),
          copy == rabbit_on_copy ? "copies" : "spills", NUMBER(w, jobs, d->message.job));
    if (r->on[FAULT_PARTITION] && !d->tag->is_unacked && !check_is_reckless(w, r))
        d->message.job->n_excuses++;
    set_state(&r->intake, d, HELD_RETURNING);
    connection_up(w, &r->intake.connection, copy, d);
    if (w->plant->acks_before_confirm)
        settle(w, r, d, rabbit_on_ack);
}

void intake_on_confirm(struct world *w, const struct event *e)
{
    if (w->plant->acks_before_confirm)
        return;
    settle(w, e->host, e->object, e->a ? rabbit_on_ack : rabbit_on_nack);
    intake_adjust(w, e->host);
}

void intake_on_blocked(struct world *w, const struct event *e)
{
    e->host->intake.is_blocked = w->on[FAULT_ALARM] > 0;
}

static bool can_go_back(const struct replica *r, const struct delivery *d)
{
    return d->state == HELD_WAITING && d->tag != NULL &&
           (!d->is_pinned || r->is_stopping || r->on[FAULT_REMOVED]);
}

void intake_give_back(struct world *w, struct replica *r, uint32_t n)
{
    struct intake *i = &r->intake;
    for (unsigned at = 0; n > 0 && at < i->n_held;) {
        unsigned n_before = i->n_held;
        if (can_go_back(r, i->held[at])) {
            send_back(w, r, i->held[at], rabbit_on_copy);
            n--;
        }
        at += i->n_held == n_before;
    }
}

void intake_renew_waiting(struct world *w, struct replica *r)
{
    struct intake *i = &r->intake;
    for (unsigned at = 0; at < i->n_held; at++) {
        struct delivery *d = i->held[at];
        if (d->state != HELD_WAITING || d->tag == NULL)
            continue;
        TRACE(w, "replica %d renews job %d", NUMBER(w, replicas, r),
              NUMBER(w, jobs, d->message.job));
        connection_up(w, &i->connection, rabbit_on_nack, d->tag);
        d->tag->subscription->n_unsettled--;
        connection_tidy(d->tag->subscription);
        count(i, d, -1);
        d->tag = NULL;
        count(i, d, 1);
        i->suspends_lost = true;
        i->awaits_until = w->now + AWAITS_FOR;
    }
}

/* ---- workers ---- */

static bool is_startable(const struct replica *r, const struct delivery *d)
{
    return d->state == HELD_WAITING && (d->tag != NULL || !r->intake.suspends_lost);
}

struct delivery *intake_pull(struct world *w, struct replica *r, struct worker *k)
{
    struct intake *i = &r->intake;
    if (i->n[HELD_WAITING] + i->n_lost == 0 || r->is_stopping || r->decision.pauses ||
        r->on[FAULT_WEDGE])
        return NULL;
    struct delivery *d = NULL;
    for (unsigned at = 0; at < i->n_held; at++)
        if (is_startable(r, i->held[at]) &&
            (d == NULL || i->held[at]->message.job->takes < d->message.job->takes))
            d = i->held[at];
    if (d == NULL)
        return NULL;
    set_state(i, d, HELD_RUNNING);
    d->worker = k;
    d->was_started = true;
    r->seen.n_started++;
    if (d->tag != NULL && check_is_reckless(w, r))
        return d;
    if (d->tag != NULL && d->tag->is_unacked)
        d->tag->may_repeat = true;
    else if (d->tag != NULL || i->was_alone || r->is_old) /* see the exceptions of `once` */
        d->message.job->n_excuses++;
    return d;
}

void intake_finish(struct world *w, struct replica *r, struct delivery *d)
{
    r->seen.n_finished++;
    if (d->tag != NULL)
        settle(w, r, d, rabbit_on_ack);
    else
        set_state(&r->intake, d, HELD_FINISHED);
    intake_adjust(w, r);
}

void intake_take_back(struct world *w, struct replica *r, const struct worker *k)
{
    struct intake *i = &r->intake;
    for (unsigned at = 0; at < i->n_held; at++) {
        struct delivery *d = i->held[at];
        if (d->state != HELD_RUNNING || d->worker != k)
            continue;
        set_state(i, d, HELD_WAITING);
        d->message.job->n_excuses++;
        d->message.job->waits_since = w->now;
        if (d->tag != NULL)
            d->tag->may_repeat = false;
    }
}

/* ---- subscriptions ---- */

static void subscribe(struct world *w, struct intake *i, uint32_t prefetch)
{
    struct subscription *s = world_subscription(w, &i->connection, prefetch);
    connection_know(w, s);
    connection_up(w, &i->connection, rabbit_on_consume, s);
}

/* The part for jobs at workers falls late, and on a quorum queue only when the intake sleeps. */
static uint32_t bound_of(const struct world *w, struct replica *r)
{
    const struct hold_decision *d = &r->decision;
    struct intake *i = &r->intake;
    uint32_t running = i->n[HELD_RUNNING];
    if (running > i->for_workers ||
        (running <= i->for_workers / 4 && (d->limit == 0 || !may_be_quorum(&w->rabbit))))
        i->for_workers = running;
    return d->limit == 0 || d->is_exact ? d->limit : d->limit + i->for_workers;
}

/* The prefetch grows by adding a subscription and shrinks by cancelling the newest ones, as in io/amqp/subscriptions.h. */
void intake_adjust(struct world *w, struct replica *r)
{
    struct intake *i = &r->intake;
    struct connection *c = &i->connection;
    if (!i->is_up)
        return;
    uint32_t bound = bound_of(w, r), kept = 0, committed = 0;
    bool is_full = i->n_held - i->n_lost >= i->goal;
    if (r->decision.is_exact || i->goal == 0)
        i->goal = r->decision.is_exact ? bound : bound > 0;
    else if (i->goal > bound)
        i->goal = bound;
    else if (is_full && i->goal < bound && !(i->has_only_returns && r->decision.heeds_returns))
        i->goal = 4 * i->goal < bound ? 4 * i->goal : bound;
    for (unsigned at = 0; at < c->n_known; at++) {
        struct subscription *s = c->known[at];
        committed += s->has_ended ? s->n_unsettled : s->prefetch;
        if (s->has_ended || s->is_cancelling)
            continue;
        s->is_cancelling = kept + s->prefetch > i->goal;
        if (s->is_cancelling)
            connection_up(w, c, rabbit_on_cancel, s);
        else
            kept += s->prefetch;
    }
    if (i->goal == 0 || w->now < i->retries_at)
        return;
    uint32_t room = i->goal > committed ? i->goal - committed : 0;
    if (kept == 0)
        subscribe(w, i, 1);
    else if (room > 0 && !i->is_refused &&
             (room >= kept || committed == kept || r->decision.is_exact))
        subscribe(w, i, room);
}

void intake_on_consume_ok(struct world *w, const struct event *e)
{
    struct intake *i = &e->host->intake;
    struct subscription *s = e->object;
    s->is_confirmed = true;
    i->is_refused = false;
    if (i->awaits_until == MONO_NEVER)
        i->awaits_until = w->now + AWAITS_FOR;
    intake_adjust(w, e->host);
    replica_step_at(w, e->host, w->now);
}

static void end_subscription(struct subscription *s)
{
    s->has_ended = true;
    connection_tidy(s);
}

void intake_on_cancel_ok(struct world *w, const struct event *e)
{
    end_subscription(e->object);
    intake_adjust(w, e->host);
}

void intake_on_refusal(struct world *w, const struct event *e)
{
    end_subscription(e->object);
    e->host->intake.is_refused = true;
    e->host->intake.retries_at = w->now + RETRY_AFTER;
    replica_step_at(w, e->host, w->now);
}

static struct delivery *find_awaited(const struct intake *i, const struct delivery *d)
{
    for (unsigned at = 0; i->n_lost > 0 && d->message.is_marked && at < i->n_held; at++)
        if (i->held[at]->tag == NULL && i->held[at]->message.job == d->message.job)
            return i->held[at];
    return NULL;
}

static bool should_spill(const struct world *w, const struct replica *r, const struct delivery *d)
{
    return w->options.spills && r->decision.state == HOLD_HOLDING && r->decision.copies &&
           !r->decision.is_exact && !d->message.is_marked && !r->intake.is_blocked &&
           !r->on[FAULT_COPIES] && r->intake.n[HELD_WAITING] > w->options.window * 3 / 4;
}

static void note_arrival(struct world *w, struct replica *r, const struct delivery *d)
{
    struct intake *i = &r->intake;
    bool had_only_returns = i->has_only_returns;
    i->has_only_returns =
        w->rabbit.is_quorum && d->message.is_marked && (had_only_returns || i->n_received == 0);
    i->n_received++;
    i->heard_at = w->now;
    if (i->has_only_returns != had_only_returns)
        replica_step_at(w, r, w->now);
}

void intake_on_delivery(struct world *w, const struct event *e)
{
    struct replica *r = e->host;
    struct intake *i = &r->intake;
    struct delivery *d = e->object, *awaited = find_awaited(i, d);
    if (!d->is_unacked)
        return; /* it has crossed a cancel */
    TRACE(w, "replica %d receives job %d", NUMBER(w, replicas, r), NUMBER(w, jobs, d->message.job));
    note_arrival(w, r, d);
    d->has_arrived = true;
    d->subscription->n_unsettled++;
    struct delivery *held = awaited != NULL ? awaited : d;
    if (awaited != NULL)
        i->n_lost--;
    else
        i->held[i->n_held++] = d;
    held->tag = d;
    count(i, held, 1);
    d->may_repeat = held->state != HELD_WAITING;
    if (held->state == HELD_FINISHED)
        settle(w, r, held, rabbit_on_ack);
    else if (held->state == HELD_WAITING && r->decision.limit == 0)
        send_back(w, r, held, rabbit_on_copy);
    else if (should_spill(w, r, d))
        send_back(w, r, held, rabbit_on_spill);
    workers_serve(w, r);
    intake_adjust(w, r);
}

/* ---- the link ---- */

void intake_on_answer(struct world *w, const struct event *e)
{
    struct intake *i = &e->host->intake;
    i->heard_at = w->now;
    i->answer = (struct hold_answer){.is_new = true, .ready = e->a, .consumers = e->b};
    i->was_alone = e->b <= i->connection.n_known || e->host->hold.count.excess_since == 0;
    for (unsigned peer = 0; peer < w->n_replicas; peer++)
        i->was_alone = i->was_alone && (e->host->heard[peer].stance.consumers == 0 ||
                                        w->now - e->host->heard[peer].at >= FORGETS_AFTER);
    replica_step_at(w, e->host, w->now);
}

void intake_on_checked(struct world *w, const struct event *e)
{
    e->host->is_checked = true;

    replica_step_at(w, e->host, w->now);
}

void intake_connect(struct world *w, struct replica *r)
{
    struct intake *i = &r->intake;
    if (r->on[FAULT_LINK] || r->on[FAULT_CUT])
        return;
    i->login_is_refused = r->on[FAULT_LOGIN] > 0;
    if (i->login_is_refused)
        return;
    TRACE(w, "replica %d connects", NUMBER(w, replicas, r));
    i->connection.replica = r;
    connection_open(w, &i->connection);
    i->is_up = true;
    r->unheard_start_at = 0;
    r->troubled_at = w->now;
    connection_down(w, &i->connection, (struct event){.run = intake_on_checked});
    intake_adjust(w, r);
}

static void on_loss(struct world *w, const struct event *e)
{
    struct replica *r = e->host;
    struct intake *i = &r->intake;
    TRACE(w, "replica %d notices the loss of its link", NUMBER(w, replicas, r));
    for (unsigned at = i->n_held; at-- > 0;) {
        struct delivery *d = i->held[at];
        if (d->state == HELD_RETURNING) {
            forget(i, d);
            continue;
        }
        count(i, d, -1);
        d->tag = NULL;
        count(i, d, 1);
    }
    i->connection.n_known = 0;
    i->is_up = i->is_blocked = false;
    i->answer = (struct hold_answer){0};
    i->suspends_lost = i->suspends_lost || r->decision.is_shared ||
                       (w->rabbit.is_quorum && !w->rabbit.hides_arguments);
    i->awaits_until = MONO_NEVER;
    i->goal = 0;
    replica_step_at(w, r, w->now);
}

void intake_lose_link(struct world *w, struct replica *r, mono_t noticed_after)
{
    if (!r->is_running || !r->intake.connection.is_open)
        return;
    connection_break(w, &r->intake.connection);
    world_at(w, w->now + noticed_after,
             (struct event){.run = on_loss, .host = r, .epoch = &r->epoch});
}

void intake_lose_channel(struct world *w, struct replica *r)
{
    struct intake *i = &r->intake;
    if (!r->is_running || !i->connection.is_open)
        return;
    on_loss(w, &(struct event){.host = r});
    connection_open(w, &i->connection);
    i->is_up = true;
    i->suspends_lost = i->suspends_lost || w->rabbit.is_quorum;
    i->retries_at = w->now + world_ms(w, 0, 1000);
    r->troubled_at = w->now;
}

/* Once a second. */
void intake_look(struct world *w, struct replica *r)
{
    struct intake *i = &r->intake;
    if (!i->is_up)
        intake_connect(w, r);
    i->is_blocked = w->on[FAULT_ALARM] > 0 && i->is_up;
    for (unsigned at = i->n_held; i->n_lost > 0 && at-- > 0;) {
        struct delivery *d = i->held[at];
        if (d->tag == NULL && d->state != HELD_RUNNING &&
            (w->now >= i->awaits_until || r->decision.limit == 0))
            forget(i, d);
    }
}

struct hold_intake intake_facts(const struct world *w, const struct replica *r)
{
    const struct intake *i = &r->intake;
    struct hold_intake f = {
        .link_is_up = i->is_up,
        .login_is_refused = i->login_is_refused,
        .is_refused = i->is_refused,
        .heard_at = i->heard_at,
        .n_received = i->n_received,
        .has_only_returns = i->has_only_returns,
        .prefetch = i->goal,
        .unacked = i->n_held - i->n_lost,
        .waiting = i->n[HELD_WAITING],
        .startable = i->n[HELD_WAITING],
        .returning = i->n[HELD_RETURNING],
        .stuck = i->is_blocked ? i->n[HELD_RETURNING] : 0,
        .awaits_redeliveries = i->n_lost > 0,
        .cannot_copy = r->on[FAULT_PIN] && r->on[FAULT_COPIES],
    };
    for (unsigned at = 0; i->n_lost > 0 && at < i->n_held; at++) {
        const struct delivery *d = i->held[at];
        f.unacked += d->tag == NULL && d->state != HELD_FINISHED;
        f.waiting += d->tag == NULL && d->state == HELD_WAITING;
        f.startable += d->tag == NULL && is_startable(r, d);
    }
    f.is_full = f.unacked >= r->decision.window + i->n[HELD_RUNNING];
    for (unsigned at = 0; at < i->connection.n_known; at++) {
        const struct subscription *s = i->connection.known[at];
        f.counted += !s->has_ended || may_be_quorum(&w->rabbit);
        f.most_subscribed += !s->has_ended;
        f.least_subscribed += s->is_confirmed && !s->is_cancelling;
    }
    for (unsigned at = 0; r->pinned_at != 0 && at < i->n_held; at++)
        f.has_pinned =
            f.has_pinned || (i->held[at]->is_pinned && i->held[at]->state == HELD_WAITING &&
                             i->held[at]->tag != NULL);
    return f;
}
