/*
 * A command fills the intake up to the limits that it can see, and warns its operator about the
 * others. Nobody watches the daemon, so it assumes the worst about what it cannot see:
 *
 *   - Jobs must leave a work queue without workers even while the management API is down. The intake
 *     is then only known to hold as many jobs as it has been seen to hold, or one.
 *   - AMQP does not show a queue's bytes, nor a job's size before its delivery. With
 *     max-length-bytes, only one job in an empty queue is known to fit.
 *
 * Producers publish between a count and the copies, and AMQP has no conditional publish. So the daemon
 * leaves them half of the capacity. They may keep the intake above that mark for ever. The daemon then
 * takes half of the free places every few seconds, provided that workers are taking jobs. Unless a full
 * intake is known to refuse a copy, its last quarter does not count as free.
 *
 * The daemon never tests whether an assumed capacity is too low, because the only sign of a hidden
 * limit is a dropped job. So beside a backlog that stays near its greatest length, the jobs wait in the
 * work queue until that backlog shrinks or the policies can be seen again.
 */
#include "restore/room.h"

#include "base/num.h"

void restore_gauge_count(struct restore_gauge *g, uint64_t ready)
{
    g->has_shrunk = g->has_shrunk || ready < g->ready;
    g->ready = ready;
    g->deepest = maximum(g->deepest, ready);
    if (ready == 0) {
        g->was_empty = true;
        g->published_bytes = 0;
    }
}

void restore_gauge_publish(struct restore_gauge *g, uint64_t body_bytes)
{
    g->has_shrunk = false;
    g->published_bytes += body_bytes;
}

/* Requeued jobs can take a queue beyond its limit, so its depth has promised too much. Halving keeps the refusals few. */
bool restore_gauge_refuse(struct restore_gauge *g)
{
    g->ceiling = maximum(g->ready / 2, 1);
    return !g->is_command && !g->ignores_limit && g->ready > 0;
}

static uint64_t limit_of(struct queue_number limit)
{
    return limit.is_set && limit.value >= 0 ? (uint64_t)limit.value : UINT64_MAX;
}

static struct restore_room room_for_command(const struct restore_gauge *g)
{
    uint64_t n = without(limit_of(g->facts->max_length), g->ready);
    if (n == 0 || !g->facts->max_length_bytes.is_set || g->intake_rejects)
        return (struct restore_room){n, n, .bytes = UINT64_MAX};
    uint64_t bytes = without(limit_of(g->facts->max_length_bytes), g->published_bytes);
    if (!g->was_empty || bytes == 0)
        return (struct restore_room){.lacks_bytes = true};
    return (struct restore_room){n, n, .bytes = bytes};
}

static uint64_t known_capacity(const struct restore_gauge *g)
{
    uint64_t limit = limit_of(g->facts->max_length);
    if (g->ceiling > 0)
        limit = minimum(limit, g->ceiling);
    if (g->facts->max_length_bytes.is_set)
        return minimum(limit, 1);
    return queue_rules_are_current(g->facts) ? limit : minimum(limit, maximum(g->deepest, 1));
}

struct restore_room restore_room(const struct restore_gauge *g, mono_t idle_for)
{
    if (g->ignores_limit)
        return (struct restore_room){UINT64_MAX, UINT64_MAX, .bytes = UINT64_MAX};
    if (g->is_command)
        return room_for_command(g);
    uint64_t capacity = known_capacity(g);
    bool may_drop = g->facts->drops_head || !queue_rules_are_current(g->facts);
    uint64_t reserved = may_drop ? capacity / 4 : 0;
    struct restore_room room = {.n_to_take = without(capacity - capacity / 2, g->ready),
                                .n_fitting = without(capacity - reserved, g->ready),
                                .bytes = limit_of(g->facts->max_length_bytes)};
    if (room.n_to_take == 0 && g->has_shrunk && idle_for >= RESTORE_STARVED_AFTER)
        room.n_to_take = room.n_fitting / 2;
    return room;
}

/* A worker that becomes free waits for at most an eighth of the time for which it was busy. */
mono_t restore_pause_for(mono_t idle_for)
{
    return mono_min(mono_max(idle_for / 8, MONO_MS), MONO_S);
}
