/*
 * What a seed decides: the queue, the options, the workers, up to six faults, and the jobs. All of it is drawn before the run.
 *
 * In every sixteenth seed, the workers go from replica to replica. A quorum queue has a delivery limit of 3, 10 or 20, which the daemons
 * may or may not see. The harsh seeds always have two or three replicas and a limit that they cannot see. It is 3 in the seeds from
 * 1000000000000, and 10 in those from 2000000000000.
 */
#include "sim/rabbit.h"

#include <stdlib.h>

/* A node dies only when its replica has had time to give its jobs back. */
#define NODE_DIES_AFTER (10 * MONO_S)

enum { TURNOVER_EVERY = 16 }; /* seeds */

enum scope { ONE_REPLICA, ONE_OR_ALL, EVERYWHERE };

static const struct {
    const char *name;
    enum scope scope;
    uint32_t weight, longest_ms;
} kinds[N_FAULT_KINDS] = {
    [FAULT_FOREIGN] = {"a foreign worker", EVERYWHERE, 5, 30000},
    [FAULT_WORKER_AWAY] = {"a worker is away", ONE_REPLICA, 2, 30000},
    [FAULT_WORKERS_AWAY] = {"the workers are away", ONE_OR_ALL, 4, 30000},
    [FAULT_LINK] = {"the link is down", ONE_OR_ALL, 3, 25000},
    [FAULT_LOGIN] = {"the login is refused", ONE_OR_ALL, 1, 25000},
    [FAULT_PERMISSION] = {"the permission is revoked", ONE_OR_ALL, 2, 25000},
    [FAULT_RULE] = {"a rule", ONE_OR_ALL, 2, 30000},
    [FAULT_SHADOW] = {"shadow mode", ONE_OR_ALL, 2, 30000},
    [FAULT_BYPASS] = {"a bypass", EVERYWHERE, 3, 20000},
    [FAULT_DRAIN] = {"a drain", ONE_REPLICA, 2, 45000},
    [FAULT_STOP] = {"a stop", ONE_REPLICA, 4, 20000},
    [FAULT_CRASH] = {"a crash", ONE_REPLICA, 3, 20000},
    [FAULT_REMOVED] = {"the queue is removed from the list", ONE_OR_ALL, 2, 20000},
    [FAULT_OLD_VERSION] = {"version 0.2.0", ONE_REPLICA, 1, 30000},
    [FAULT_STALL] = {"RabbitMQ serves no subscription of the intake", ONE_OR_ALL, 2, 30000},
    [FAULT_WEDGE] = {"the daemon hands out no job", ONE_REPLICA, 1, 30000},
    [FAULT_COPIES] = {"copies are refused", EVERYWHERE, 1, 30000},
    [FAULT_PIN] = {"a job is pinned", ONE_REPLICA, 1, 20000},
    [FAULT_NODE] = {"the workers leave, and the node dies", ONE_REPLICA, 2, 30000},
    [FAULT_FREEZE] = {"the daemon is frozen", ONE_REPLICA, 2, 15000},
    [FAULT_ALARM] = {"an alarm", EVERYWHERE, 2, 25000},
    [FAULT_UNRESPONSIVE] = {"the queue does not respond", EVERYWHERE, 4, 15000},
    [FAULT_DOUBT] = {"the queue may be gone", ONE_OR_ALL, 1, 1000},
    [FAULT_CUT] = {"the link is cut", ONE_OR_ALL, 4, 20000},
    [FAULT_PARTITION] = {"the node is parted from the queue", ONE_REPLICA, 5, 20000},
    [FAULT_CRASH_LOOP] = {"a crash loop", ONE_OR_ALL, 4, 15000},
    [FAULT_PAUSE] = {"a kind is paused", EVERYWHERE, 0, 40000},
    [FAULT_MAINTENANCE] = {"the node closes its connections for maintenance", ONE_REPLICA, 0, 0},
    [FAULT_TURNOVER] = {"workers go from replica to replica", EVERYWHERE, 0, 0},
};

const char *fault_name(enum fault_kind kind)
{
    return kinds[kind].name;
}

static bool is_harsh(const struct world *w)
{
    return w->harsh_limit > 0;
}

/* ---- the queue ---- */

static unsigned draw_delivery_limit(struct world *w)
{
    static const unsigned limits[] = {LOW_LIMIT, LOW_LIMIT, SAFE_LIMIT, 20};
    return is_harsh(w) ? w->harsh_limit : limits[world_below(w, ARRAY_SIZE(limits))];
}

static void make_limits(struct world *w)
{
    struct rabbit *q = &w->rabbit;
    uint32_t dice = world_below(w, 100);
    q->has_policy = is_harsh(w) ? !q->hides_arguments : world_chance(w, 25);
    q->delivery_limit = q->is_quorum ? draw_delivery_limit(w) : 0;
    if (dice < 10) {
        q->ttl = world_ms(w, 5000, 40000) / MONO_MS * MONO_MS;
    } else if (dice < 25) {
        q->max_length = 10 + world_below(w, 90);
        q->overflow = world_below(w, q->is_quorum ? REJECT_PUBLISH_DLX : REJECT_PUBLISH_DLX + 1);
    } else if (dice < 35) {
        q->consumer_timeout = world_ms(w, 6000, 20000) / MONO_MS * MONO_MS;
    } else if (dice < 42) {
        q->expires = world_ms(w, 4000, 15000);
    } else if (dice < 54) {
        q->auto_delete = !q->is_quorum;
    }
}

static void make_queue(struct world *w)
{
    struct rabbit *q = &w->rabbit;
    q->is_quorum = is_harsh(w) || world_chance(w, 55);
    q->hides_arguments = world_chance(w, is_harsh(w) ? 50 : 15);
    q->used_at = w->now;
    q->on_rejected = check_discard;
    make_limits(w);
    TRACE(w,
          "QUEUE quorum=%d hidden=%d policy=%d delivery_limit=%u ttl=%ds max_length=%u overflow=%d "
          "timeout=%ds auto_delete=%d expires=%ds",
          q->is_quorum, q->hides_arguments, q->has_policy, q->delivery_limit,
          (int)(q->ttl / MONO_S), q->max_length, q->overflow, (int)(q->consumer_timeout / MONO_S),
          q->auto_delete, (int)(q->expires / MONO_S));
}

static void make_options(struct world *w)
{
    struct hold_options *o = &w->options;
    o->window = world_chance(w, 30) ? 16 : 64;
    o->deep_window = world_chance(w, 50) ? o->window : 4 * o->window;
    o->channel_window = o->window / 4;
    o->per_worker = world_chance(w, 30) ? 4 : 32;
    o->idle_after = world_chance(w, 95) ? 5 * MONO_S : 0;
    o->always = world_chance(w, 3);
    o->has_few_queues = !world_chance(w, 15);
    w->window_bytes = world_chance(w, 10) ? SMALL_WINDOW : 1 << 20;
    TRACE(w,
          "OPTIONS replicas=%u window=%u deep=%u per_worker=%u bytes=%u idle_after=%ds always=%d "
          "few_queues=%d",
          w->n_replicas, o->window, o->deep_window, o->per_worker, (unsigned)w->window_bytes,
          (int)(o->idle_after / MONO_S), o->always, o->has_few_queues);
}

/* ---- workers ---- */

static struct worker *add_worker(struct world *w, struct replica *r, enum worker_kind kind)
{
    static const uint32_t prefetches[] = {1, 1, 1, 1, 2, 2, 4, 10};
    static const char *const names[] = {"consumer", "poller", "bound"};
    struct worker *k = &w->workers[w->n_workers++];
    *k = (struct worker){.kind = kind, .replica = r, .n_absences = r == NULL};
    k->prefetch = kind == WORKER_POLLER ? 1 : prefetches[world_below(w, ARRAY_SIZE(prefetches))];
    k->polls_every = world_ms(w, 200, 2000);
    TRACE(w, "WORKER %d: %s with prefetch %u at replica %d", NUMBER(w, workers, k), names[kind],
          k->prefetch, NUMBER(w, replicas, r));
    return k;
}

static void make_workers(struct world *w)
{
    /* An exclusive consumer and the intake cannot overlap, so every switch would end an auto-delete queue. */
    if (w->n_replicas == 1 && !w->rabbit.is_quorum && !w->rabbit.auto_delete &&
        world_chance(w, 10)) {
        add_worker(w, w->replicas, WORKER_CONSUMER)->is_exclusive = true;
        TRACE(w, "WORKER 0 is exclusive");
        return;
    }
    /* With an idle_after of 0, a replica without workers would keep its window for ever. */
    FOR_EACH_REPLICA (r, w)
        if (w->options.idle_after == 0 || world_chance(w, 50))
            add_worker(w, r, WORKER_CONSUMER);
    for (uint32_t n = (w->n_workers == 0) + world_below(w, w->n_replicas + 1); n > 0; n--) {
        uint32_t dice = world_below(w, 100);
        add_worker(w, &w->replicas[world_below(w, w->n_replicas)],
                   dice < 70   ? WORKER_CONSUMER
                   : dice < 85 ? WORKER_POLLER
                               : WORKER_BOUND);
    }
}

/* ---- faults ---- */

static bool fits(const struct world *w, enum fault_kind kind)
{
    switch (kind) {
    case FAULT_FOREIGN: return !w->workers[0].is_exclusive && w->n_workers < MAX_WORKERS;
    case FAULT_UNRESPONSIVE:
    case FAULT_PARTITION:
    case FAULT_CRASH_LOOP: return w->rabbit.is_quorum;
    case FAULT_DOUBT: return !w->rabbit.auto_delete;
    default: return true;
    }
}

static enum fault_kind draw_kind(struct world *w)
{
    for (;;) {
        enum fault_kind kind = world_below(w, FAULT_PAUSE);
        if (world_below(w, 5) < kinds[kind].weight && fits(w, kind))
            return kind;
    }
}

/* Some faults follow the previous one closely, so that they strike in the middle of a switch. */
static void add_fault(struct world *w, enum fault_kind kind, unsigned n_own_workers)
{
    struct fault *f = &w->faults[w->n_faults++];
    f->kind = kind;
    if (f > w->faults && world_chance(w, 30))
        f->from = world_chance(w, 50) ? f[-1].from : f[-1].until;
    f->from += f->from != 0 ? world_ms(w, 0, world_chance(w, 50) ? 40 : 2500)
                            : START + world_ms(w, 0, 25000);
    uint32_t longest_ms = kinds[f->kind].longest_ms;
    f->until =
        f->from + world_ms(w, 1, world_chance(w, 30) && longest_ms > 2000 ? 2000 : longest_ms);
    f->until += f->kind == FAULT_NODE ? NODE_DIES_AFTER : 0;
    f->breaks_at = f->kind == FAULT_NODE  ? f->from + NODE_DIES_AFTER
                   : f->kind == FAULT_CUT ? f->from + world_ms(w, 1000, 10000)
                                          : MONO_NEVER;
    if (f->breaks_at >= f->until)
        f->breaks_at = MONO_NEVER;
    f->spares_workers = f->kind == FAULT_CUT && world_chance(w, 50);
    if (kinds[f->kind].scope == ONE_REPLICA ||
        (kinds[f->kind].scope == ONE_OR_ALL && world_chance(w, 50)))
        f->replica = &w->replicas[world_below(w, w->n_replicas)];
    if (f->kind == FAULT_FOREIGN)
        f->worker = add_worker(w, NULL, world_chance(w, 85) ? WORKER_CONSUMER : WORKER_POLLER);
    if (f->kind == FAULT_WORKER_AWAY)
        f->worker = &w->workers[world_below(w, n_own_workers)];
}

/* The first fault comes again and again, as a redeploy or a visiting worker does. */
static void repeat_fault(struct world *w)
{
    mono_t pause = world_ms(w, 3000, 60000);
    for (uint32_t n = 2 + world_below(w, 3); n > 0; n--) {
        struct fault *f = &w->faults[w->n_faults++];
        mono_t shift = f[-1].until - f[-1].from + pause;
        *f = f[-1];
        f->from += shift;
        f->until += shift;
        f->breaks_at = mono_add(f->breaks_at, shift);
    }
}

static struct fault *add_brief_fault(struct world *w, enum fault_kind kind, mono_t from)
{
    struct fault *f = &w->faults[w->n_faults++];
    *f = (struct fault){.kind = kind, .from = from, .breaks_at = MONO_NEVER};
    f->until = from + world_ms(w, 100, 600);
    return f;
}

static void close_connections(struct world *w, struct replica *r, mono_t at)
{
    struct fault *f = add_brief_fault(w, FAULT_MAINTENANCE, at);
    f->replica = r;
    f->breaks_at = at;
}

/* Three nodes are drained in turn. The first leads the queue. Its replica moves to the node of the second replica, and from then
 * on a node closes the connections of both, one after the other. */
static void drain_nodes(struct world *w)
{
    mono_t at = START + world_ms(w, 3000, 10000);
    add_brief_fault(w, FAULT_UNRESPONSIVE, at + world_ms(w, 10, 50))->is_handover = true;
    for (unsigned node = 0; node < 3; node++, at += world_ms(w, 2000, 5000)) {
        for (unsigned k = node > 0 && w->n_replicas > 1 ? 2 : 1; k-- > 0;) {
            close_connections(w, &w->replicas[k], at);
            at += world_ms(w, 0, 200);
        }
    }
}

/* Three nodes are restarted in turn. The first two have a replica each, so the held jobs go there and back. Both replicas have
 * moved to the third node by then, or that node leads the queue. Each replica has slow workers and room for all jobs. With an idle_after
 * of 0, no job is given away in between. */
static void restart_nodes(struct world *w)
{
    mono_t at = START + world_ms(w, 3000, 10000);
    w->options.window = w->options.deep_window = w->options.per_worker = 256;
    w->options.channel_window = w->options.window / 4;
    w->options.idle_after = world_chance(w, 50) ? w->options.idle_after : 0;
    TRACE(w, "OPTIONS window=256 deep=256 per_worker=256 idle_after=%ds",
          (int)(w->options.idle_after / MONO_S));
    FOR_EACH_REPLICA (r, w)
        add_worker(w, r, WORKER_CONSUMER);
    FOR_EACH_WORKER (k, w)
        k->prefetch = 1;
    TRACE(w, "WORKERS have the prefetch 1");
    for (unsigned k = 0; k < 2; k++, at += world_ms(w, 11000, 13000))
        close_connections(w, &w->replicas[k], at);
    if (world_chance(w, 50)) {
        add_brief_fault(w, FAULT_UNRESPONSIVE, at)->is_handover = true;
        return;
    }
    for (unsigned k = 0; k < 2; k++)
        close_connections(w, &w->replicas[k], at);
}

/* The bounds grow with the number of faults, so many seeds have only one. */
static void make_faults(struct world *w)
{
    unsigned n_own_workers = w->n_workers;
    uint32_t dice = world_below(w, 100);
    bool is_drained = dice >= 45 && dice < 50 && w->rabbit.is_quorum;
    if (is_drained)
        drain_nodes(w);
    else if (dice >= 40 && dice < 45 && w->rabbit.is_quorum && w->n_replicas > 1)
        restart_nodes(w);
    else
        add_fault(w, draw_kind(w), n_own_workers);
    if (dice < 10)
        repeat_fault(w);
    for (uint32_t n = dice < 50 ? 0 : 1 + world_below(w, 4); n > 0; n--)
        add_fault(w, draw_kind(w), n_own_workers);
    for (unsigned i = 0; i < w->n_faults; i++)
        fault_plan(w, &w->faults[i]);
}

/* These faults are tied to the workers of one replica, which are other ones in the two runs. */
static bool strikes_workers(enum fault_kind kind)
{
    return kind == FAULT_WORKERS_AWAY || kind == FAULT_NODE || kind == FAULT_FREEZE ||
           kind == FAULT_CUT || kind == FAULT_PARTITION;
}

/* A load balancer sends each worker to the next replica whenever it has had some jobs. Any replica can be left without workers,
 * and any worker can be the queue's last consumer. */
static void make_turnover(struct world *w)
{
    unsigned n_own_workers = w->n_workers;
    uint32_t stays_for = 1 + world_below(w, world_chance(w, 70) ? 10 : 40);
    w->options.idle_after = 5 * MONO_S;
    w->options.always = w->rabbit.auto_delete = false;
    FOR_EACH_WORKER (k, w)
        k->stays_for = k->kind == WORKER_BOUND ? 0 : stays_for;
    TRACE(w, "WORKERS stay for %u jobs; idle_after=5s always=0 auto_delete=0", stays_for);
    w->faults[w->n_faults++] = (struct fault){.kind = FAULT_TURNOVER,
                                              .from = START,
                                              .until = START + world_ms(w, 20000, 60000),
                                              .breaks_at = MONO_NEVER};
    enum fault_kind other = draw_kind(w);
    if (world_chance(w, 50) && !strikes_workers(other))
        add_fault(w, other, n_own_workers);
    for (unsigned i = 0; i < w->n_faults; i++)
        fault_plan(w, &w->faults[i]);
}

/* ---- jobs ---- */

static void produce(struct world *w, const struct action *e)
{
    const struct rabbit *q = &w->rabbit;
    mono_t not_before = mono_max(q->alarm_until, q->silent_until);
    for (; w->n_published < w->n_tasks; w->n_published++) {
        struct task *t = &w->tasks[w->n_published];
        if (mono_max(t->due_at, not_before) > w->now) {
            world_at(w, mono_max(t->due_at, not_before), *e);
            break;
        }
        t->first->n_published++;
        t->first->n_dropped += !rabbit_publish(w, &w->rabbit, t->first, &t->first->content);
    }
    TRACE(w, "%u jobs are published", w->n_published);
}

static int by_time(const void *a, const void *b)
{
    mono_t x = ((const struct task *)a)->due_at, y = ((const struct task *)b)->due_at;
    return (x > y) - (x < y);
}

/* Jobs come singly and in bursts. Many bursts come just before a fault, which then finds a backlog. */
static void make_arrivals(struct world *w, bool is_rush)
{
    w->n_tasks = 30 + world_below(w, STORY_JOBS - 30);
    for (unsigned i = 0; is_rush && i < w->n_tasks; i++)
        w->tasks[i].due_at = mono_max(w->faults[0].from - 5 * w->usual_job, START);
    for (unsigned i = 0; !is_rush && i < w->n_tasks;) {
        mono_t at = START + world_ms(w, 0, (uint32_t)(w->calm_at / MONO_MS));
        mono_t apart = world_chance(w, 70) ? 0 : world_ms(w, 0, 300);
        if (world_chance(w, 50)) {
            at = w->faults[world_below(w, w->n_faults)].from;
            at -= mono_min(20 * w->usual_job, world_ms(w, 0, 5000));
        }
        for (uint32_t n = 1 + world_below(w, w->n_tasks); n > 0 && i < w->n_tasks; n--)
            w->tasks[i++].due_at = mono_max(at += apart, START);
    }
    qsort(w->tasks, w->n_tasks, sizeof w->tasks[0], by_time);
}

/* A burst comes before the first restart, and another after each of the first two. The new jobs widen the prefetch of the replica
 * that has just come back, and keep its workers busy. */
static void make_bursts_between_restarts(struct world *w)
{
    for (unsigned burst = 0; burst < 3; burst++) {
        mono_t at = burst == 0 ? START + 2 * MONO_S : w->faults[burst - 1].until + 300 * MONO_MS;
        for (uint32_t n = 35 + world_below(w, 10); n > 0; n--, at += 10 * MONO_MS)
            w->tasks[w->n_tasks++].due_at = at;
    }
}

/* Plain RabbitMQ would take a job back for ever if it outlasted the consumer timeout, so such a job has no control. */
static mono_t within_timeout(const struct world *w, mono_t takes)
{
    mono_t timeout = w->rabbit.consumer_timeout;
    return timeout > 0 ? mono_min(takes, timeout - 100 * MONO_MS) : takes;
}

static mono_t draw_duration(struct world *w)
{
    if (w->is_one_kind)
        return w->usual_job * (90 + world_below(w, 21)) / 100;
    return world_chance(w, 3) ? world_ms(w, 2000, 5000)
                              : w->usual_job * (1 + world_below(w, 200)) / 100;
}

static void make_jobs(struct world *w)
{
    bool is_routed = world_chance(w, 40);
    w->has_twins = world_chance(w, 15);
    bool has_retries = world_chance(w, 20);
    /* Fast jobs show how soon a daemon finds that it is not heard. */
    enum fault_kind first = w->faults[0].kind;
    bool is_rush = world_chance(w, 40) &&
                   (first == FAULT_CUT || first == FAULT_PARTITION || first == FAULT_UNRESPONSIVE);
    w->is_symfony = world_chance(w, 6);
    w->is_one_kind = world_chance(w, 80);
    bool is_drained = w->faults[0].is_handover, is_restarted = first == FAULT_MAINTENANCE;
    w->usual_job = is_restarted          ? world_ms(w, 4000, 5000)
                   : is_drained          ? world_ms(w, 100, 1500)
                   : is_rush             ? world_ms(w, 2, 10)
                   : world_chance(w, 20) ? world_ms(w, 2, 50)
                                         : world_ms(w, 50, 700);
    if (is_restarted)
        make_bursts_between_restarts(w);
    else
        make_arrivals(w, is_rush);
    mono_t longest_poll = 0;
    FOR_EACH_WORKER (k, w)
        longest_poll = mono_max(longest_poll, k->kind == WORKER_POLLER ? k->polls_every : 0);
    for (struct task *t = w->tasks; t < w->tasks + w->n_tasks; t++) {
        t->first = w->has_twins && t > w->tasks && t[-1].first->n_fails == 0 && world_chance(w, 80)
                       ? t[-1].first
                       : t;
        t->takes = within_timeout(w, draw_duration(w));
        w->longest_job = mono_max(w->longest_job, t->takes);
        if (has_retries && t->first == t && world_chance(w, 10))
            t->n_fails =
                w->rabbit.is_quorum && world_chance(w, 10) ? POISON : 1 + world_below(w, 2);
        unsigned n_runs = 1 + (t->n_fails == POISON ? w->rabbit.delivery_limit : t->n_fails);
        w->longest_chain = mono_max(w->longest_chain, n_runs * (t->takes + longest_poll));
        content_make(w, t, is_routed, world_chance(w, 5) ? 1000 : 0);
    }
    TRACE(w, "JOBS n=%u usual=%dms one_kind=%d routed=%d twins=%d retries=%d symfony=%d",
          w->n_tasks, (int)(w->usual_job / MONO_MS), w->is_one_kind, is_routed, w->has_twins,
          has_retries, w->is_symfony);
    world_at(w, w->tasks[0].due_at, (struct action){.run = produce});
}

void scenario_make(struct world *w, uint64_t seed)
{
    bool has_turnover = seed % TURNOVER_EVERY == 0;
    bool is_alone = !is_harsh(w) && world_chance(w, 45) && !has_turnover;
    w->n_replicas = is_alone ? 1 : 2 + world_chance(w, is_harsh(w) ? 50 : 30);
    w->calm_at = START + 10 * MONO_S;
    FOR_EACH_REPLICA (r, w)
        r->latency = 50 * MONO_US + (world_chance(w, 85) ? world_ms(w, 0, 2) : world_ms(w, 2, 20));
    make_queue(w);
    make_options(w);
    make_workers(w);
    (has_turnover ? make_turnover : make_faults)(w);
    make_jobs(w);
    w->options.spills = world_chance(w, 15) && w->rabbit.ttl == 0 && w->rabbit.max_length == 0;
    /* A pause matters only beside another fault. */
    if (world_chance(w, 15)) {
        add_fault(w, FAULT_PAUSE, 0);
        fault_plan(w, &w->faults[w->n_faults - 1]);
    }
    for (uint32_t i = 0; is_plain(w) && i < w->rival->n_moves; i++)
        world_at(w, w->rival->moves[i].at, (struct action){.run = worker_on_move, .a = i});
    FOR_EACH_REPLICA (r, w)
        if (!is_plain(w))
            replica_start(w, r);
}

bool scenario_reaches_all(const uint32_t reached[HOLD_N_STATES])
{
    uint32_t obstacles = ((1u << HOLD_N_OBSTACLES) - 1) & ~1u;
    return reached[HOLD_JOINING] != 0 && reached[HOLD_HOLDING] != 0 &&
           reached[HOLD_PASSING] == obstacles && reached[HOLD_LEAVING] == obstacles;
}
