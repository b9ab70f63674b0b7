/*
 * How many restored jobs the intake can take. A publish to a full queue drops its oldest job, or is
 * refused and perhaps dead-lettered. Pure.
 *
 * A copy must not push a job out, so the daemon fills only half of the capacity that it knows of, and goes on as the
 * workers take jobs. room.c has the reasons.
 *
 *   what the daemon knows                   the capacity
 *   the intake's policies                   max-length, or any number
 *   not its policies                        the greatest length that the intake has had during the restore, or one job
 *   the intake has refused a copy           half of its length at that moment
 *   the intake has max-length-bytes         one job in an empty intake
 *
 * So with known policies and no limit, a backlog returns at once. Without them, jobs return as the intake's own backlog
 * shrinks. A restore that takes over a minute logs `work.restore_slow`.
 */
#ifndef HARBINGER_RESTORE_ROOM_H
#define HARBINGER_RESTORE_ROOM_H

#include "base/mono.h"
#include "io/amqp/queue_facts.h"

#include <stdint.h>

/* After so long without a moved job, the daemon uses some of the producers' headroom. */
#define RESTORE_STARVED_AFTER (3 * MONO_S)

/* What a mover knows about the intake. */
struct restore_gauge {
    const struct queue_facts *facts;
    bool is_command, ignores_limit, intake_rejects; /* as in struct restore_options */
    uint64_t ready;                                 /* at the latest count */
    uint64_t deepest;                               /* of all counts */
    bool has_shrunk;                                /* since the latest publish */
    uint64_t published_bytes;                       /* since it was last empty */
    uint64_t ceiling;                               /* of the capacity, after a refusal; else 0 */
    bool was_empty;
};

struct restore_room {
    uint64_t n_to_take; /* leaves headroom for producers */
    uint64_t n_fitting; /* at least n_to_take; the bound for jobs that have been taken */
    uint64_t bytes;     /* of their bodies */
    bool lacks_bytes;   /* max-length-bytes is the reason that no job fits */
};

void restore_gauge_count(struct restore_gauge *g, uint64_t ready);
void restore_gauge_publish(struct restore_gauge *g, uint64_t body_bytes);
/* The intake has refused a job. Returns whether the mover should try again when the intake is shorter. */
bool restore_gauge_refuse(struct restore_gauge *g);

/* The room at the latest count. `idle_for` is the time since a job was last moved. */
struct restore_room restore_room(const struct restore_gauge *g, mono_t idle_for);

/* The pause before the next count, when nothing has changed for so long. */
mono_t restore_pause_for(mono_t idle_for);

#endif
