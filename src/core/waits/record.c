/* The copies of a record that a replay works on. */
#include "base/array.h"
#include "base/err.h"
#include "core/waits/waits.h"

#include <stdlib.h>

/* An older job that has ended since then has still kept a worker busy, as a scheduled one does. */
static void cut_off(struct recorded_job *j, mono_t since)
{
    if (j->arrived_at < since && j->ended_at < since)
        j->state = RECORDED_DROPPED;
    if (j->arrived_at < since) {
        j->is_scheduled = true;
        j->due_in_ms = 0;
    }
}

int waits_record_add(struct waits_record *r, const struct waits_record *other)
{
    size_t jobs_room = r->n_jobs, keys_room = r->n_keys;
    if (array_reserve(&r->jobs, &jobs_room, r->n_jobs + other->n_jobs, sizeof *r->jobs) < 0 ||
        array_reserve(&r->keys, &keys_room, r->n_keys + other->n_keys, sizeof *r->keys) < 0)
        return ERR_NOMEM;
    const struct buf *snapshot = &other->snapshots[0];
    if (snapshot->n > 0 && buf_append(&r->snapshots[r->n_queues], snapshot->p, snapshot->n) < 0)
        return ERR_NOMEM;
    for (size_t i = 0; i < other->n_jobs; i++) {
        struct recorded_job *j = &r->jobs[r->n_jobs++];
        *j = other->jobs[i];
        j->queue = (uint8_t)r->n_queues;
        j->kind = j->kind + r->n_keys < KINDS_NONE ? (uint16_t)(j->kind + r->n_keys) : KINDS_NONE;
    }
    for (size_t i = 0; i < other->n_keys; i++)
        r->keys[r->n_keys++] = other->keys[i];
    r->n_queues++;
    r->has_backlog = r->has_backlog || other->has_backlog;
    r->n_lost_slots += other->n_lost_slots;
    r->whole_since = mono_max(r->whole_since, other->whole_since);
    for (size_t i = 0; i < r->n_jobs; i++)
        cut_off(&r->jobs[i], r->whole_since);
    return 0;
}

void waits_record_fini(struct waits_record *r)
{
    free(r->jobs);
    free(r->keys);
    for (size_t i = 0; i < WAITS_MOST_QUEUES; i++)
        buf_fini(&r->snapshots[i]);
    *r = (struct waits_record){0};
}
