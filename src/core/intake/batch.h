/*
 * Decides when the sidecar lets a job wait for others, so that it can publish them together.
 *
 * RabbitMQ wakes several processes and syncs the disk for each lone publish and its ack. In a backlog, that CPU time is taken
 * from workers on the same machine. A job would not start at once there anyway, so it may wait for a moment.
 *
 * Pure.
 */
#ifndef HARBINGER_CORE_INTAKE_BATCH_H
#define HARBINGER_CORE_INTAKE_BATCH_H

#include "base/mono.h"

#include <stddef.h>
#include <stdint.h>

#define BATCH_EVERY (25 * MONO_MS)
/* Fast workers end a backlog within moments, so an older count delays no job. */
#define BATCH_TRUST (200 * MONO_MS)

enum {
    BATCH_BACKLOG = 64, /* so many jobs in the work queue keep its workers busy meanwhile */
    BATCH_JOBS = 16,    /* a larger batch would save little more */
};

struct batch_facts {
    mono_t published_at; /* of the latest job */
    uint32_t backlog;    /* the ready jobs of the work queue; 0 if that is not known */
    mono_t counted_at;   /* of the backlog */
    size_t n_waiting;    /* this job and those behind it */
};

/* Returns the time at which the job is published. That is `now`, or at most BATCH_EVERY later. */
mono_t batch_due_at(const struct batch_facts *f, mono_t now);

/* Whether the backlog should be counted again, so that jobs go on waiting for each other while it lasts. */
bool batch_wants_count(const struct batch_facts *f, mono_t now);

#endif
