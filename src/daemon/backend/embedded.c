#include "daemon/backend/embedded.h"

#include "daemon/backend/embedded_prefetch.h"
#include "daemon/backend/parking.h"
#include "daemon/backend/stats.h"
#include "daemon/intake/intake.h"
#include "daemon/serve/listeners.h"
#include "io/os/clock.h"
#include "io/os/random.h"

#include <event2/event.h>

#include <stdio.h>
#include <stdlib.h>

/* The broker handles overdue deadlines in every call, so a late tick changes no outcome. A call
 * from a listener can bring the next deadline forward, and TICK_MOST bounds how late the timer
 * notices that. */
#define TICK_MOST  (100 * MONO_MS)
#define TICK_LEAST (1 * MONO_MS)

/* A gRPC connection may have this much unsent when the next message is added, including frame headers. */
#define UNSENT_BYTES ((1 << 20) + (32 << 10))

struct embedded {
    struct backend backend;
    struct backend_context context;
    struct job_source source;
    struct scheduler *scheduler;
    struct parking *parking;
    struct event *tick, *room;
    struct list all;          /* struct delivery: in the scheduler, oldest first */
    struct list dead_letters; /* struct dead_letter */
    bool draining;
    bool refused; /* the scheduler has refused a job, so the intakes wait for room */
    uint64_t n_expired;

    struct intake *intake; /* the queue's intake; NULL until it has started */
    mono_t worked_at;      /* the latest time that workers had or wanted a job */
    bool get_was_empty;    /* a basic.get has found nothing since the intake was last sized */
};

/* A job on its way to the parked queue. */
struct dead_letter {
    struct list all;
    struct delivery *delivery;
    struct parking_job job;
    enum delivery_outcome once_parked;
};

static struct embedded *embedded_of(struct backend *backend)
{
    return CONTAINER_OF(backend, struct embedded, backend);
}

static struct hb_broker *broker_of(const struct embedded *b)
{
    return scheduler_broker(b->scheduler);
}

/* ---- deadlines ---- */

static void arm(struct embedded *b, mono_t for_ns)
{
    struct timeval tv = mono_timeval(for_ns < TICK_LEAST  ? TICK_LEAST
                                     : for_ns > TICK_MOST ? TICK_MOST
                                                          : for_ns);
    evtimer_add(b->tick, &tv);
}

static void requeue_waiting(struct embedded *b, uint32_t most_failures);

static void on_tick(evutil_socket_t fd, short what, void *ctx)
{
    struct embedded *b = ctx;
    struct hb_broker_stats s;
    mono_t now = clock_now();
    mono_t next = hb_broker_tick(broker_of(b), now);
    if (b->draining)
        requeue_waiting(b, UINT32_MAX);
    hb_broker_stats(broker_of(b), &s);
    if (s.waiting + s.in_flight > 0)
        arm(b, next > now ? next - now : 0);
}

static void start_ticking(struct embedded *b)
{
    if (!evtimer_pending(b->tick, NULL))
        arm(b, TICK_MOST);
}

/* ---- the end of a job ---- */

static void dead_letter_free(struct dead_letter *letter)
{
    parking_forget(&letter->job);
    list_remove(&letter->all);
    free(letter);
}

static void dead_letter_settle(struct dead_letter *letter, enum delivery_outcome how)
{
    struct delivery *d = letter->delivery;
    dead_letter_free(letter);
    delivery_settle(d, how);
}

static void on_parked(void *ctx, struct parking_job *job)
{
    struct dead_letter *letter = LIST_ENTRY(job, struct dead_letter, job);
    dead_letter_settle(letter, letter->once_parked);
}

static bool is_useless(void *ctx, struct parking_job *job)
{
    const struct embedded *b = ctx;
    if (b->draining)
        dead_letter_settle(LIST_ENTRY(job, struct dead_letter, job), DELIVERY_REQUEUE);
    return b->draining;
}

/* Returns false if memory is short. */
static bool park(struct embedded *b, struct delivery *d, const char *why,
                 enum delivery_outcome once_parked)
{
    struct dead_letter *letter = malloc(sizeof *letter);
    if (letter == NULL)
        return false;
    *letter =
        (struct dead_letter){.delivery = d, .job = {.delivery = d}, .once_parked = once_parked};
    list_init(&letter->job.lane);
    list_push_back(&b->dead_letters, &letter->all);
    parking_put(b->parking, &letter->job, why);
    return true;
}

static void park_dead(struct embedded *b, struct delivery *d, const struct hb_end *end)
{
    char why[1400];
    snprintf(why, sizeof why, "%s: %s", hb_dead_reason_name(end->reason), end->details);
    delivery_set_failures(d, end->failures);
    if (!park(b, d, why, DELIVERY_ACK))
        delivery_settle(d, DELIVERY_REQUEUE);
}

/* A dead-letter exchange may find no route for a copy that has lost its routing key, and would drop it. */
static void reject(struct embedded *b, struct delivery *d)
{
    static const char why[] = "rejected by its worker, and dead-lettered with the queue's name in "
                              "place of its routing key";
    if (!d->misrouted)
        delivery_settle(d, DELIVERY_DISCARD);
    else if (!park(b, d, why, DELIVERY_DISCARD))
        delivery_settle(d, DELIVERY_REQUEUE);
}

static bool has_expiration(const struct delivery *d)
{
    return delivery_lives_for(d, d->received_at) != MONO_NEVER;
}

static void on_ended(void *ctx, void *owner, const struct hb_end *end, int64_t now)
{
    struct embedded *b = ctx;
    struct delivery *d = owner;
    list_remove(&d->link);
    d->cookie = NULL;
    if (b->refused)
        event_active(b->room, EV_TIMEOUT, 0);
    if (end->how == HB_ENDED_ACKED) {
        delivery_settle(d, DELIVERY_ACK);
    } else if (end->how == HB_ENDED_REJECTED) {
        reject(b, d);
    } else if (end->reason == HB_DEAD_TTL_EXPIRED && has_expiration(d)) {
        b->n_expired++;
        delivery_expire(d);
    } else {
        park_dead(b, d, end);
    }
}

/* The broker must not be called from its own callbacks, so the intakes are notified from the loop. */
static void on_room(evutil_socket_t fd, short what, void *ctx)
{
    struct embedded *b = ctx;
    b->refused = false;
    notifier_notify(&b->backend.room);
}

/* ---- deliveries from the intake ---- */

/* Whether the message is too large for a gRPC worker's connection. */
static bool is_too_large(const struct embedded *b, const struct delivery *d)
{
    const struct conf *c = b->context.conf;
    return c->rpc.listen[0] != '\0' &&
           message_bytes(&d->message) + UNSENT_BYTES > c->rpc.max_connection_bytes;
}

static int park_too_large(struct embedded *b, struct delivery *d)
{
    char why[120];
    snprintf(why, sizeof why, "its %zu bytes are too many for rpc.max_connection_bytes",
             message_bytes(&d->message));
    return park(b, d, why, DELIVERY_ACK) ? 0 : ERR_NOMEM;
}

static int submit(struct backend *backend, struct delivery *d, const struct job *job, mono_t now)
{
    struct embedded *b = embedded_of(backend);
    mono_t lives_for = delivery_lives_for(d, now);
    struct scheduler_message m = {
        .job = job,
        .owner = d,
        .ttl_ns = lives_for != MONO_NEVER ? lives_for : HB_TTL_DEFAULT,
    };
    if (b->draining)
        return BACKEND_FULL;
    if (is_too_large(b, d))
        return park_too_large(b, d);
    int r = scheduler_submit(b->scheduler, &m, now);
    if (r != 0) {
        b->refused = true;
        return r;
    }
    d->cookie = m.message;
    hb_broker_set_failed_attempts(broker_of(b), m.message, d->failures);
    list_push_back(&b->all, &d->link);
    start_ticking(b);
    return 0;
}

static bool is_waiting(struct backend *backend, const struct delivery *d)
{
    return d->cookie != NULL && hb_broker_waits(d->cookie);
}

static bool withdraw(struct backend *backend, struct delivery *d)
{
    if (!is_waiting(backend, d))
        return false;
    delivery_set_failures(d, hb_broker_failed_attempts(d->cookie));
    (void)hb_broker_withdraw(broker_of(embedded_of(backend)), d->cookie);
    list_remove(&d->link);
    d->cookie = NULL;
    return true;
}

static void suspend(struct backend *backend, struct delivery *d)
{
    if (d->cookie != NULL)
        (void)hb_broker_hold(broker_of(embedded_of(backend)), d->cookie);
}

static void resume(struct backend *backend, struct delivery *d)
{
    if (d->cookie != NULL)
        hb_broker_release(broker_of(embedded_of(backend)), d->cookie);
}

/* Requeues the waiting jobs that have failed here at most `most_failures` times. */
static void requeue_waiting(struct embedded *b, uint32_t most_failures)
{
    for (struct list *node = b->all.next, *next; node != &b->all; node = next) {
        struct delivery *d = LIST_ENTRY(node, struct delivery, link);
        next = node->next;
        if (hb_broker_failures(d->cookie) <= (uint64_t)most_failures + d->failures &&
            withdraw(&b->backend, d))
            delivery_settle(d, DELIVERY_REQUEUE);
    }
}

/* ---- how much the intake takes ---- */

/* The jobs at workers, plus those that workers would take now. A worker that is between two jobs shows in
 * neither number, so a recent pull counts as one slot if there is no other. */
static uint64_t worker_slots(const struct embedded *b)
{
    struct hb_broker_stats s;
    bool asked = false;
    hb_broker_stats(broker_of(b), &s);
    uint64_t slots = s.in_flight;
    if (b->context.listeners != NULL)
        slots += listeners_free_slots(b->context.listeners, &asked);
    return slots > 0 ? slots : asked;
}

/* If delivery counts cannot be reset, RabbitMQ could drop the jobs of a backlog that is kept here,
 * so the intake takes only what workers can start at once. Workers are still served, because only
 * their acks empty a full queue or end an alarm. Jobs that can neither run nor be requeued get
 * extra slots, so that they do not keep other jobs out. */
static void limit_to_workers(struct embedded *b, struct prefetch_sizing *sizing)
{
    if (intake_obstacle(b->intake)[0] == '\0' && !intake_has_small_limit(b->intake)) {
        intake_limit(b->intake, prefetch_sizing_limit(sizing, clock_now()));
        return;
    }
    uint32_t lean = prefetch_sizing_lean_limit(sizing, clock_now());
    struct parking_stats parking;
    parking_stats(b->parking, &parking);
    size_t extra =
        b->get_was_empty + intake_n_stuck_copies(b->intake) + parking.n_waiting + parking.n_stuck;
    intake_limit_exactly(b->intake, lean > 0 ? lean + (uint32_t)extra : 0);
}

static void size_intake(struct backend *backend, struct intake *intake)
{
    struct embedded *b = embedded_of(backend);
    const struct conf *conf = b->context.conf;
    uint32_t before = intake_limit_now(intake);
    struct prefetch_sizing sizing = {
        .slots = worker_slots(b),
        .window = conf_intake_window(conf),
        .limit = before,
        .awaiting = intake_stats(intake)->awaiting_redelivery > 0,
        .worked_at = b->worked_at,
        .per_worker = conf->intake.per_worker,
        .idle_after = conf->intake.idle_after,
    };
    b->intake = intake;
    limit_to_workers(b, &sizing);
    b->get_was_empty = false;
    b->worked_at = sizing.worked_at;
    uint32_t limit = intake_limit_now(intake);
    if (before > 0 && limit == 0) {
        /* A job that has failed here stays, or its attempts would be forgotten. */
        requeue_waiting(b, 0);
        log_event(b->context.log, LOG_INFO, "intake.sleeps", "queue=" LOG_Q " reason=" LOG_Q,
                  conf->intake.queue, "no workers");
    } else if (before == 0 && limit > 0) {
        log_event(b->context.log, LOG_INFO, "intake.wakes", "queue=" LOG_Q " limit=%u",
                  conf->intake.queue, limit);
    }
}

/* ---- events from the listeners ---- */

static void on_returned(void *ctx)
{
    const struct embedded *b = ctx;
    if (b->intake != NULL)
        intake_suspend_awaited(b->intake);
}

static void on_used(void *ctx)
{
    struct embedded *b = ctx;
    start_ticking(b);
    on_returned(b);
    if (b->intake != NULL && !b->draining && intake_limit_now(b->intake) == 0)
        size_intake(&b->backend, b->intake);
}

static bool expects_more(void *ctx)
{
    struct embedded *b = ctx;
    b->get_was_empty = true;
    return b->intake != NULL && intake_expects_more(b->intake);
}

/* ---- life cycle ---- */

static void drain(struct backend *backend)
{
    struct embedded *b = embedded_of(backend);
    b->draining = true;
    requeue_waiting(b, UINT32_MAX);
    parking_drop_useless(b->parking);
}

static const char *order_name(enum hb_order order)
{
    switch (order) {
    case HB_ORDER_SEPT: return "keys";
    case HB_ORDER_SEPT_LEVELS: return "levels";
    default: return "fifo";
    }
}

static void stats(const struct backend *backend, struct backend_stats *out)
{
    const struct embedded *b = (const struct embedded *)backend;
    const struct hb_broker *broker = broker_of(b);
    mono_t now = clock_now();
    out->order = order_name(hb_broker_options(broker)->order);
    parking_stats(b->parking, &out->parking);
    out->broker.present = true;
    out->broker.expired = b->n_expired;
    out->broker.has_budget = hb_broker_budget(broker, now, &out->broker.budget);
    hb_broker_stats(broker, &out->broker.totals);
    for (unsigned i = 0; i < b->context.conf->levels; i++)
        hb_broker_level_stats(broker, i, now, &out->broker.levels[i]);
}

/* Jobs that were submitted over gRPC exist only in the scheduler, and end with it. */
static void log_lost(const struct embedded *b)
{
    struct hb_broker_stats s;
    hb_broker_stats(broker_of(b), &s);
    size_t lost = s.waiting + s.in_flight;
    for (const struct list *node = b->all.next; node != &b->all; node = node->next)
        lost--;
    if (lost + s.dead > 0)
        log_event(b->context.log, LOG_WARN, "memory.lost", "messages=%zu dead=%zu reason=" LOG_Q,
                  lost, s.dead, "submitted over gRPC, they were in memory alone");
}

/* Freeing the scheduler reports no ends, so the deliveries are requeued here. */
static void embedded_free(struct backend *backend)
{
    struct embedded *b = embedded_of(backend);
    if (b->scheduler != NULL)
        log_lost(b);
    parking_free(b->parking);
    scheduler_free(b->scheduler);
    while (!list_empty(&b->dead_letters))
        dead_letter_settle(LIST_ENTRY(list_first(&b->dead_letters), struct dead_letter, all),
                           DELIVERY_REQUEUE);
    while (!list_empty(&b->all)) {
        struct delivery *d = LIST_ENTRY(list_first(&b->all), struct delivery, link);
        list_remove(&d->link);
        delivery_settle(d, DELIVERY_REQUEUE);
    }
    if (b->tick != NULL)
        event_free(b->tick);
    if (b->room != NULL)
        event_free(b->room);
    free(b);
}

static const struct backend_ops ops = {
    .name = "harbinger",
    .submit = submit,
    .size_intake = size_intake,
    .limited_effect =
        "Harbinger takes only jobs that workers can start at once and does not reorder them",
    .drain = drain,
    .stats = stats,
    .free = embedded_free,
    .is_waiting = is_waiting,
    .withdraw = withdraw,
    .suspend = suspend,
    .resume = resume,
};

static int make_parts(struct embedded *b, struct err *err)
{
    const struct backend_context *c = &b->context;
    struct scheduler_options scheduler = {.pipeline = c->pipeline, .ended = on_ended, .ctx = b};
    struct parking_options parking = {
        .conf = c->conf, .done = on_parked, .useless = is_useless, .ctx = b};
    conf_broker_options(c->conf, &scheduler.broker);
    scheduler.broker.seed[0] = random_seed();
    scheduler.broker.seed[1] = random_seed();
    b->scheduler = scheduler_new(&scheduler, err);
    if (b->scheduler == NULL)
        return err->code;
    b->tick = evtimer_new(link_base(c->publish), on_tick, b);
    b->room = event_new(link_base(c->publish), -1, 0, on_room, b);
    int r = b->tick != NULL && b->room != NULL
                ? parking_new(c->publish, c->log, &parking, &b->parking)
                : ERR_NOMEM;
    if (r < 0)
        return err_set(err, r, "broker: %s", err_name(r));
    b->source = (struct job_source){.conf = c->conf,
                                    .scheduler = b->scheduler,
                                    .used = on_used,
                                    .returned = on_returned,
                                    .expects_more = expects_more,
                                    .ctx = b};
    return c->listeners != NULL ? listeners_serve(c->listeners, &b->source, err) : 0;
}

int embedded_new(const struct backend_context *context, struct backend **out, struct err *err)
{
    struct embedded *b = calloc(1, sizeof *b);
    if (b == NULL)
        return err_set(err, ERR_NOMEM, "broker: %s", err_name(ERR_NOMEM));
    backend_init(&b->backend, &ops);
    b->context = *context;
    list_init(&b->all);
    list_init(&b->dead_letters);
    int r = make_parts(b, err);
    if (r < 0) {
        backend_free(&b->backend);
        return r;
    }
    *out = &b->backend;
    return 0;
}

struct scheduler *embedded_scheduler(struct backend *backend)
{
    return embedded_of(backend)->scheduler;
}
