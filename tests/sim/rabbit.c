#include "sim/rabbit.h"

#include "base/num.h"
#include "config/route.h"

#include <string.h>

/* A delivery of a quorum queue needs this long to reach its channel. */
#define HOP (500 * MONO_US)
/* Then a node answers with zeros for a queue that has not answered. */
#define ASKS_FOR (250 * MONO_MS)
/* A real queue keeps stranded jobs until an election, which may never come. */
#define ELECTS_AFTER (3 * MONO_S)

/* A channel with so many unanswered commands buffers further settlements, and drops them if it closes. */
enum { MOST_PENDING = 32 };
/* A quorum queue has two ranks of priorities. */
enum { HIGHEST_NORMAL = 4, HIGH_PER_NORMAL = 2 };

#define FOR_EACH_QUEUE(q, w) \
    for (struct rabbit *q = &(w)->rabbit; (q) != NULL; (q) = queue_after(w, q))

static struct rabbit *queue_after(const struct world *w, const struct rabbit *q)
{
    return q == &w->rabbit       ? w->work
           : q == w->work        ? w->short_queue
           : q == w->short_queue ? w->marker
                                 : NULL;
}

static bool is_parted(const struct world *w, const struct connection *c)
{
    return c->replica != NULL && c->replica->parted_until > w->now;
}

static void trace_session(struct world *w, const struct session *s, const char *what, int number)
{
    const struct connection *c = s->connection;
    TRACE(w, "RabbitMQ: %s %d: %s %d", c->worker != NULL ? "worker" : "intake",
          c->worker != NULL ? NUMBER(w, workers, c->worker) : NUMBER(w, replicas, c->replica), what,
          number);
}

/* ---- ready messages ---- */

static void insert(struct world *w, struct rabbit *q, unsigned at, struct entry e)
{
    if (q->n_ready == MAX_READY) {
        world_fail(w, INVARIANT_ONCE, "the jobs multiply");
        return;
    }
    memmove(q->ready + at + 1, q->ready + at, (q->n_ready++ - at) * sizeof e);
    q->ready[at] = e;
}

static unsigned rank_in(const struct rabbit *q, unsigned priority)
{
    return q->is_quorum ? priority > HIGHEST_NORMAL : (unsigned)minimum(priority, q->max_priority);
}

/* The array ignores priorities, so the head of the queue is its first message of the highest rank. A quorum queue serves returned
 * messages before all others, and its oldest one once it has served two high ones. */
static unsigned head_of(const struct rabbit *q)
{
    unsigned head = 0, highest = rank_in(q, UINT8_MAX);
    if (q->is_quorum && (q->ready[0].n_returns > 0 || q->n_high >= HIGH_PER_NORMAL))
        return 0;
    for (unsigned i = 1; i < q->n_ready && q->ready[head].rank < highest; i++)
        if (q->ready[i].rank > q->ready[head].rank)
            head = i;
    return head;
}

static struct entry take_first(struct rabbit *q)
{
    unsigned at = head_of(q);
    struct entry first = q->ready[at];
    memmove(q->ready + at, q->ready + at + 1, (--q->n_ready - at) * sizeof first);
    if (first.n_returns == 0)
        q->n_high = first.rank > 0 && q->n_high < HIGH_PER_NORMAL ? q->n_high + 1 : 0;
    return first;
}

static void dead_letter(struct world *w, struct entry e, enum cause cause)
{
    static const char *const words[] = {"rejected", "expired", "delivery limit",
                                        "the queue is full"};
    TRACE(w, "RabbitMQ: job %d is dead: %s", NUMBER(w, tasks, e.task), words[cause]);
    if (cause == CAUSE_EXPIRED && e.task->expired_at == 0)
        e.task->expired_at = w->now;
    if (e.queue->on_dead != NULL) {
        e.queue->on_dead(w, e, cause);
        return;
    }
    check_drop(w, e.task);
    e.task->n_messages--;
    e.task->n_dropped++;
    e.task->n_dead_letters++;
}

static void expire_head(struct world *w, struct rabbit *q)
{
    while (q->n_ready > 0 && q->ready[head_of(q)].expires_at <= w->now)
        dead_letter(w, take_first(q), CAUSE_EXPIRED);
    q->unwatched_until = 0;
}

static void expire_by_timer(struct world *w, struct rabbit *q)
{
    if (w->now >= q->unwatched_until)
        expire_head(w, q);
}

static void note_jump(struct rabbit *q, unsigned rank)
{
    if (!q->is_quorum && q->n_ready > 0 && q->unwatched_until == 0 &&
        rank > q->ready[head_of(q)].rank)
        q->unwatched_until = q->ready[head_of(q)].expires_at;
}

/* A classic queue puts a message back in its old place. A quorum queue puts it behind the other returned ones. */
static void put_back(struct world *w, struct entry e)
{
    struct rabbit *q = e.queue;
    unsigned at = 0;
    e.n_returns++;
    q->unwatched_until = 0;
    TRACE(w, "RabbitMQ: job %d has %u returns", NUMBER(w, tasks, e.task), (unsigned)e.n_returns);
    e.task->most_returns = (unsigned)maximum(e.task->most_returns, e.n_returns);
    e.task->is_often_returned =
        q->is_quorum &&
        (e.n_returns >= 3 || (e.task->is_often_returned && e.task->n_published > 1));
    if (q->delivery_limit > 0 && e.n_returns > q->delivery_limit) {
        dead_letter(w, e, CAUSE_DELIVERY_LIMIT);
        return;
    }
    while (at < q->n_ready &&
           (q->is_quorum ? q->ready[at].n_returns > 0 : q->ready[at].serial < e.serial))
        at++;
    insert(w, q, at, e);
}

/* ---- subscriptions ---- */

unsigned rabbit_n_active(const struct rabbit *q)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n_live; i++)
        n += q->live[i]->is_active;
    return n;
}

static void add_live(struct world *w, struct taker *s)
{
    struct rabbit *q = s->queue;
    if (q->n_live == MAX_LIVE)
        world_fail(w, INVARIANT_RECOVERS, "the queue has too many consumers");
    else
        q->live[q->n_live++] = s;
    s->session->is_unwatched = false;
    if (s->session->channel == NULL && s->session->connection->replica != NULL)
        w->ledger.counted_at = w->now;
}

static void forget_ended(struct world *w, struct rabbit *q)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n_live; i++)
        if (q->live[i]->is_active || q->live[i]->n_unacked > 0)
            q->live[n++] = q->live[i];
        else if (q->live[i]->session->connection->replica != NULL)
            w->ledger.counted_at = w->now;
    q->n_live = n;
}

/* ---- deliveries ---- */

static void arrive(struct world *w, const struct action *e)
{
    struct checkout *d = e->object;
    struct session *s = d->taker->session;
    if (d->is_crossed)
        return;
    d->tag = ++s->n_tags;
    (s->channel != NULL ? client_on_delivery : worker_on_delivery)(w, e);
}

static void deliver(struct world *w, struct taker *s)
{
    struct checkout *d = world_alloc(w, sizeof *d);
    *d = (struct checkout){
        .entry = take_first(s->queue), .taker = s, .sent_at = w->now, .is_live = true};
    list_push_back(&s->session->checkouts, &d->node);
    s->n_unacked++;
    session_down(w, s->session, (struct action){.run = arrive, .object = d});
    expire_head(w, s->queue);
}

static bool has_room(const struct world *w, const struct taker *s)
{
    const struct connection *c = s->session->connection;
    return s->is_active && s->n_unacked < s->prefetch && !is_parted(w, c) &&
           (c->worker != NULL || !c->replica->on[FAULT_STALL]);
}

static bool is_outranked(const struct world *w, const struct taker *s)
{
    const struct rabbit *q = s->queue;
    for (unsigned i = 0; i < q->n_live && !s->has_priority; i++)
        if (q->live[i]->has_priority && has_room(w, q->live[i]))
            return true;
    return false;
}

static void dispatch(struct world *w, struct rabbit *q)
{
    if (q->silent_until > w->now)
        return;
    expire_by_timer(w, q);
    for (unsigned n_skipped = 0; q->n_ready > 0 && n_skipped < q->n_live; n_skipped++) {
        q->turn = q->turn + 1 < q->n_live ? q->turn + 1 : 0;
        if (has_room(w, q->live[q->turn]) && !is_outranked(w, q->live[q->turn])) {
            deliver(w, q->live[q->turn]);
            n_skipped = (unsigned)-1;
        }
    }
    while (q->max_length > 0 && q->overflow == DROP_HEAD && q->n_ready > q->max_length) {
        check_overflow(w);
        dead_letter(w, take_first(q), CAUSE_FULL);
    }
}

void rabbit_dispatch(struct world *w)
{
    FOR_EACH_QUEUE (q, w)
        dispatch(w, q);
}

/* Returns the message, which the subscription has no longer. */
static struct entry release(struct world *w, struct checkout *d)
{
    d->is_live = false;
    if (--d->taker->n_unacked == 0 && !d->taker->is_active)
        forget_ended(w, d->taker->queue);
    return d->entry;
}

static void settle(struct world *w, struct checkout *d, enum settlement how)
{
    static const char *const words[] = {"acks job", "discards job", "requeues job"};
    struct task *t = d->entry.task;
    trace_session(w, d->taker->session, words[how], NUMBER(w, tasks, t));
    struct entry e = release(w, d);
    if (how == SETTLES_REQUEUE) {
        check_requeue(w, d);
        put_back(w, e);
    } else if (how == SETTLES_DISCARD && e.queue->on_rejected != NULL) {
        e.queue->on_rejected(w, d);
    } else if (how == SETTLES_DISCARD) {
        dead_letter(w, e, CAUSE_REJECTED);
    } else {
        t->n_messages--;
        check_ack(w, d);
    }
}

static void on_settle(struct world *w, const struct action *e)
{
    struct session *s = e->session;
    bool is_swallowed = is_parted(w, s->connection) || s->n_swallowed >= MOST_PENDING ||
                        ((e->b & SETTLES_BUFFERED) && s->drops_buffered);
    bool is_known = !s->is_open;
    s->n_swallowed += is_swallowed;
    if (is_swallowed && s->n_swallowed >= MOST_PENDING)
        check_jam(w);
    s->n_pending = 0;
    if (is_swallowed)
        trace_session(w, s, "loses the settlement of tag", (int)e->a);
    for (struct list *node = s->checkouts.next, *next; node != &s->checkouts && !is_known;
         node = next) {
        struct checkout *d = LIST_ENTRY(node, struct checkout, node);
        next = node->next;
        is_known = d->tag == e->a;
        if (d->is_settled || !(is_known || (e->b & SETTLES_MULTIPLE))) {
            is_known = false;
            continue;
        }
        d->is_settled = true;
        if (d->is_live && !is_swallowed)
            settle(w, d, e->b & ~(SETTLES_MULTIPLE | SETTLES_BUFFERED));
        if (!d->is_live)
            list_remove(node);
    }
    if (!is_known)
        world_fail(w, INVARIANT_KEPT, "the unknown delivery tag %u is settled", e->a);
    rabbit_dispatch(w);
}

/* A worker's settlement waits for the end of a partition, so that the plain queue leaves no job unacked for ever. */
void rabbit_send_settlement(struct world *w, struct session *s, uint32_t tag, uint32_t how)
{
    if (w->rabbit.silent_until > w->now && ++s->n_pending > MOST_PENDING)
        how |= SETTLES_BUFFERED;
    session_up(w, s,
               (struct action){.run = on_settle,
                               .need = s->channel != NULL ? NEEDS_LEADER : NEEDS_QUEUE,
                               .a = tag,
                               .b = how});
}

/* ---- the end of a channel ---- */

/* The jobs go with the queue, as they would without Harbinger, so the run ends. */
static void delete_queue(struct world *w)
{
    TRACE(w, "the queue is deleted");
    w->rabbit.is_deleted = w->is_over = true;
}

static void elect(struct world *w, const struct action *e)
{
    struct rabbit *q = &w->rabbit;
    for (unsigned i = 0; i < q->n_stranded; i++)
        put_back(w, q->stranded[i]);
    q->n_stranded = 0;
    rabbit_dispatch(w);
}

static void strand(struct world *w, struct entry e)
{
    TRACE(w, "RabbitMQ: job %d is stranded", NUMBER(w, tasks, e.task));
    check_stranding(w, e.task);
    if (w->rabbit.n_stranded == 0)
        world_at(w, w->now + ELECTS_AFTER, (struct action){.run = elect});
    w->rabbit.stranded[w->rabbit.n_stranded++] = e;
}

static void end_subscriptions(struct world *w, struct rabbit *q, const struct session *s)
{
    bool had_consumer = false;
    for (unsigned i = 0; i < q->n_live; i++) {
        if (q->live[i]->session == s && q->live[i]->is_active) {
            q->live[i]->is_active = false;
            q->used_at = w->now;
            had_consumer = true;
        }
    }
    forget_ended(w, q);
    if (had_consumer && q->auto_delete && rabbit_n_active(q) == 0)
        delete_queue(w);
}

static void end_session(struct world *w, struct session *s, bool node_died)
{
    int n = 0;
    s->is_open = false;
    list_remove(&s->node);
    for (unsigned i = 0; i < w->rabbit.n_live && node_died && w->rabbit.is_quorum; i++)
        w->rabbit.n_dead += w->rabbit.live[i]->session == s;
    for (struct list *node; (node = list_first(&s->checkouts)) != NULL; list_remove(node)) {
        struct checkout *d = LIST_ENTRY(node, struct checkout, node);
        const struct rabbit *q = d->taker->queue;
        n += d->is_live;
        if (d->is_live)
            check_lost_delivery(w, d);
        if (d->is_live && (node_died || s->is_unwatched) && q->is_quorum && !d->taker->is_active)
            strand(w, release(w, d));
        else if (d->is_live)
            put_back(w, release(w, d));
    }
    if (n > 0)
        trace_session(w, s, "a channel ends, unacked:", n);
    FOR_EACH_QUEUE (q, w)
        end_subscriptions(w, q, s);
}

static void on_close(struct world *w, const struct action *e)
{
    if (e->session->is_open)
        end_session(w, e->session, false);
    rabbit_dispatch(w);
}

void rabbit_send_close(struct world *w, struct session *s)
{
    s->drops_buffered = w->rabbit.silent_until > w->now;
    session_up(w, s, (struct action){.run = on_close, .need = NEEDS_QUEUE});
}

void rabbit_close(struct world *w, struct session *s, uint16_t code)
{
    trace_session(w, s, "is closed with", code);
    session_down(w, s, (struct action){.run = client_on_closed, .object = s, .a = code});
    on_close(w, &(struct action){.session = s});
}

void rabbit_drop(struct world *w, struct connection *c)
{
    while (!list_empty(&c->sessions))
        end_session(w, LIST_ENTRY(list_first(&c->sessions), struct session, node),
                    c->worker == NULL && c->replica->on[FAULT_NODE]);
    rabbit_dispatch(w);
}

void rabbit_suspect(struct world *w, const struct replica *r)
{
    struct rabbit *q = &w->rabbit;
    for (unsigned i = 0; i < q->n_live; i++)
        if (q->live[i]->session->connection->replica == r)
            q->live[i]->session->is_unwatched = true;
    for (unsigned i = 0; i < q->n_live; i++) {
        struct taker *s = q->live[i];
        struct list *all = &s->session->checkouts;
        if (s->session->connection->replica != r || !s->is_active)
            continue;
        s->session->is_unwatched = false;
        for (struct list *node = all->next; node != all; node = node->next) {
            struct checkout *d = LIST_ENTRY(node, struct checkout, node);
            if (d->taker != s || !d->is_live)
                continue;
            check_lost_delivery(w, d);
            put_back(w, release(w, d));
        }
    }
}

/* ---- publishing ---- */

bool rabbit_publish(struct world *w, struct rabbit *q, struct task *t, const struct content *c)
{
    expire_by_timer(w, q);
    if (q->nacks_until > w->now ||
        (q->max_length > 0 && q->overflow != DROP_HEAD && q->n_ready >= q->max_length)) {
        TRACE(w, "RabbitMQ: job %d is refused", NUMBER(w, tasks, t));
        check_drop(w, t);
        t->n_dead_letters += q->overflow == REJECT_PUBLISH_DLX;
        return false;
    }
    if (q->n_ready == 0)
        q->empty_at = w->now;
    mono_t lives_for = mono_min(q->ttl > 0 ? q->ttl : MONO_NEVER, content_expiration(c));
    t->n_messages++;
    note_jump(q, rank_in(q, content_priority(c)));
    insert(w, q, q->n_ready,
           (struct entry){.queue = q,
                          .task = t,
                          .content = c,
                          .serial = q->serial++,
                          .rank = rank_in(q, content_priority(c)),
                          .expires_at = mono_add(w->now, lives_for)});
    rabbit_dispatch(w);
    return true;
}

struct rabbit *rabbit_named(struct world *w, struct text name)
{
    return text_is(name, WORK_NAME)     ? w->work
           : text_is(name, SHORT_NAME)  ? w->short_queue
           : text_is(name, MARKER_NAME) ? w->marker
                                        : &w->rabbit;
}

struct rabbit *rabbit_route(struct world *w, const struct content *c)
{
    if (c->exchange.n == 0)
        return rabbit_named(w, c->routing_key);
    if (text_is(c->exchange, ROUTE_PREFIX SHORT_NAME))
        return w->short_queue;
    return text_is(c->exchange, ROUTE_PREFIX WORK_NAME) ? w->work : &w->rabbit;
}

/* Every transaction is rolled back. */
void rabbit_on_publish(struct world *w, const struct action *e)
{
    struct session *s = e->session;
    const struct content *c = e->content;
    if (!s->is_open)
        return;
    if (s->connection->replica->on[FAULT_COPIES]) {
        rabbit_close(w, s, AMQP_ACCESS_REFUSED);
        return;
    }
    if (s->is_transactional)
        return;
    struct task *t = content_task(w, c->body);
    struct rabbit *q = rabbit_route(w, c);
    bool is_returned = c->exchange.n > 0 && q->unbound_until > w->now;
    trace_session(w, s,
                  q == w->work          ? "forwards job"
                  : q == w->short_queue ? "forwards short job"
                                        : "copies job",
                  NUMBER(w, tasks, t));
    check_copy(w, t);
    bool is_taken = !is_returned && rabbit_publish(w, q, t, c);
    if (w->on_routed != NULL)
        w->on_routed(w, s, c, is_taken);
    if (is_returned)
        session_down(w, s, (struct action){.run = client_on_return, .object = s, .content = c});
    session_down(w, s,
                 (struct action){.run = client_on_confirm,
                                 .object = s,
                                 .a = ++s->n_publishes,
                                 .b = is_taken || is_returned});
}

/* ---- methods with an answer ---- */

static void reply(struct world *w, struct session *s, uint32_t a, uint32_t b)
{
    session_down(w, s, (struct action){.run = client_on_reply, .object = s, .a = a, .b = b});
}

void rabbit_on_call(struct world *w, const struct action *e)
{
    if (e->session->is_open)
        reply(w, e->session, 0, 0);
}

static bool refuses(const struct rabbit *q, const struct taker *s)
{
    const struct connection *c = s->session->connection;
    for (unsigned i = 0; i < q->n_live; i++)
        if (q->live[i]->is_active && (s->is_exclusive || q->live[i]->is_exclusive))
            return true;
    return c->worker == NULL && c->replica->on[FAULT_PERMISSION];
}

void rabbit_on_consume(struct world *w, const struct action *e)
{
    struct taker *s = e->object;
    bool is_intake = s->session->channel != NULL;
    if (!s->session->is_open)
        return;
    if (refuses(s->queue, s)) {
        if (is_intake)
            rabbit_close(w, s->session, AMQP_ACCESS_REFUSED);
        else
            session_down(w, s->session, (struct action){.run = worker_on_refusal, .object = s});
        return;
    }
    trace_session(w, s->session,
                  s->queue == w->work          ? "subscribes to the work queue with the prefetch"
                  : s->queue == w->short_queue ? "subscribes to the short queue with the prefetch"
                  : s->queue == w->marker      ? "subscribes to the marker with the prefetch"
                                               : "subscribes with the prefetch",
                  (int)s->prefetch);
    s->is_active = true;
    s->since = w->now;
    add_live(w, s);
    if (is_intake)
        reply(w, s->session, 0, 0);
    rabbit_dispatch(w);
}

static void return_crossing(struct world *w, struct taker *s)
{
    struct list *all = &s->session->checkouts;
    for (struct list *node = all->next, *next; node != all; node = next) {
        struct checkout *d = LIST_ENTRY(node, struct checkout, node);
        next = node->next;
        if (d->taker != s || d->tag != 0 || !d->is_live || w->now - d->sent_at > HOP)
            continue;
        trace_session(w, s->session, "the cancel crosses job", NUMBER(w, tasks, d->entry.task));
        d->is_crossed = true;
        if (w->site != NULL)
            check_lost_delivery(w, d);
        list_remove(node);
        put_back(w, release(w, d));
    }
}

void rabbit_on_cancel(struct world *w, const struct action *e)
{
    struct taker *s = e->object;
    struct rabbit *q = s->queue;
    bool was_active = s->is_active;
    if (!s->session->is_open)
        return;
    trace_session(w, s->session, "cancels the prefetch", (int)s->prefetch);
    s->is_active = false;
    q->used_at = w->now;
    if (q->is_quorum)
        return_crossing(w, s);
    forget_ended(w, q);
    if (s->session->channel != NULL)
        reply(w, s->session, 0, 0);
    else
        session_down(w, s->session, (struct action){.run = worker_on_cancel_ok, .object = s});
    if (was_active && q->auto_delete && rabbit_n_active(q) == 0) {
        check_deletion(w, false);
        delete_queue(w);
    }
    rabbit_dispatch(w);
}

void rabbit_on_get(struct world *w, const struct action *e)
{
    w->rabbit.used_at = w->now;
    expire_head(w, &w->rabbit);
    if (w->rabbit.n_ready == 0) {
        session_down(w, e->session, (struct action){.run = worker_on_empty, .object = e->session});
        return;
    }
    struct taker *s = world_alloc(w, sizeof *s);
    *s = (struct taker){
        .queue = &w->rabbit, .session = e->session, .prefetch = 1, .has_ended = true};
    add_live(w, s);
    deliver(w, s);
}

/* See `recognised` in invariants.c. */
static bool has_second_fault(const struct world *w)
{
    mono_t died_at = w->now;
    unsigned n = 0;
    for (const struct fault *f = w->faults; f < w->faults + w->n_faults; f++)
        if (f->kind == FAULT_NODE && f->until >= w->now)
            died_at = mono_min(died_at, f->breaks_at);
    for (const struct fault *f = w->faults; f < w->faults + w->n_faults; f++)
        n += f->from <= w->now && f->until > died_at - 10 * MONO_S;
    return n > 1;
}

static void answer(struct world *w, const struct action *e)
{
    struct rabbit *q = e->queue;
    struct session *s = e->object;
    struct replica *r = s->connection->replica;
    bool reaches = q->silent_until <= w->now && !is_parted(w, s->connection);
    uint32_t n_consumers = reaches ? q->n_dead : 0;
    if (!q->is_quorum)
        q->used_at = w->now;
    for (unsigned i = 0; i < q->n_live && reaches; i++) {
        if (!q->live[i]->is_active && !q->is_quorum)
            continue;
        n_consumers++;
        if (is_stranger(w, q->live[i], r))
            r->stranger_at = w->now;
    }
    if (reaches && q->n_dead > 0 && has_second_fault(w))
        r->stranger_at = w->now;
    if (s->is_open)
        reply(w, s, reaches ? q->n_ready : 0, n_consumers);
}

void rabbit_on_ask(struct world *w, const struct action *e)
{
    struct action later = {.run = answer, .object = e->session, .queue = e->queue};
    if (w->rabbit.silent_until > w->now && w->rabbit.leaderless_until <= w->now &&
        !is_parted(w, e->session->connection))
        world_at(w, mono_min(w->rabbit.silent_until, w->now + ASKS_FOR), later);
    else
        answer(w, &later);
}

/* ---- time ---- */

/* The workers' jobs are shorter than the timeout, so only an intake can overrun it. */
static void check_timeouts(struct world *w, struct connection *c)
{
    for (struct list *node = c->sessions.next, *next; node != &c->sessions; node = next) {
        struct session *s = LIST_ENTRY(node, struct session, node);
        next = node->next;
        for (struct list *at = s->checkouts.next; at != &s->checkouts; at = at->next) {
            const struct checkout *d = LIST_ENTRY(at, struct checkout, node);
            if (d->is_settled)
                continue;
            if (w->now - d->sent_at > w->rabbit.consumer_timeout && s->busy_until <= w->now) {
                check_timeout(w, c->replica);
                rabbit_close(w, s, AMQP_PRECONDITION_FAILED);
            }
            break;
        }
    }
}

void rabbit_tick(struct world *w)
{
    struct rabbit *q = &w->rabbit;
    rabbit_dispatch(w);
    FOR_EACH_REPLICA (r, w)
        if (q->consumer_timeout > 0 && r->consume.connection.is_open)
            check_timeouts(w, &r->consume.connection);
    if (q->expires == 0 || w->now - q->used_at < q->expires || rabbit_n_active(q) > 0)
        return;
    check_deletion(w, true);
    delete_queue(w);
}
