/* What each fault does. The plain queue has no daemon, so it gets only the faults of RabbitMQ and of the way there. */
#include "sim/rabbit.h"

#define LONGEST_BACKOFF (30 * MONO_S) /* of a consumer */

static void review_worker(struct world *w, const struct action *e)
{
    worker_review(w, e->object);
}

static void send_away(struct world *w, struct worker *k, int n)
{
    k->n_absences += n;
    world_at(w, w->now + world_ms(w, 0, 50),
             (struct action){.run = review_worker, .object = k, .host = k->replica});
}

static bool strikes(const struct fault *f, const struct replica *r)
{
    return r != NULL && (f->replica == NULL || f->replica == r);
}

/* A node dies or enters maintenance. Or RabbitMQ's heartbeats run out, and the daemon's a little later. */
static void break_connections(struct world *w, const struct action *e)
{
    const struct fault *f = e->object;
    TRACE(w, "FAULT breaks the connections: %s", fault_name(f->kind));
    check_disturbance(w, false);
    FOR_EACH_REPLICA (r, w)
        if (strikes(f, r))
            links_lose(w, r,
                       world_ms(w, 0,
                                f->kind == FAULT_CUT    ? 2000
                                : f->kind == FAULT_NODE ? 300
                                                        : 5));
    FOR_EACH_WORKER (k, w) {
        if (!strikes(f, k->replica) || f->spares_workers)
            continue;
        connection_break(w, &k->connection);
        if (f->kind != FAULT_NODE) {
            k->n_absences++;
            worker_review(w, k);
        }
    }
}

static void begin_at_node(struct world *w, const struct fault *f, struct replica *r)
{
    if (f->kind == FAULT_CUT)
        r->cut_until = mono_max(r->cut_until, f->until);
    if (f->kind == FAULT_FREEZE)
        r->frozen_until = mono_max(r->frozen_until, f->until);
    if (f->kind == FAULT_PARTITION) {
        r->parted_until = mono_max(r->parted_until, f->until);
        rabbit_suspect(w, r);
    }
}

static void begin_at_daemon(struct world *w, const struct fault *f, struct replica *r)
{
    switch (f->kind) {
    case FAULT_LINK:
    case FAULT_LOGIN:
    case FAULT_PERMISSION:
        links_lose(w, r, world_chance(w, 80) ? world_ms(w, 0, 20) : world_ms(w, 0, 2000));
        break;
    case FAULT_DOUBT: links_lose(w, r, 0); break; /* a doubt follows the loss of a consumer */
    case FAULT_CRASH_LOOP: replica_crash_in_loop(w, r); break;
    case FAULT_STOP:
    case FAULT_OLD_VERSION: replica_stop(w, r); break;
    case FAULT_CRASH: replica_crash(w, r); break;
    default: break;
    }
}

/* Only a restart ends a drain. */
static void end_at_daemon(struct world *w, const struct fault *f, struct replica *r)
{
    if ((f->kind == FAULT_OLD_VERSION && r->is_old) || (f->kind == FAULT_DRAIN && r->is_drained))
        replica_stop(w, r);
    if ((f->kind == FAULT_STOP || f->kind == FAULT_CRASH) && !r->on[FAULT_STOP] &&
        !r->on[FAULT_CRASH])
        replica_start(w, r);
    if (f->kind == FAULT_ALARM || f->kind == FAULT_FREEZE || f->kind == FAULT_CUT ||
        f->kind == FAULT_PARTITION)
        r->troubled_at = w->now;
    if (f->kind == FAULT_ALARM && !w->on[FAULT_ALARM])
        r->publish.connection.is_blocked = false;
    if (f->kind == FAULT_PERMISSION)
        r->retries_until = w->now + LONGEST_BACKOFF;
    if ((f->kind == FAULT_WEDGE || f->kind == FAULT_PAUSE) && r->is_running)
        workers_serve_soon(w, r);
}

static void switch_fault(struct world *w, const struct action *e)
{
    const struct fault *f = e->object;
    struct rabbit *q = &w->rabbit;
    bool begins = e->a;
    int n = begins ? 1 : -1;
    TRACE(w, "FAULT %s: %s (replica %d)", begins ? "begins" : "ends", fault_name(f->kind),
          NUMBER(w, replicas, f->replica));
    w->on[f->kind] += n;
    /* The old version comes with one restart and goes with another. */
    check_disturbance(w, begins || f->kind == FAULT_OLD_VERSION);
    if (begins && f->kind == FAULT_UNRESPONSIVE)
        q->silent_until = mono_max(q->silent_until, f->until);
    if (begins && f->is_handover)
        q->leaderless_until = f->until;
    if (begins && f->kind == FAULT_ALARM)
        q->alarm_until = mono_max(q->alarm_until, f->until);
    if (!w->on[FAULT_NODE])
        q->n_dead = 0;
    if (f->worker != NULL)
        send_away(w, f->worker, f->kind == FAULT_FOREIGN ? -n : n);
    bool moves_workers = f->kind == FAULT_WORKERS_AWAY || f->kind == FAULT_NODE ||
                         (!begins && f->breaks_at != MONO_NEVER && !f->spares_workers);
    FOR_EACH_WORKER (k, w)
        if (moves_workers && strikes(f, k->replica))
            send_away(w, k, n);
    FOR_EACH_REPLICA (r, w) {
        if (!strikes(f, r))
            continue;
        r->on[f->kind] += n;
        if (begins)
            begin_at_node(w, f, r);
        if (!is_plain(w))
            (begins ? begin_at_daemon : end_at_daemon)(w, f, r);
        if (f->kind >= FAULT_RULE && f->kind <= FAULT_REMOVED)
            replica_step_at(w, r, w->now + world_ms(w, 0, 10));
    }
    rabbit_dispatch(w);
}

void fault_plan(struct world *w, struct fault *f)
{
    world_at(w, f->from, (struct action){.run = switch_fault, .object = f, .a = true});
    if (f->breaks_at != MONO_NEVER)
        world_at(w, f->breaks_at, (struct action){.run = break_connections, .object = f});
    world_at(w, f->until, (struct action){.run = switch_fault, .object = f});
    w->calm_at = mono_max(w->calm_at, f->until);
}
