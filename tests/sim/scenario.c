/* What a seed decides: the queue, the options, the workers, the jobs and the faults. */
#include "sim/rabbit.h"

/* ---- faults ---- */

/* The daemon cannot tell a shorter one from an election, and then runs its held jobs twice. */
#define SHORTEST_PARTITION (4500 * MONO_MS)
#define CONSUMER_TIMEOUT   (3 * MONO_S)

enum scope { ONE_REPLICA, ONE_OR_ALL, EVERYWHERE };

static const struct {
    const char *name;
    enum scope scope;
    uint32_t weight, longest_ms;
} kinds[N_FAULT_KINDS] = {
    [FAULT_FOREIGN] = {"a foreign worker", EVERYWHERE, 5, 30000},
    [FAULT_WORKER_AWAY] = {"a worker is away", ONE_REPLICA, 3, 30000},
    [FAULT_WORKERS_AWAY] = {"the workers are away", ONE_OR_ALL, 3, 40000},
    [FAULT_LINK] = {"the link is down", ONE_OR_ALL, 3, 25000},
    [FAULT_LOGIN] = {"the login is refused", ONE_OR_ALL, 1, 25000},
    [FAULT_PERMISSION] = {"the permission is revoked", ONE_OR_ALL, 2, 25000},
    [FAULT_RULE] = {"a rule", ONE_OR_ALL, 2, 30000},
    [FAULT_SHADOW] = {"shadow mode", ONE_OR_ALL, 2, 30000},
    [FAULT_BYPASS] = {"a bypass", EVERYWHERE, 2, 20000},
    [FAULT_DRAIN] = {"a drain", ONE_REPLICA, 2, 45000},
    [FAULT_STOP] = {"a stop", ONE_REPLICA, 2, 20000},
    [FAULT_CRASH] = {"a crash", ONE_REPLICA, 2, 20000},
    [FAULT_REMOVED] = {"the queue is removed from the list", ONE_OR_ALL, 2, 20000},
    [FAULT_OLD_VERSION] = {"version 0.2.0", ONE_REPLICA, 1, 30000},
    [FAULT_STALL] = {"RabbitMQ serves no subscription of the intake", ONE_OR_ALL, 2, 30000},
    [FAULT_WEDGE] = {"the daemon hands out no job", ONE_REPLICA, 1, 30000},
    [FAULT_COPIES] = {"copies are refused", EVERYWHERE, 2, 30000},
    [FAULT_PIN] = {"a job is pinned", ONE_REPLICA, 1, 20000},
    [FAULT_NODE] = {"the workers leave, and the node dies", ONE_REPLICA, 2, 30000},
    [FAULT_FREEZE] = {"the daemon is frozen", ONE_REPLICA, 2, 15000},
    [FAULT_ALARM] = {"an alarm", EVERYWHERE, 2, 25000},
    [FAULT_UNREACHABLE] = {"the queue cannot be reached", EVERYWHERE, 1, 15000},
    [FAULT_DOUBT] = {"the queue may be gone", ONE_OR_ALL, 1, 1000},
    [FAULT_CUT] = {"the link is cut", ONE_OR_ALL, 3, 20000},
    [FAULT_PARTITION] = {"the node is parted from the queue", ONE_REPLICA, 3, 20000},
    [FAULT_CRASH_LOOP] = {"a crash loop", ONE_REPLICA, 3, 15000},
    [FAULT_TIMEOUT] = {"an unannounced consumer timeout", ONE_OR_ALL, 2, 30000},
};

static void review_worker(struct world *w, const struct event *e)
{
    worker_review(w, e->object);
}

static void send_away(struct world *w, struct worker *k, int n)
{
    k->n_absences += n;
    world_at(w, w->now + world_ms(w, 0, 50),
             (struct event){.run = review_worker, .object = k, .host = k->replica});
}

static void kill_node(struct world *w, const struct event *e)
{
    struct replica *r = e->object;
    TRACE(w, "the node of replica %d dies", NUMBER(w, replicas, r));
    w->disturbed_at = w->now;
    intake_lose_link(w, r, world_ms(w, 0, 300));
}

static void pin_a_job(struct world *w, struct replica *r)
{
    for (unsigned at = r->intake.n_held; r->is_running && at-- > 0;) {
        struct delivery *d = r->intake.held[at];
        if (d->state == HELD_WAITING) {
            d->is_pinned = true;
            r->pinned_at = w->now;
            return;
        }
    }
}

/* RabbitMQ's heartbeats run out, and the daemon's a little later. */
static void miss_heartbeats(struct world *w, const struct event *e)
{
    struct replica *r = e->object;
    if (!r->on[FAULT_CUT])
        return;
    w->disturbed_at = w->now;
    intake_lose_link(w, r, world_ms(w, 0, 2000));
}

static void check_timeout(struct world *w, const struct event *e)
{
    struct replica *r = e->object;
    if (!r->on[FAULT_TIMEOUT])
        return;
    for (unsigned i = 0; i < w->rabbit.n_unacked && !r->on[FAULT_CUT] && r->frozen_until <= w->now;
         i++) {
        const struct delivery *d = w->rabbit.unacked[i];
        if (d->subscription->connection == &r->intake.connection &&
            w->now - d->sent_at > CONSUMER_TIMEOUT) {
            TRACE(w, "replica %d overruns the consumer timeout", NUMBER(w, replicas, r));
            w->disturbed_at = w->now;
            intake_lose_channel(w, r);
            break;
        }
    }
    world_at(w, w->now + 500 * MONO_MS, *e);
}

static void begin_at(struct world *w, const struct fault *f, struct replica *r)
{
    switch (f->kind) {
    case FAULT_LINK:
    case FAULT_LOGIN:
    case FAULT_PERMISSION:
        intake_lose_link(w, r, world_chance(w, 80) ? world_ms(w, 0, 20) : world_ms(w, 0, 2000));
        break;
    case FAULT_NODE:
        world_at(w, w->now + (f->until - f->from) / 2,
                 (struct event){.run = kill_node, .object = r});
        break;
    case FAULT_CUT:
        r->cut_until = mono_max(r->cut_until, f->until);
        world_at(w, w->now + world_ms(w, 2000, 15000),
                 (struct event){.run = miss_heartbeats, .object = r});
        break;
    case FAULT_PARTITION:
        r->parted_until = mono_max(r->parted_until, f->until);
        rabbit_suspect(w, &r->intake.connection);
        break;
    case FAULT_CRASH_LOOP: replica_crash_in_loop(w, r); break;
    case FAULT_TIMEOUT: check_timeout(w, &(struct event){.run = check_timeout, .object = r}); break;
    case FAULT_STOP:
    case FAULT_OLD_VERSION: replica_stop(w, r); break;
    case FAULT_CRASH: replica_crash(w, r); break;
    case FAULT_FREEZE:
        r->frozen_until = mono_max(r->frozen_until, f->until);
        /* A drain begins only when the daemon sees the obstacle. */
        if (r->drains_until > w->now && r->decision.state == HOLD_HOLDING)
            r->drains_until += f->until - w->now;
        break;
    case FAULT_PIN: pin_a_job(w, r); break;
    case FAULT_DRAIN:
        r->drains_until =
            mono_max(r->drains_until, mono_max(w->now, r->frozen_until) + 30 * MONO_S);
        break;
    case FAULT_RULE:
    case FAULT_SHADOW:
        r->drains_until =
            mono_max(r->drains_until, mono_max(w->now, r->frozen_until) + 10 * MONO_S);
        break;
    default: break;
    }
}

static void end_at(struct world *w, const struct fault *f, struct replica *r)
{
    if (f->kind == FAULT_OLD_VERSION && r->is_old)
        replica_stop(w, r);
    if ((f->kind == FAULT_STOP || f->kind == FAULT_CRASH) && !r->on[FAULT_STOP] &&
        !r->on[FAULT_CRASH])
        replica_start(w, r);
    if (f->kind == FAULT_ALARM || f->kind == FAULT_FREEZE || f->kind == FAULT_CUT ||
        f->kind == FAULT_PARTITION)
        r->troubled_at = w->now;
    if (!r->on[FAULT_CUT] && !r->on[FAULT_PARTITION])
        r->unheard_start_at = 0;
    /* See the exceptions of `once`. */
    if (f->kind == FAULT_PARTITION && !r->on[FAULT_PARTITION] && r->misses_partition) {
        r->misses_partition = false;
        intake_lose_link(w, r, 0);
    }
    if (f->kind == FAULT_NODE)
        rabbit_release_stranded(w);
}

static void switch_fault(struct world *w, const struct event *e)
{
    const struct fault *f = e->object;
    int n = e->a ? 1 : -1;
    TRACE(w, "FAULT %s: %s (replica %d)", e->a ? "begins" : "ends", kinds[f->kind].name,
          f->replica != NULL ? NUMBER(w, replicas, f->replica) : -1);
    w->on[f->kind] += n;
    w->disturbed_at = w->now;
    if (f->worker != NULL)
        send_away(w, f->worker, f->kind == FAULT_FOREIGN ? -n : n);
    FOR_EACH_WORKER (k, w)
        if ((f->kind == FAULT_WORKERS_AWAY || f->kind == FAULT_NODE) && k->replica != NULL &&
            (f->replica == NULL || f->replica == k->replica))
            send_away(w, k, n);
    FOR_EACH_REPLICA (r, w) {
        if (f->replica != NULL && f->replica != r)
            continue;
        r->on[f->kind] += n;
        (e->a ? begin_at : end_at)(w, f, r);
        if (r->is_running && f->kind >= FAULT_RULE && f->kind <= FAULT_REMOVED)
            replica_step_at(w, r, w->now + world_ms(w, 0, 10));
    }
    rabbit_dispatch(w);
}

/* ---- the cast ---- */

static struct worker *add_worker(struct world *w, struct replica *r, enum worker_kind kind)
{
    static const uint32_t prefetches[] = {1, 1, 1, 2, 4, 10};
    struct worker *k = &w->workers[w->n_workers++];
    *k = (struct worker){.kind = kind, .replica = r, .n_absences = r == NULL};
    k->prefetch = kind == WORKER_POLLER ? 1 : prefetches[world_below(w, ARRAY_SIZE(prefetches))];
    k->polls_every = world_ms(w, 200, 2000);
    TRACE(w, "worker %d: %s with prefetch %u at replica %d", NUMBER(w, workers, k),
          kind == WORKER_CONSUMER ? "consumer"
          : kind == WORKER_POLLER ? "poller"
                                  : "bound",
          k->prefetch, r != NULL ? NUMBER(w, replicas, r) : -1);
    return k;
}

/* Replicas that crash in turn hand their jobs to each other. Only copies save those, and the model makes none. */
static bool has_crash_loop(const struct world *w)
{
    for (unsigned i = 0; i + 1 < w->n_faults; i++)
        if (w->faults[i].kind == FAULT_CRASH_LOOP)
            return true;
    return false;
}

static enum fault_kind draw_kind(struct world *w)
{
    for (;;) {
        enum fault_kind kind = world_below(w, N_FAULT_KINDS);
        bool fits = kind == FAULT_FOREIGN
                        ? !w->workers[0].is_exclusive && w->n_workers < MAX_WORKERS
                    : kind == FAULT_UNREACHABLE || kind == FAULT_PARTITION ? w->rabbit.is_quorum
                    : kind == FAULT_CRASH_LOOP ? w->rabbit.is_quorum && !has_crash_loop(w)
                                               : true;
        if (world_below(w, 5) < kinds[kind].weight && fits)
            return kind;
    }
}

/* Some faults follow the previous one closely, so that they strike in the middle of a switch. */
static void add_fault(struct world *w, unsigned n_own_workers)
{
    struct fault *f = &w->faults[w->n_faults++];
    f->kind = draw_kind(w);
    if (f > w->faults && world_chance(w, 30))
        f->from = world_chance(w, 50) ? f[-1].from : f[-1].until;
    f->from += f->from != 0 ? world_ms(w, 0, world_chance(w, 50) ? 40 : 2500)
                            : START + world_ms(w, 0, 25000);
    f->until = f->from + world_ms(w, 1, world_chance(w, 20) ? 500 : kinds[f->kind].longest_ms);
    f->until += f->kind == FAULT_PARTITION ? SHORTEST_PARTITION : 0;
    if (kinds[f->kind].scope == ONE_REPLICA ||
        (kinds[f->kind].scope == ONE_OR_ALL && world_chance(w, 50)))
        f->replica = &w->replicas[world_below(w, w->n_replicas)];
    if (f->kind == FAULT_FOREIGN)
        f->worker = add_worker(w, NULL, world_chance(w, 85) ? WORKER_CONSUMER : WORKER_POLLER);
    if (f->kind == FAULT_WORKER_AWAY)
        f->worker = &w->workers[world_below(w, n_own_workers)];
    world_at(w, f->from, (struct event){.run = switch_fault, .object = f, .a = true});
    world_at(w, f->until, (struct event){.run = switch_fault, .object = f});
    w->calm_at = mono_max(w->calm_at, f->until);
}

static void produce(struct world *w, const struct event *e)
{
    uint32_t n = world_chance(w, 50) ? 1 : 1 + world_below(w, 50);
    for (; n > 0 && w->n_published < w->n_jobs && !w->on[FAULT_ALARM]; n--) {
        struct job *j = &w->jobs[w->n_published++];
        j->takes = world_chance(w, 3) ? world_ms(w, 3000, 15000) : world_ms(w, 1, e->a);
        j->waits_since = w->now;
        rabbit_publish(w, j);
    }
    TRACE(w, "%u jobs are published", w->n_published);
    if (w->n_published < w->n_jobs)
        world_at(w, w->now + world_ms(w, 1, w->now < w->calm_at ? 8000 : 100), *e);
}

static void make_queue(struct world *w)
{
    struct rabbit *q = &w->rabbit;
    q->is_quorum = world_chance(w, 45);
    q->hides_arguments = world_chance(w, 30);
    q->auto_delete = !q->is_quorum && world_chance(w, 20);
    q->expires = world_chance(w, 10) ? world_ms(w, 4000, 15000) : 0;
    q->used_at = w->now;
    struct hold_options *o = &w->options;
    *o = (struct hold_options){.window = 16, .deep_window = 64, .channel_window = 4};
    o->per_worker = world_chance(w, 50) ? 4 : 16;
    o->idle_after = world_chance(w, 92) ? 5 * MONO_S : 0;
    o->spills = world_chance(w, 20);
    o->always = world_chance(w, 4);
    o->asks_rarely = world_chance(w, 15);
    TRACE(w,
          "quorum=%d hidden=%d auto_delete=%d expires=%ds per_worker=%u idle_after=%ds spills=%d "
          "always=%d asks_rarely=%d",
          q->is_quorum, q->hides_arguments, q->auto_delete, (int)(q->expires / MONO_S),
          o->per_worker, (int)(o->idle_after / MONO_S), o->spills, o->always, o->asks_rarely);
}

static void make_workers(struct world *w)
{
    /* An exclusive consumer and the intake cannot overlap, so every switch would end an auto-delete queue. */
    if (w->n_replicas == 1 && !w->rabbit.is_quorum && !w->rabbit.auto_delete &&
        world_chance(w, 10)) {
        add_worker(w, w->replicas, WORKER_CONSUMER)->is_exclusive = true;
        TRACE(w, "worker 0 is exclusive");
        return;
    }
    /* With an idle_after of 0, a replica without workers would keep its window for ever. */
    FOR_EACH_REPLICA (r, w)
        if (w->options.idle_after == 0 && r > w->replicas)
            add_worker(w, r, WORKER_CONSUMER);
    for (uint32_t n = 1 + world_below(w, w->n_replicas + 2); n > 0; n--) {
        bool fills_gap = n == 1 && w->options.idle_after == 0;
        uint32_t dice = world_below(w, 100);
        add_worker(w, &w->replicas[fills_gap ? 0 : world_below(w, w->n_replicas)],
                   dice < 70   ? WORKER_CONSUMER
                   : dice < 85 ? WORKER_POLLER
                               : WORKER_BOUND);
    }
}

void scenario_make(struct world *w)
{
    w->n_replicas = 1 + world_below(w, MAX_REPLICAS);
    make_queue(w);
    make_workers(w);
    unsigned n_own_workers = w->n_workers;
    w->calm_at = START + 10 * MONO_S;
    for (uint32_t n = 1 + world_below(w, MAX_FAULTS - 1); n > 0; n--)
        add_fault(w, n_own_workers);
    w->n_jobs = 20 + world_below(w, MAX_JOBS - 20);
    uint32_t longest_ms = world_chance(w, 20) ? 100 : 500 + world_below(w, 5000);
    world_at(w, START + (world_chance(w, 50) ? 0 : world_ms(w, 0, 5000)),
             (struct event){.run = produce, .a = longest_ms});
    FOR_EACH_REPLICA (r, w)
        replica_start(w, r);
}
