#include "sim/rabbit.h"

#include <string.h>

static void insert(struct world *w, struct message *list, unsigned *n, unsigned at,
                   struct message m)
{
    if (*n + w->rabbit.n_unacked >= MAX_MESSAGES - 1) {
        world_fail(w, INVARIANT_ONCE, "the jobs multiply");
        return;
    }
    memmove(list + at + 1, list + at, (*n - at) * sizeof *list);
    list[at] = m;
    ++*n;
}

static struct message take_first(struct message *list, unsigned *n)
{
    struct message first = list[0];
    memmove(list, list + 1, --*n * sizeof *list);
    return first;
}

unsigned rabbit_n_active(const struct rabbit *q)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n_live; i++)
        n += q->live[i]->is_active;
    return n;
}

static void add_live(struct world *w, struct subscription *s)
{
    struct rabbit *q = &w->rabbit;
    if (q->n_live == MAX_LIVE)
        world_fail(w, INVARIANT_RECOVERS, "the queue has too many consumers");
    else
        q->live[q->n_live++] = s;
}

static void forget_ended(struct rabbit *q)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n_live; i++)
        if (q->live[i]->is_active || q->live[i]->n_unacked > 0)
            q->live[n++] = q->live[i];
    q->n_live = n;
}

/* ---- deliveries ---- */

static void deliver(struct world *w, struct subscription *s)
{
    struct rabbit *q = &w->rabbit;
    if (w->n_deliveries == MAX_DELIVERIES) {
        world_fail(w, INVARIANT_RECOVERS, "jobs go to and fro without end");
        return;
    }
    struct delivery *d = &w->deliveries[w->n_deliveries++];
    *d = (struct delivery){.message = take_first(q->ready, &q->n_ready),
                           .subscription = s,
                           .sent_at = w->now,
                           .is_unacked = true};
    q->unacked[q->n_unacked++] = d;
    s->n_unacked++;
    handler *arrive = s->connection->worker != NULL ? worker_on_delivery : intake_on_delivery;
    connection_down(w, s->connection, (struct event){.run = arrive, .object = d});
}

static bool has_room(const struct subscription *s)
{
    const struct connection *c = s->connection;
    return s->is_active && s->n_unacked < s->prefetch &&
           (c->worker != NULL || !(c->replica->on[FAULT_STALL] || c->replica->on[FAULT_PARTITION]));
}

void rabbit_dispatch(struct world *w)
{
    struct rabbit *q = &w->rabbit;
    if (w->on[FAULT_UNREACHABLE])
        return;
    for (unsigned n_skipped = 0; q->n_ready > 0 && n_skipped < q->n_live && !w->is_over;
         n_skipped++) {
        q->turn = q->turn + 1 < q->n_live ? q->turn + 1 : 0;
        if (has_room(q->live[q->turn])) {
            deliver(w, q->live[q->turn]);
            n_skipped = (unsigned)-1;
        }
    }
}

static void settle(struct rabbit *q, struct delivery *d)
{
    unsigned i = 0;
    while (q->unacked[i] != d)
        i++;
    q->unacked[i] = q->unacked[--q->n_unacked];
    d->is_unacked = false;
    if (--d->subscription->n_unacked == 0 && !d->subscription->is_active)
        forget_ended(q);
}

static void requeue(struct world *w, struct delivery *d)
{
    struct rabbit *q = &w->rabbit;
    settle(q, d);
    insert(w, q->ready, &q->n_ready, 0, (struct message){d->message.job, true, d->message.n_spent});
}

void rabbit_on_ack(struct world *w, const struct event *e)
{
    struct delivery *d = e->object;
    if (!d->is_unacked)
        return;
    settle(&w->rabbit, d);
    d->message.job->n_messages--;
    check_ack(w, d->message.job);
    rabbit_dispatch(w);
}

void rabbit_on_nack(struct world *w, const struct event *e)
{
    struct delivery *d = e->object;
    if (d->is_unacked)
        requeue(w, d);
    rabbit_dispatch(w);
}

/* ---- publishing ---- */

void rabbit_publish(struct world *w, struct job *j)
{
    struct rabbit *q = &w->rabbit;
    j->n_messages++;
    insert(w, q->ready, &q->n_ready, q->n_ready, (struct message){.job = j});
    rabbit_dispatch(w);
}

/* Copies have a connection of their own, so an alarm does not keep acks or questions from RabbitMQ. */
static void take_copy(struct world *w, const struct event *e, bool spills)
{
    struct rabbit *q = &w->rabbit;
    struct delivery *d = e->object;
    struct connection *c = d->subscription->connection;
    if (w->on[FAULT_ALARM]) {
        connection_down(w, c, (struct event){.run = intake_on_blocked, .object = c->replica});
        world_at(w, w->now + 500 * MONO_MS, *e);
        return;
    }
    bool accepts = !c->replica->on[FAULT_COPIES];
    d->may_repeat = accepts;
    if (accepts && spills) {
        d->message.job->n_messages++;
        insert(w, q->spilled, &q->n_spilled, q->n_spilled, (struct message){.job = d->message.job});
    } else if (accepts) {
        rabbit_publish(w, d->message.job);
    }
    connection_down(w, c, (struct event){.run = intake_on_confirm, .object = d, .a = accepts});
}

void rabbit_on_copy(struct world *w, const struct event *e)
{
    take_copy(w, e, false);
}

void rabbit_on_spill(struct world *w, const struct event *e)
{
    take_copy(w, e, true);
}

void rabbit_restore(struct world *w, unsigned n)
{
    struct rabbit *q = &w->rabbit;
    for (; n > 0 && q->n_spilled > 0; n--)
        insert(w, q->ready, &q->n_ready, q->n_ready, take_first(q->spilled, &q->n_spilled));
    rabbit_dispatch(w);
}

/* ---- consumers ---- */

static bool refuses(const struct rabbit *q, const struct subscription *s)
{
    for (unsigned i = 0; i < q->n_live; i++)
        if (q->live[i]->is_active && (s->is_exclusive || q->live[i]->is_exclusive))
            return true;
    return s->connection->worker == NULL && s->connection->replica->on[FAULT_PERMISSION];
}

void rabbit_on_consume(struct world *w, const struct event *e)
{
    struct subscription *s = e->object;
    struct connection *c = s->connection;
    if (refuses(&w->rabbit, s)) {
        connection_down(
            w, c,
            (struct event){.run = c->worker != NULL ? worker_on_refusal : intake_on_refusal,
                           .object = s});
        return;
    }
    s->is_active = true;
    add_live(w, s);
    if (c->worker == NULL)
        connection_down(w, c, (struct event){.run = intake_on_consume_ok, .object = s});
    rabbit_dispatch(w);
}

/* The jobs go with the queue, as they would without Harbinger, so the run ends. */
static void delete_queue(struct world *w)
{
    TRACE(w, "the queue is deleted");
    w->rabbit.is_deleted = w->is_over = true;
}

/* Only the daemon cancels: a worker that leaves closes its connection. */
void rabbit_on_cancel(struct world *w, const struct event *e)
{
    struct rabbit *q = &w->rabbit;
    struct subscription *s = e->object;
    struct connection *c = s->connection;
    bool was_active = s->is_active;
    s->is_active = false;
    s->cancelled_at = q->used_at = w->now;
    s->lacked_copies =
        c->replica != NULL && c->replica->on[FAULT_PIN] && c->replica->on[FAULT_COPIES];
    for (unsigned i = q->n_unacked; q->is_quorum && i-- > 0;)
        if (q->unacked[i]->subscription == s && !q->unacked[i]->has_arrived && world_chance(w, 50))
            requeue(w, q->unacked[i]);
    forget_ended(q);
    connection_down(
        w, c,
        (struct event){.run = c->worker != NULL ? worker_on_cancel_ok : intake_on_cancel_ok,
                       .object = s});
    if (was_active && q->auto_delete && rabbit_n_active(q) == 0) {
        check_deletion(w, false);
        delete_queue(w);
    }
    rabbit_dispatch(w);
}

void rabbit_on_get(struct world *w, const struct event *e)
{
    struct connection *c = e->object;
    w->rabbit.used_at = w->now;
    if (w->rabbit.n_ready == 0 || w->on[FAULT_UNREACHABLE]) {
        connection_down(w, c, (struct event){.run = worker_on_empty, .object = c->worker});
        return;
    }
    struct subscription *s = world_subscription(w, c, 1);
    s->has_ended = true;
    add_live(w, s);
    deliver(w, s);
}

void rabbit_on_ask(struct world *w, const struct event *e)
{
    struct rabbit *q = &w->rabbit;
    struct connection *c = e->object;
    struct event answer = {.run = intake_on_answer, .object = c->replica};
    bool reaches = !w->on[FAULT_UNREACHABLE] && !c->replica->on[FAULT_PARTITION];
    if (!q->is_quorum)
        q->used_at = w->now;
    for (unsigned i = 0; i < q->n_live && reaches; i++) {
        if (!q->live[i]->is_active && !q->is_quorum)
            continue;
        answer.b++;
        if (is_stranger(w, q->live[i], c->replica))
            c->replica->stranger_at = w->now;
    }
    answer.a = reaches ? q->n_ready : 0;
    connection_down(w, c, answer);
}

void rabbit_on_close(struct world *w, const struct event *e)
{
    connection_break(w, e->object);
}

static void excuse(const struct world *w, const struct delivery *d)
{
    d->message.job->n_excuses += d->may_repeat;
    if (d->may_repeat)
        d->message.job->waits_since = w->now;
}

void rabbit_suspect(struct world *w, const struct connection *c)
{
    struct rabbit *q = &w->rabbit;
    for (unsigned i = q->n_unacked; i-- > 0;) {
        struct delivery *d = q->unacked[i];
        if (d->subscription->connection == c && d->subscription->is_active) {
            /* A copy that is under way will still arrive. */
            d->may_repeat = d->may_repeat || d->state == HELD_RETURNING;
            excuse(w, d);
            requeue(w, d);
        }
    }
}

void rabbit_drop(struct world *w, const struct connection *c)
{
    struct rabbit *q = &w->rabbit;
    bool strands = q->is_quorum && c->worker == NULL && c->replica->on[FAULT_NODE],
         had_consumer = false;
    for (unsigned i = q->n_unacked; i-- > 0;) {
        struct delivery *d = q->unacked[i];
        if (d->subscription->connection != c)
            continue;
        excuse(w, d);
        if (strands && !d->subscription->is_active) {
            check_stranding(w, d);
            settle(q, d);
            insert(w, q->stranded, &q->n_stranded, 0,
                   (struct message){d->message.job, true, d->message.n_spent});
        } else {
            requeue(w, d);
        }
    }
    for (unsigned i = 0; i < q->n_live; i++) {
        if (q->live[i]->connection == c && q->live[i]->is_active) {
            q->live[i]->is_active = false;
            q->used_at = w->now;
            had_consumer = true;
        }
    }
    forget_ended(q);
    if (had_consumer && q->auto_delete && rabbit_n_active(q) == 0)
        delete_queue(w);
    rabbit_dispatch(w);
}

void rabbit_release_stranded(struct world *w)
{
    struct rabbit *q = &w->rabbit;
    while (q->n_stranded > 0)
        insert(w, q->ready, &q->n_ready, 0, take_first(q->stranded, &q->n_stranded));
}

void rabbit_expire(struct world *w)
{
    struct rabbit *q = &w->rabbit;
    if (q->expires == 0 || w->now - q->used_at < q->expires || rabbit_n_active(q) > 0)
        return;
    check_deletion(w, true);
    delete_queue(w);
}
