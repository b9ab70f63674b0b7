#include "proxy/spill/spill_internal.h"

#include "core/inventory/inventory.h"
#include "io/os/clock.h"
#include "io/os/timer.h"
#include "base/num.h"

#include <event2/event.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Empty spill queues are counted less often. Only another replica can fill them unnoticed. */
#define IDLE_COUNT_EVERY (5 * MONO_S)
/* A later purge could drop jobs that another replica has spilled since. */
#define PURGE_WITHIN (2 * MONO_S)

enum { LANE_BYTES_DIVISOR = 8, LEAST_LANE_BYTES = 4096 };

#define FOR_EACH_READER(lane, s)                                                                   \
    for (typeof (&(s)->lanes[0])(lane) = (s)->lanes; (lane) < (s)->lanes + SPILL_QUEUES; (lane)++) \
        if ((lane)->reader != NULL)

static uint64_t stored_in(const struct spill *s, unsigned lane)
{
    return s->store.lanes[lane].ready > 0 ? (uint64_t)s->store.lanes[lane].ready : 0;
}

/* Paused jobs are no backlog: they call for no worker, and nobody waits for them. */
static uint64_t ready_in(const struct spill *s, unsigned lane)
{
    return s->store.paused & spill_pause_bit(lane) ? 0 : stored_in(s, lane);
}

static uint64_t count_paused(const struct spill *s)
{
    uint64_t n = 0;
    for (unsigned k = SPILL_FIRST_PAUSED; k < SPILL_QUEUES; k++)
        n += stored_in(s, k) - ready_in(s, k);
    return n;
}

/* Every arrival needs the lanes' lengths, but RabbitMQ is asked only about once a second. In between, a confirmed
 * copy adds one (on_copied), and a delivery that a reader has kept subtracts one. Each answer replaces the figure,
 * so an error, such as another replica's jobs, lasts only until the next count. */
void spill_count(struct spill *s)
{
    uint64_t ready = 0;
    FOR_EACH_READER (lane, s) {
        const struct intake_stats *stats = intake_stats(lane->reader);
        uint64_t taken = stats->received - stats->requeued;
        s->store.lanes[lane->index].ready -= (int64_t)(taken - lane->received);
        lane->received = taken;
    }
    for (unsigned k = 0; k < SPILL_QUEUES; k++)
        ready += ready_in(s, k);
    s->o.backlog->spilled = s->purged_at == 0 ? ready : 0;
}

/* ---- jobs that had to wait ---- */

static void on_pump(evutil_socket_t fd, short what, void *ctx)
{
    struct spill *s = ctx;
    s->must_pump = false;
    FOR_EACH_READER (lane, s) /* their jobs are the older ones */
        intake_pump(lane->reader);
    intake_pump(s->intake);
}

void spill_pump_soon(struct spill *s)
{
    if (s->must_pump)
        timer_soon(s->pump);
}

/* ---- purging ---- */

/* A purge cannot be atomic, because spilled jobs are also in copies under way, in readers and in requeues. So it has
 * two parts. RabbitMQ purges the lanes once the copies are confirmed. And until end_purge, a reader drops each job
 * that first arrived before `purged_at`. The time of arrival is stored in the copy, so that test spares the later
 * jobs. */
static void continue_purge(struct spill *s, mono_t now)
{
    if (s->purged_at == 0 || s->purge_is_sent || s->n_unconfirmed > 0 ||
        now - s->purged_at > PURGE_WITHIN)
        return;
    s->purge_is_sent = true;
    store_purge(&s->store);
}

/* RabbitMQ cannot count a job that a reader has yet to requeue or to copy. */
static bool has_jobs_under_way(const struct spill *s)
{
    bool any = s->n_unconfirmed > 0;
    FOR_EACH_READER (lane, s)
        any = any || intake_view(lane->reader).requeuing + intake_stats(lane->reader)->copying > 0;
    return any;
}

/* Jobs that the purge of the spill queues has missed are dropped as they come back. A count may cross the last requeue, so
 * it takes a second one to show that none is left. */
static void end_purge(struct spill *s)
{
    if (s->n_settled_counts < 2 || store_is_purging(&s->store))
        return;
    for (unsigned k = 0; k < SPILL_QUEUES; k++)
        if (ready_in(s, k) > 0 && s->lanes[k].oldest_at <= s->purged_at)
            return;
    s->purged_at = 0;
}

uint64_t spill_purge(struct spill *s)
{
    if (s == NULL || store_has_no_lanes(&s->store))
        return 0;
    spill_count(s);
    uint64_t n = s->purged_at == 0 ? s->o.backlog->spilled + s->n_unconfirmed + count_paused(s) : 0;
    s->purged_at = clock_now();
    s->purge_is_sent = false;
    s->n_settled_counts = 0;
    FOR_EACH_READER (lane, s) {
        n += intake_end_queued(lane->reader, END_PURGED);
        lane->oldest_at = 0;
    }
    continue_purge(s, s->purged_at);
    spill_count(s);
    return n;
}

/* ---- lanes ---- */

static void on_copied(void *ctx, void *delivery, enum copier_result result)
{
    struct lane *lane = ctx;
    struct spill *s = lane->spill;
    struct delivery *d = delivery;
    bool copied = result == COPIER_COPIED;
    d->uncopyable = result == COPIER_TOO_BIG;
    s->n_unconfirmed--;
    s->n_published += copied;
    s->store.lanes[lane->index].ready += copied;
    s->o.backlog->spilled +=
        copied && s->purged_at == 0 && !(s->store.paused & spill_pause_bit(lane->index));
    s->n_put_aside += copied && lane->index >= SPILL_FIRST_PAUSED;
    if (!copied)
        s->swept &= ~spill_pause_bit(lane->index);
    delivery_end(d, copied ? END_DONE : END_UNCOPIED);
    s->must_pump = s->must_pump || !copied;
    spill_pump_soon(s);
    if (s->purged_at != 0)
        continue_purge(s, clock_now());
}

static void on_writer_changed(void *ctx)
{
    const struct lane *lane = ctx;
    spill_pump_soon(lane->spill);
}

static void on_reader_idle(void *ctx)
{
    const struct intake_options *o = &((const struct lane *)ctx)->spill->o.intake;
    o->on_idle(o->ctx);
}

static uint64_t lane_bytes(const struct spill *s)
{
    return maximum(s->window_bytes / LANE_BYTES_DIVISOR, LEAST_LANE_BYTES);
}

/* Another replica may have spilled jobs since the latest count. */
static bool awaits_count(const struct spill *s)
{
    return spill_restores(s) && !s->store.is_absent && s->counted_at < s->mode_since;
}

static void note_own_readers(struct lane *lane)
{
    uint32_t n = lane->reader != NULL ? intake_counted_consumers(lane->reader) : 0;
    lane->own_readers = maximum(n, lane->own_readers);
}

/* A consumer tells `harbinger pause` that the lane is not free for another kind. */
static bool is_vacated(const struct lane *lane)
{
    return lane->index >= SPILL_FIRST_PAUSED &&
           stored_in(lane->spill, lane->index) + intake_stats(lane->reader)->unacked == 0;
}

static void steer_reader(struct lane *lane)
{
    const struct spill *s = lane->spill;
    struct intake_order order = s->order;
    note_own_readers(lane);
    if ((s->mode == SPILL_RESTORES_UNREAD && (awaits_count(s) || lane->has_other_reader)) ||
        s->resting & spill_pause_bit(lane->index) || is_vacated(lane))
        order.limit = 0;
    intake_follow(lane->reader, s->intake, s->store.lanes[lane->index].exists);
    intake_steer(lane->reader, &order);
}

static bool open_reader(struct lane *lane)
{
    struct spill *s = lane->spill;
    const struct intake_options *origin = &s->o.intake;
    struct intake_options o = {
        .queue = s->store.lanes[lane->index].name,
        .origin = origin->queue,
        .work_queue = origin->work_queue,
        .channels = 1,
        .window = (uint16_t)s->o.conf->spill.window,
        .window_bytes = lane_bytes(s),
        .worker_bytes = origin->worker_bytes,
        .backend = origin->backend,
        .copies = origin->copies,
        .divert = lane_divert,
        .on_idle = on_reader_idle,
        .ctx = lane,
    };
    if (lane->reader != NULL)
        return true;
    if (intake_new(s->o.consume, &o, &lane->reader) < 0)
        return false;
    steer_reader(lane);
    return true;
}

bool spill_open_lane(struct lane *lane)
{
    const struct spill *s = lane->spill;
    if (lane->writer != NULL)
        return true;
    struct copier_options o = s->o.intake.copies;
    struct copier_events events = {.is_wanted = delivery_is_wanted,
                                   .done = on_copied,
                                   .changed = on_writer_changed,
                                   .ctx = lane};
    o.queue = s->store.lanes[lane->index].name;
    o.spill_window = s->o.conf->spill.unconfirmed;
    return open_reader(lane) && copier_new(&o, &events, &lane->writer) == 0;
}

static void steer_readers(struct spill *s)
{
    FOR_EACH_READER (lane, s)
        steer_reader(lane);
}

/* A daemon that does not hold the queue leaves the jobs of a resumed kind to `harbinger resume`, which moves them only as far
 * as the intake has room. For the same reason it restores no such lane into an intake with a length limit. */
static void follow_pauses(struct spill *s, enum spill_mode mode)
{
    const struct spill_pauses *p = s->o.pauses;
    bool is_bounded = queue_is_bounded(s->o.facts);
    unsigned paused = 0;
    for (unsigned k = 0; k < SPILL_PAUSED_LANES; k++)
        paused |= p->kinds[k] != NULL ? 1U << k : 0;
    if (mode != SPILL_FEEDS && is_bounded)
        s->resting = ~0U;
    else
        s->resting = mode == SPILL_FEEDS || s->mode == SPILL_FEEDS ? paused : s->resting | paused;
    /* A lane outlasts its place, because a copy may have been on its way when the place was deleted. */
    unsigned n_lanes = p->n_lanes;
    for (unsigned k = n_lanes; k < s->store.n_pause_lanes; k++)
        if (s->store.lanes[SPILL_FIRST_PAUSED + k].exists)
            n_lanes = k + 1;
    if (paused == s->store.paused && n_lanes == s->store.n_pause_lanes)
        return;
    s->store.paused = paused;
    s->store.n_pause_lanes = n_lanes;
    s->swept &= paused;
    for (unsigned k = 0; k < SPILL_PAUSED_LANES; k++) {
        struct store_lane *lane = &s->store.lanes[SPILL_FIRST_PAUSED + k];
        lane->not_before = 0;
        if (k >= n_lanes) { /* it has been deleted, and is not asked for again */
            lane->exists = lane->must_purge = false;
            lane->ready = 0;
        }
    }
    spill_count(s);
    store_ask(&s->store);
}

void spill_steer(struct spill *s, enum spill_mode mode, const struct intake_order *order)
{
    if (s == NULL || s->draining)
        return;
    follow_pauses(s, mode);
    if (mode != s->mode) {
        s->mode = mode;
        s->mode_since = clock_now();
        FOR_EACH_READER (lane, s)
            lane->oldest_at = 0;
        spill_pump_soon(s);
    }
    s->order = mode == SPILL_FEEDS
                   ? (struct intake_order){.limit = order->limit,
                                           .is_exact = order->is_exact,
                                           .min_prefetch = order->min_prefetch}
                   : (struct intake_order){.limit = spill_restores(s) ? UINT32_MAX : 0,
                                           .min_prefetch = COPIER_WINDOW};
    steer_readers(s);
    if (awaits_count(s))
        store_ask(&s->store);
}

/* RabbitMQ's count already reflects the deliveries so far. */
static void before_count(void *ctx)
{
    struct spill *s = ctx;
    spill_count(s);
    note_own_readers(&s->lanes[s->store.asking]);
}

static void on_counted(void *ctx)
{
    struct spill *s = ctx;
    s->counted_at = clock_now();
    s->n_settled_counts = s->purged_at == 0 || has_jobs_under_way(s) ? 0 : s->n_settled_counts + 1;
    for (struct lane *lane = s->lanes; lane < s->lanes + SPILL_QUEUES; lane++) {
        lane->has_other_reader = s->store.lanes[lane->index].consumers > lane->own_readers;
        lane->own_readers = 0;
    }
    if (s->swept != s->store.paused)
        spill_clear_overflow(s);
    for (unsigned k = 0; k < SPILL_QUEUES && !s->draining; k++)
        if (ready_in(s, k) > 0)
            (void)open_reader(&s->lanes[k]); /* the next count tries again */
    spill_count(s);
    if (!s->draining)
        steer_readers(s);
    spill_pump_soon(s);
}

/* ---- once a second ---- */

static const char *find_problem(const struct spill *s)
{
    const char *forbidden = spill_forbidden(s);
    if (!s->o.conf->spill.enabled && s->store.paused == 0)
        return "";
    if (s->o.conf->spill.enabled && forbidden != NULL)
        return forbidden;
    for (unsigned k = 0; k < SPILL_QUEUES; k++)
        if (s->lanes[k].writer != NULL && copier_problem(s->lanes[k].writer)[0] != '\0')
            return copier_problem(s->lanes[k].writer);
    return s->store.problem;
}

static void update_problem(struct spill *s)
{
    const char *problem = find_problem(s), *queue = s->o.intake.queue;
    if (strcmp(problem, s->problem) == 0)
        return;
    (void)snprintf(s->problem, sizeof s->problem, "%s", problem);
    if (problem[0] == '\0')
        log_event(s->o.log, LOG_INFO, "spill.resumed", "queue=" LOG_Q, queue);
    else
        log_event(s->o.log, LOG_WARN, "spill.paused",
                  "queue=" LOG_Q " reason=" LOG_Q " effect=" LOG_Q, queue, problem,
                  "jobs beyond the window wait in the intake, in their order of arrival");
}

void spill_tick(struct spill *s, uint64_t window_bytes, mono_t now)
{
    if (s == NULL || s->draining)
        return;
    s->window_bytes = window_bytes;
    end_purge(s);
    spill_count(s);
    FOR_EACH_READER (lane, s) {
        intake_set_window_bytes(lane->reader, lane_bytes(s));
        intake_tick(lane->reader);
        if ((lane->index < SPILL_LATE ||
             (lane->index < SPILL_FIRST_LIMITED && spill_has_crowds(s))) &&
            lane_has_backlog(lane))
            intake_divert_again(lane->reader, lane_would_move, lane);
        if (lane->writer != NULL && !intake_is_crowded(s->intake) &&
            !(s->store.paused & spill_pause_bit(lane->index)))
            copier_forget_refusal(lane->writer);
    }
    bool is_busy = s->o.backlog->spilled + spill_unacked(s) > 0 || s->purged_at != 0 ||
                   !s->store.has_counted || s->store.paused != 0;
    bool needs_lanes = !s->store.has_crowds && spill_has_crowds(s);
    s->store.has_crowds = spill_has_crowds(s);
    if (is_busy || needs_lanes || now - s->counted_at >= IDLE_COUNT_EVERY)
        store_ask(&s->store);
    spill_clear_overflow(s);
    update_problem(s);
}

/* ---- state ---- */

static bool has_limits(const struct spill *s)
{
    return scheduler_has_limits(s->o.scheduler);
}

size_t spill_unacked(const struct spill *s)
{
    size_t n = 0;
    if (s == NULL)
        return 0;
    FOR_EACH_READER (lane, s)
        n += intake_stats(lane->reader)->unacked;
    return n;
}

/* The result is negative if the lane's jobs have no estimate. */
static double each_ms_of(const struct spill *s, unsigned k)
{
    if (k == SPILL_UNKNOWN)
        return -1;
    return s->lanes[k].mean_ms > 0 ? s->lanes[k].mean_ms : spill_lane_typical_ms(k);
}

void spill_add_work(const struct spill *s, struct spill_backlog *backlog)
{
    for (unsigned k = 0; s != NULL && k < SPILL_FIRST_LIMITED; k++) {
        double each_ms = each_ms_of(s, k);
        if (each_ms < 0)
            backlog->n_unsized += ready_in(s, k);
        else
            backlog->sized_work_ms += each_ms * (double)ready_in(s, k);
    }
}

/* A limited kind's first jobs are held, and they call for its slots. */
void spill_estimate_backlog(const struct spill *s, struct inventory *inv)
{
    for (unsigned k = 0; s != NULL && s->purged_at == 0 && k < SPILL_QUEUES; k++) {
        double each_ms = each_ms_of(s, k);
        struct demand_cost each = each_ms >= 0 ? demand_cost_of(each_ms) : inv->mean_job;
        if (k >= SPILL_FIRST_LIMITED && k < SPILL_FIRST_PAUSED && has_limits(s))
            each = (struct demand_cost){0};
        inventory_add_pile(inv, INVENTORY_SPILLED, demand_of_waiting((double)ready_in(s, k), each));
    }
}

struct spill_stats spill_stats(const struct spill *s)
{
    struct spill_stats out = {.problem = ""};
    if (s == NULL ||
        (!s->o.conf->spill.enabled && (store_has_no_lanes(&s->store) || !s->store.has_counted)))
        return out;
    out.present = true;
    out.ready = s->o.backlog->spilled;
    out.jobs = out.ready + spill_unacked(s);
    out.paused = count_paused(s);
    out.put_aside = s->n_put_aside;
    out.unconfirmed = s->n_unconfirmed;
    out.published = s->n_published;
    out.problem = s->problem;
    out.has_problem = s->problem[0] != '\0';
    FOR_EACH_READER (lane, s) {
        const struct intake_stats *stats = intake_stats(lane->reader);
        struct intake_view view = intake_view(lane->reader);
        out.held_bytes += view.counted_bytes;
        out.received += stats->received;
        out.in_hand += stats->in_hand;
        out.moving += stats->waiting + stats->copying;
        bool is_anothers = s->mode == SPILL_RESTORES_UNREAD && lane->has_other_reader;
        if (s->store.lanes[lane->index].exists && !view.is_lost && !is_anothers &&
            !(s->resting & spill_pause_bit(lane->index)) && s->purged_at == 0)
            out.left += ready_in(s, lane->index);
        if (lane->index >= SPILL_FIRST_LIMITED && has_limits(s))
            out.limited += ready_in(s, lane->index) + stats->waiting + stats->copying;
        if (lane->writer != NULL && !(s->store.paused & spill_pause_bit(lane->index)))
            out.left += copier_pending(lane->writer);
        out.cannot_restore = out.cannot_restore || view.cannot_copy;
    }
    out.left += out.moving + (awaits_count(s) ? 1 : 0);
    return out;
}

/* ---- life cycle ---- */

void spill_drain(struct spill *s)
{
    if (s == NULL || s->draining)
        return;
    struct spill_stats stats = spill_stats(s);
    uint64_t left = stats.jobs - stats.in_hand;
    s->draining = true;
    if (left > 0)
        log_event(s->o.log, LOG_WARN, "spill.left", "queue=" LOG_Q " jobs=%" PRIu64 " fix=" LOG_Q,
                  s->o.intake.queue, left,
                  "unless another daemon serves this queue, run `harbinger spill restore`");
    FOR_EACH_READER (lane, s)
        intake_drain(lane->reader);
}

bool spill_is_idle(const struct spill *s)
{
    if (s == NULL)
        return true;
    bool idle = s->draining;
    FOR_EACH_READER (lane, s)
        idle = idle && intake_view(lane->reader).is_idle;
    return idle;
}

int spill_new(const struct spill_options *o, struct intake *intake, struct spill **out)
{
    struct spill *s = calloc(1, sizeof *s);
    if (s == NULL)
        return ERR_NOMEM;
    s->o = *o;
    s->intake = intake;
    s->resting = ~0U;
    s->window_bytes = o->intake.window_bytes;
    for (unsigned k = 0; k < SPILL_QUEUES; k++)
        s->lanes[k] = (struct lane){.spill = s, .index = k};
    s->store = (struct store){.conf = o->conf,
                              .facts = o->facts,
                              .link = o->consume,
                              .is_absent = o->has_no_queues,
                              .has_counted = o->has_no_queues,
                              .before_count = before_count,
                              .on_counted = on_counted,
                              .ctx = s};
    s->pump = timer_new(link_base(o->consume), on_pump, s);
    if (s->pump == NULL || store_init(&s->store) < 0) {
        spill_free(s);
        return ERR_NOMEM;
    }
    s->store.has_crowds = spill_has_crowds(s);
    store_ask(&s->store);
    *out = s;
    return 0;
}

void spill_free(struct spill *s)
{
    if (s == NULL)
        return;
    for (unsigned k = 0; k < SPILL_QUEUES; k++)
        copier_free(s->lanes[k].writer, delivery_forget);
    FOR_EACH_READER (lane, s)
        intake_free(lane->reader);
    store_fini(&s->store);
    timer_free(s->pump);
    free(s);
}
