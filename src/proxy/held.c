#include "core/inventory/inventory.h"
#include "io/amqp/link.h"
#include "io/os/clock.h"
#include "io/os/random.h"
#include "io/os/timer.h"
#include "proxy/proxy_internal.h"
#include "proxy/serve/amqp.h"
#include "queue/intake/message_job.h"

#include <stdio.h>
#include <stdlib.h>

/* The broker handles overdue deadlines in every call, so a late tick changes no outcome. A call
 * from a listener can bring the next deadline forward, and TICK_MOST bounds how late the timer
 * notices that. */
#define TICK_MOST  (100 * MONO_MS)
#define TICK_LEAST (1 * MONO_MS)

/* RabbitMQ rounds a deadline to milliseconds. A job must have expired there too when it is requeued. */
#define EXPIRY_MARGIN (2 * MONO_MS)

/* An inventory looks at no more jobs than this, so that it holds up the event loop for only a few milliseconds. */
enum { MOST_LISTED = 50000 };

/* A gRPC connection may have this much unsent when the next message is added, including frame headers. */
#define UNSENT_BYTES ((1 << 20) + (32 << 10))

static bool waits(const struct delivery *d)
{
    return d->cookie != NULL && hb_broker_waits(d->cookie);
}

/* ---- new keys ---- */

/* When a kind chooses a field, the jobs that already wait get their new keys, or a first burst would gain nothing. A pass
 * takes a few milliseconds of each tick, and is finished before the next one begins. */
static void renew_keys(struct proxy *p, mono_t now)
{
    const struct conf *c = p->conf;
    uint64_t from = p->held.next_to_renew, version = pipeline_keys_version(p->queue.pipeline);
    if (c->mode == CONF_MODE_SHADOW || (from == 0 && version == p->held.keys_version))
        return;
    p->held.keys_version = from == 0 ? version : p->held.keys_version;
    p->held.next_to_renew = 0;
    size_t n = 0;
    for (struct list *node = p->held.all.next; node != &p->held.all; node = node->next) {
        struct delivery *d = LIST_ENTRY(node, struct delivery, link);
        if (!waits(d) || broker_job_of(d->cookie).id < from)
            continue;
        if (n++ > 0 && clock_now() - now > 5 * MONO_MS) {
            p->held.next_to_renew = broker_job_of(d->cookie).id;
            return;
        }
        struct job job = message_job(&d->message, c->intake.queue, c->work.queue);
        d->cookie = scheduler_change_key(p->scheduler, d->cookie, &job, now);
    }
}

/* ---- deadlines ---- */

static void arm(struct proxy *p, mono_t for_ns)
{
    timer_in(p->held.tick, mono_max(TICK_LEAST, mono_min(for_ns, TICK_MOST)));
}

static void on_tick(evutil_socket_t fd, short what, void *ctx)
{
    struct proxy *p = ctx;
    struct hb_broker_stats s;
    mono_t now = clock_now();
    renew_keys(p, now);
    mono_t next = hb_broker_tick(broker_of(p), now);
    held_review_retries(p);
    if (p->held.owes_notice) {
        p->held.owes_notice = false;
        notifier_notify(scheduler_available(p->scheduler));
    }
    hb_broker_stats(broker_of(p), &s);
    if (s.waiting + s.in_flight > 0)
        arm(p, next - now);
}

void held_start_ticking(struct proxy *p)
{
    if (!evtimer_pending(p->held.tick, NULL))
        arm(p, TICK_MOST);
}

/* The broker must not be called from its own callbacks, so the intakes are notified from the loop. */
static void on_room(evutil_socket_t fd, short what, void *ctx)
{
    struct proxy *p = ctx;
    p->held.refused = false;
    notifier_notify(&p->queue.backend.room);
}

/* ---- deliveries from the intake ---- */

/* Whether the message is too large for a gRPC worker's connection, and no other kind of worker can come. */
static bool is_too_large(const struct proxy *p, const struct delivery *d)
{
    const struct conf *c = p->conf;
    return c->proxy.listen[0] == '\0' &&
           message_bytes(&d->message) + UNSENT_BYTES > c->rpc.max_connection_bytes;
}

static int park_too_large(struct proxy *p, struct delivery *d)
{
    char why[120];
    snprintf(why, sizeof why, "its %zu bytes are too many for rpc.max_connection_bytes",
             message_bytes(&d->message));
    return held_park(p, d, why, END_DONE) ? 0 : ERR_NOMEM;
}

/* broker.ttl does not start over when a job comes back from a worker. */
static int64_t time_to_live(const struct proxy *p, const struct delivery *d, mono_t now)
{
    mono_t left = delivery_lives_for(d, now), broker_ttl = p->conf->broker.ttl;
    if (broker_ttl > 0 && d->returns > 0)
        broker_ttl = mono_max(broker_ttl - (now - d->received_at), 1);
    if (left == MONO_NEVER)
        return broker_ttl;
    left = mono_add(left, EXPIRY_MARGIN);
    return broker_ttl > 0 && !delivery_has_expiration(d) ? mono_min(left, broker_ttl) : left;
}

/* Shadow mode keeps the queue's order, whatever work.respect_priority says. */
static uint8_t priority_rank_of(const struct proxy *p, const struct job *job)
{
    if (p->conf->work.respect_priority != CONF_RESPECT_AUTO && p->conf->mode != CONF_MODE_SHADOW)
        return 0;
    struct queue_priorities all = queue_priorities_of(facts_of(&p->queue), version_of(&p->queue));
    uint8_t rank = queue_priority_rank(all, job->has_priority ? job->priority : -1);
    /* A quorum queue of RabbitMQ 4.0 to 4.2 serves its two priorities 2:1, and so does the scheduler from the first
     * job with the high one on. Until then the higher rank has only returned jobs, and they all go first. */
    if (all.kind == PRIORITIES_TWO && rank > 0)
        broker_limit_rank_runs(broker_of(p), QUEUE_HIGH_PER_NORMAL);
    return rank;
}

/* A job with a delivery count goes before the others. In shadow mode it is first by its old place. */
static uint8_t rank_of(const struct proxy *p, const struct delivery *d, const struct job *job)
{
    uint8_t rank = priority_rank_of(p, job);
    bool goes_first = delivery_goes_first(d) && p->conf->mode != CONF_MODE_SHADOW;
    return goes_first && rank < UINT8_MAX ? rank + 1 : rank;
}

static int submit(struct backend *backend, struct delivery *d, const struct job *job, mono_t now)
{
    struct proxy *p = proxy_taking(backend);
    struct scheduler_message m = {
        .job = job,
        .owner = d,
        .ttl_ns = time_to_live(p, d, now),
        .rank = rank_of(p, d, job),
        .waited_for = d->queued_at != 0 && d->queued_at < now ? now - d->queued_at : 0};
    if (p->held.draining)
        return BACKEND_FULL;
    if (d->rejected && !d->awaits_redelivery) {
        held_reject(p, d);
        return 0;
    }
    if (is_too_large(p, d))
        return park_too_large(p, d);
    int r = scheduler_submit(p->scheduler, &m, now);
    if (r != 0) {
        p->held.refused = true;
        return r;
    }
    job_source_note_expiration(&p->source, &d->message);
    d->cookie = m.message;
    p->held.n_deliveries++;
    hb_broker_set_failed_attempts(broker_of(p), m.message, d->failures);
    list_push_back(&p->held.all, &d->link);
    held_start_ticking(p);
    return 0;
}

static void on_pulled(void *ctx, void *owner)
{
    delivery_move(owner, PLACE_WORKER);
}

static bool is_waiting(struct backend *backend, const struct delivery *d)
{
    return waits(d);
}

/* Takes a waiting job out of the scheduler. Returns false if a worker has started it. */
static bool withdraw(struct backend *backend, struct delivery *d)
{
    if (!waits(d))
        return false;
    (void)hb_broker_withdraw(broker_of(proxy_taking(backend)), d->cookie);
    retries_forget(d);
    d->cookie = NULL;
    proxy_taking(backend)->held.n_deliveries--;
    return true;
}

static void suspend(struct backend *backend, struct delivery *d)
{
    if (d->cookie != NULL)
        (void)hb_broker_hold(broker_of(proxy_taking(backend)), d->cookie);
}

static void resume(struct backend *backend, struct delivery *d)
{
    if (d->cookie != NULL && !d->deferred)
        hb_broker_release(broker_of(proxy_taking(backend)), d->cookie);
}

/* ---- all waiting jobs ---- */

/* The broker also counts the workers that were lost before they had started the job. */
static bool has_failed_here(const struct delivery *d)
{
    return d->failed_here || hb_broker_failures(d->cookie) > hb_broker_failed_attempts(d->cookie);
}

static size_t end_oldest(struct proxy *p, size_t most, enum delivery_reason why)
{
    struct list *const lists[] = {&p->held.retries.streak, &p->held.all};
    size_t n = 0;
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
        for (struct list *node = lists[i]->next, *next; node != lists[i] && n < most; node = next) {
            struct delivery *d = LIST_ENTRY(node, struct delivery, link);
            next = node->next;
            if (withdraw(&p->queue.backend, d)) {
                delivery_end(d, why);
                n++;
            }
        }
    }
    if (n > 0 && p->held.refused)
        timer_soon(p->held.room);
    return n;
}

size_t held_end_waiting(struct proxy *p, enum delivery_reason why)
{
    return end_oldest(p, SIZE_MAX, why);
}

/* A job that has failed here stays, or its attempts would be forgotten. */
static bool can_move(const struct delivery *d)
{
    return waits(d) && !d->deferred && !has_failed_here(d) && !broker_is_gated(d->cookie) &&
           delivery_exit_for(d, END_GIVEN_AWAY) != EXIT_KEEP;
}

/* An even spread leaves both replicas the same mix of kinds and ages, so both order as one daemon would. Each
 * movable job adds n to the credit, and a job goes whenever the credit reaches their number. That picks n jobs at
 * equal distances in one pass. */
static size_t give_away(struct proxy *p, size_t n)
{
    size_t n_movable = 0, n_requeued = 0, credit = 0;
    for (struct list *node = p->held.all.next; node != &p->held.all; node = node->next)
        n_movable += can_move(LIST_ENTRY(node, struct delivery, link));
    for (struct list *node = p->held.all.next, *next; node != &p->held.all && n_requeued < n;
         node = next) {
        struct delivery *d = LIST_ENTRY(node, struct delivery, link);
        next = node->next;
        if (!can_move(d))
            continue;
        credit += n;
        if (credit < n_movable || !withdraw(&p->queue.backend, d))
            continue;
        credit -= n_movable;
        delivery_end(d, END_GIVEN_AWAY);
        n_requeued++;
    }
    if (n_requeued > 0 && p->held.refused)
        timer_soon(p->held.room);
    return n_requeued;
}

size_t held_give_back(struct proxy *p, size_t n, bool for_replicas)
{
    return for_replicas ? give_away(p, n) : end_oldest(p, n, END_GIVEN_BACK);
}

/* Jobs that were submitted over gRPC have no delivery, so they are only counted. */
void held_estimate_backlog(const struct proxy *p, struct inventory *inv)
{
    const struct list *const lists[] = {&p->held.retries.streak, &p->held.all};
    struct hb_broker_stats s;
    size_t n = 0;
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
        for (struct list *node = lists[i]->next; node != lists[i] && n < MOST_LISTED;
             node = node->next) {
            const struct delivery *d = LIST_ENTRY(node, struct delivery, link);
            if (!waits(d))
                continue;
            struct broker_job job = broker_job_of(d->cookie);
            n++;
            if (serve_amqp_is_scheduled(&d->message))
                inv->n_scheduled++;
            else
                inventory_add_waiting(inv,
                                      &(struct inventory_job){job.id, job.key, job.arrived_at});
        }
    }
    hb_broker_stats(broker_of(p), &s);
    inventory_add_pile(inv, INVENTORY_HERE,
                       demand_of_waiting((double)(s.waiting - n), inv->mean_job));
}

/* ---- life cycle ---- */

void held_drain(struct proxy *p)
{
    p->held.draining = p->source.is_draining = true;
    parking_drop_useless(p->queue.parking);
}

static const char *order_name(enum hb_order order)
{
    switch (order) {
    case HB_ORDER_SEPT: return "keys";
    case HB_ORDER_SEPT_LEVELS: return "levels";
    default: return "fifo";
    }
}

struct broker_stats held_stats(const struct proxy *p)
{
    const struct hb_broker *broker = broker_of(p);
    struct broker_stats s = {.present = true,
                             .order = order_name(hb_broker_options(broker)->order),
                             .reserve = broker_reserve(broker, clock_now()),
                             .broker = broker,
                             .expired = p->held.n_expired,
                             .deliveries = p->held.n_deliveries};
    hb_broker_stats(broker, &s.totals);
    return s;
}

/* Jobs that were submitted over gRPC exist only in the scheduler, and end with it. */
static void log_lost(const struct proxy *p)
{
    struct hb_broker_stats s;
    hb_broker_stats(broker_of(p), &s);
    size_t lost = s.waiting + s.in_flight - list_length(&p->held.all);
    if (lost + s.dead > 0)
        log_event(p->log, LOG_WARN, "memory.lost", "messages=%zu dead=%zu reason=" LOG_Q, lost,
                  s.dead, "they were submitted over gRPC and were only in memory");
}

/* Freeing the scheduler reports no ends, so the deliveries are requeued here. */
void held_close(struct proxy *p)
{
    if (p->scheduler == NULL)
        return;
    while (!list_empty(&p->held.retries.streak)) {
        struct delivery *d = LIST_ENTRY(list_first(&p->held.retries.streak), struct delivery, link);
        retries_forget(d);
        list_push_back(&p->held.all, &d->link);
    }
    log_lost(p);
    held_stop_parking(p);
    scheduler_free(p->scheduler);
    while (!list_empty(&p->held.all)) {
        struct delivery *d = LIST_ENTRY(list_first(&p->held.all), struct delivery, link);
        list_remove(&d->link);
        delivery_end(d, END_ABANDONED);
    }
    timer_free(p->held.tick);
    timer_free(p->held.room);
}

const struct backend_ops held_ops = {
    .keeps_deliveries = true,
    .submit = submit,
    .is_waiting = is_waiting,
    .withdraw = withdraw,
    .suspend = suspend,
    .resume = resume,
};

int held_open(struct proxy *p, struct err *err)
{
    struct event_base *base = link_base(p->queue.options.publish);
    struct scheduler_options scheduler = {
        .pipeline = p->queue.pipeline, .ended = held_on_ended, .ctx = p};
    list_init(&p->held.all);
    retries_init(&p->held.retries);
    list_init(&p->held.dead_letters);
    conf_broker_options(p->conf, &scheduler.broker);
    scheduler.broker.seed[0] = random_seed();
    scheduler.broker.seed[1] = random_seed();
    p->scheduler = scheduler_new(&scheduler, err);
    if (p->scheduler == NULL)
        return err->code;
    p->held.tick = timer_new(base, on_tick, p);
    p->held.room = timer_new(base, on_room, p);
    int r = p->held.tick != NULL && p->held.room != NULL ? held_start_parking(p) : ERR_NOMEM;
    if (r < 0)
        return err_set(err, r, "broker: %s", err_name(r));
    broker_set_judge(broker_of(p), held_judge, p);
    broker_on_pull(broker_of(p), on_pulled);
    return 0;
}
