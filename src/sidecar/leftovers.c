/*
 * A *round* counts the spill queues one after the other, because RabbitMQ answers a question about a missing queue by closing
 * the channel. It also logs an error, so a missing queue is not asked for again, and neither are those that cannot exist without
 * it (config/spill.h).
 *
 * A *run* then moves the jobs of one lane. With several lanes, the mover would prefetch more jobs than fit and requeue the
 * others, which a policy's delivery limit counts. The lanes take turns, so a job that cannot be moved blocks only its own.
 */
#include "sidecar/leftovers.h"

#include "base/num.h"
#include "config/spill.h"
#include "core/spill/lanes.h"
#include "io/amqp/channel.h"
#include "io/amqp/lib.h"
#include "io/os/clock.h"
#include "io/os/random.h"
#include "io/os/timer.h"
#include "restore/restore.h"

#include <inttypes.h>
#include <stdlib.h>

/* The pause after a round is between once and twice this long, so that two replicas do not keep starting together. */
#define SHORTEST_PAUSE (3 * MONO_S)
/* Each failure in a row doubles the pause, up to this many times. */
enum { MOST_DOUBLINGS = 6 };
/* A run that has moved nothing for so long ends, so that the lanes are counted again. */
#define STALLED_AFTER (60 * MONO_S)

struct leftover_lane {
    char name[CONF_QUEUE_NAME_BYTES];
    bool is_missing;
    uint32_t ready, consumers;
};

struct leftovers {
    struct leftovers_options options;
    struct leftover_lane lanes[SPILL_QUEUES];
    bool has_lanes; /* a count has found one */

    struct channel *channel; /* NULL between two rounds */
    struct event *next;      /* asks the next question */
    unsigned asking;         /* the lane, or SPILL_QUEUES between two rounds */
    mono_t round_at;

    struct restore *run; /* NULL unless jobs are being moved */
    struct restore_source source;
    unsigned next_lane;
    uint64_t n_seen_moved; /* by the current run, at progress_at */
    mono_t progress_at;
    bool is_stalled;     /* the intake has had no room for the latest run */
    uint64_t n_left;     /* at the latest round, without those that runs have moved since */
    uint64_t n_moved;    /* by the runs that have ended */
    struct err failure;  /* of the latest run */
    unsigned n_failures; /* in a row */
    bool is_held_back, is_stopped;
};

static const char *intake_name(const struct leftovers *l)
{
    return l->options.conf->intake.queue;
}

static void back_off(struct leftovers *l)
{
    channel_free(l->channel);
    l->channel = NULL;
    l->asking = SPILL_QUEUES;
    mono_t pause = SHORTEST_PAUSE + (mono_t)(random_seed() % SHORTEST_PAUSE);
    l->round_at = clock_now() + (pause << minimum(l->n_failures, MOST_DOUBLINGS));
}

/* ---- moving ---- */

static void log_what_is_left(const struct leftovers *l)
{
    if (l->n_left > 0)
        log_event(l->options.log, LOG_WARN, "spill.left",
                  "queue=" LOG_Q " jobs=%" PRIu64 " fix=" LOG_Q, intake_name(l), l->n_left,
                  "unless another daemon serves this queue, run `harbinger spill restore`");
}

static void on_end(void *ctx)
{
    struct leftovers *l = ctx;
    struct restore_outcome outcome = restore_outcome(l->run);
    restore_free(l->run);
    l->run = NULL;
    l->n_moved += outcome.n_moved;
    l->n_left = without(l->n_left, outcome.n_moved);
    l->failure = outcome.why;
    l->n_failures = outcome.why.code != 0 ? l->n_failures + 1 : 0;
    back_off(l);
    if (outcome.n_moved > 0)
        log_event(l->options.log, LOG_INFO, "spill.restored", "queue=" LOG_Q " jobs=%" PRIu64,
                  intake_name(l), outcome.n_moved);
    if (outcome.n_moved == l->source.n_jobs)
        l->round_at = 0;
    if (l->is_stopped)
        log_what_is_left(l);
    l->options.on_idle(l->options.ctx);
}

static const struct leftover_lane *take_turn(struct leftovers *l)
{
    for (unsigned i = 0; i < SPILL_FIRST_PAUSED; i++) {
        const struct leftover_lane *lane = &l->lanes[l->next_lane];
        l->next_lane = (l->next_lane + 1) % SPILL_FIRST_PAUSED;
        if (lane->ready > 0 && lane->consumers == 0)
            return lane;
    }
    return NULL;
}

/* If memory is short, the next round tries again. */
static void move_jobs(struct leftovers *l)
{
    const struct leftovers_options *o = &l->options;
    struct restore_options options = {.conf = o->conf,
                                      .consume = o->consume,
                                      .publish = o->publish,
                                      .intake = o->intake,
                                      .spill_queues = &l->source,
                                      .n_spill_queues = 1,
                                      .on_end = on_end,
                                      .ctx = l};
    l->n_left = 0;
    for (unsigned lane = 0; lane < SPILL_FIRST_PAUSED; lane++)
        l->n_left += l->lanes[lane].ready;
    const struct leftover_lane *lane = take_turn(l);
    if (lane == NULL) {
        l->n_failures = 0;
        l->is_stalled = false;
        return;
    }
    if (l->is_held_back || l->is_stopped || o->intake->missing || o->intake->away)
        return;
    l->source = (struct restore_source){lane->name, lane->ready};
    l->n_seen_moved = 0;
    l->progress_at = clock_now();
    if (restore_start(&options, &l->run) < 0)
        l->run = NULL;
}

static void watch_run(struct leftovers *l, mono_t now)
{
    uint64_t n_moved = restore_outcome(l->run).n_moved;
    if (n_moved > l->n_seen_moved) {
        l->n_seen_moved = n_moved;
        l->progress_at = now;
        l->is_stalled = false;
    } else if (now - l->progress_at >= STALLED_AFTER) {
        l->is_stalled = true;
        restore_hurry(l->run);
    }
}

/* ---- counting ---- */

/* The paused kinds' queues can exist by themselves. But asking for them would cost every sidecar's start a second error in
 * RabbitMQ's log, so `harbinger check` has to find those. */
static bool may_exist(const struct leftovers *l, unsigned lane)
{
    return !l->lanes[0].is_missing && !l->lanes[spill_first_of(lane)].is_missing &&
           !l->lanes[lane].is_missing;
}

static void go_on(struct leftovers *l, uint32_t ready, uint32_t consumers)
{
    l->lanes[l->asking].ready = ready;
    l->lanes[l->asking].consumers = consumers;
    l->asking++;
    timer_soon(l->next);
}

static void on_count(void *ctx, const amqp_method_t *reply)
{
    struct leftovers *l = ctx;
    const amqp_queue_declare_ok_t *ok = reply->decoded;
    l->has_lanes = true;
    go_on(l, ok->message_count, ok->consumer_count);
}

static void on_closed(void *ctx, const struct loss *why)
{
    struct leftovers *l = ctx;
    if (why->kind != LOSS_CHANNEL || evtimer_pending(l->next, NULL)) {
        evtimer_del(l->next);
        back_off(l);
        return;
    }
    channel_free(l->channel);
    l->channel = NULL;
    l->lanes[l->asking].is_missing = !loss_says_away(why);
    go_on(l, 0, 0);
}

static int ask(struct leftovers *l)
{
    struct channel_options options = {.on_closed = on_closed, .ctx = l};
    amqp_queue_declare_t declare = {.queue = lib_string(l->lanes[l->asking].name), .passive = true};
    struct conn *conn = link_conn(l->options.consume);
    if (conn == NULL)
        return ERR_LOST;
    int r = l->channel == NULL ? channel_new(conn, &options, &l->channel) : 0;
    return r < 0 ? r : channel_call(l->channel, AMQP_QUEUE_DECLARE_METHOD, &declare, on_count);
}

static void on_next(evutil_socket_t fd, short what, void *ctx)
{
    struct leftovers *l = ctx;
    for (; l->asking < SPILL_QUEUES && !may_exist(l, l->asking); l->asking++)
        l->lanes[l->asking].ready = 0;
    if (l->asking == SPILL_QUEUES) {
        back_off(l);
        move_jobs(l);
    } else if (ask(l) < 0) {
        back_off(l);
    }
}

void leftovers_tick(struct leftovers *l, mono_t now)
{
    if (leftovers_are_moving(l))
        watch_run(l, now);
    if (l == NULL || l->asking < SPILL_QUEUES || l->run != NULL || l->is_stopped ||
        now < l->round_at || !may_exist(l, 0))
        return;
    l->asking = 0;
    timer_soon(l->next);
}

/* ---- state ---- */

void leftovers_hold_back(struct leftovers *l, bool holds_back)
{
    if (l == NULL)
        return;
    l->is_held_back = holds_back;
    if (holds_back && l->run != NULL)
        restore_hurry(l->run);
}

bool leftovers_are_moving(const struct leftovers *l)
{
    return l != NULL && l->run != NULL;
}

struct leftover_stats leftovers_stats(const struct leftovers *l)
{
    if (l == NULL || !l->has_lanes)
        return (struct leftover_stats){0};
    uint64_t n_just_moved = l->run != NULL ? restore_outcome(l->run).n_moved : 0;
    struct leftover_stats s = {.present = true,
                               .ready = without(l->n_left, n_just_moved),
                               .moved = l->n_moved + n_just_moved};
    for (unsigned lane = SPILL_FIRST_PAUSED; lane < SPILL_QUEUES; lane++)
        s.paused += l->lanes[lane].ready;
    return s;
}

/* A single failure may only mean that another replica has subscribed at the same moment. */
void leftovers_add_problems(const struct leftovers *l, struct problems *out)
{
    static const struct problem paused = {
        PROBLEM_STRANDED, "jobs that the proxy has paused wait in its spill queues",
        "run `harbinger resume KIND`, or `harbinger spill restore` for all kinds",
        .remedy = REMEDY_SPILL_RESTORE};
    static const struct problem stalled = {
        PROBLEM_STRANDED, "jobs that the proxy has spilled wait for room in the intake",
        "add workers, or set management.uri so that the intake's limits are known",
        .remedy = REMEDY_SPILL_RESTORE};
    if (l != NULL && l->is_stalled)
        problems_add(out, &stalled);
    if (l != NULL && l->n_failures > 1)
        problems_add(out,
                     &(struct problem){
                         .id = PROBLEM_STRANDED,
                         .topic = "the daemon cannot restore the jobs that the proxy has spilled",
                         .what = l->failure.msg,
                         .fix = "remove the cause, or run `harbinger spill restore`",
                         .remedy = REMEDY_SPILL_RESTORE});
    if (leftovers_stats(l).paused > 0)
        problems_add(out, &paused);
}

/* ---- life cycle ---- */

void leftovers_stop(struct leftovers *l)
{
    if (l == NULL || l->is_stopped)
        return;
    l->is_stopped = true;
    if (l->run != NULL)
        restore_hurry(l->run);
    else
        log_what_is_left(l);
}

int leftovers_new(const struct leftovers_options *o, struct leftovers **out)
{
    struct leftovers *l = calloc(1, sizeof *l);
    if (l == NULL)
        return ERR_NOMEM;
    l->options = *o;
    l->next = timer_new(link_base(o->consume), on_next, l);
    if (l->next == NULL) {
        free(l);
        return ERR_NOMEM;
    }
    for (unsigned lane = 0; lane < SPILL_QUEUES; lane++)
        conf_spill_queue_name(o->conf, lane, l->lanes[lane].name);
    timer_soon(l->next);
    *out = l;
    return 0;
}

void leftovers_free(struct leftovers *l)
{
    if (l == NULL)
        return;
    restore_free(l->run);
    channel_free(l->channel);
    timer_free(l->next);
    free(l);
}
