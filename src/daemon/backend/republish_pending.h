/*
 * A message on its way to RabbitMQ, from submit until it is settled at the intake, and the lanes it
 * waits in. The order of a lane is the order of the messages; a dispatch is in one lane at most,
 * and in none while a publisher has it.
 */
#ifndef HARBINGER_DAEMON_BACKEND_REPUBLISH_PENDING_H
#define HARBINGER_DAEMON_BACKEND_REPUBLISH_PENDING_H

#include "base/compiler.h"
#include "base/list.h"
#include "base/text.h"
#include "core/pipeline/pipeline.h"
#include "daemon/backend/parking.h"
#include "daemon/intake/delivery.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { LANE_KEYS_MAX = 64 };

struct pending {
    struct list all; /* every dispatch of a backend */
    struct list lane;
    struct delivery *delivery;
    const char *reason;
    unsigned level;
    bool keep_priority;
    bool has_waited; /* alone, after an exchange had refused it */
    uint64_t
        refused_at;    /* count of confirms when it was last refused by itself, plus 1; 0: never */
    unsigned n_blamed; /* times that the connection broke while it was alone on its channel */
    struct parking_job parking;
    size_t n_id, n_key;
    char text[]; /* ID/KEY */
};

/* Copies the decision; joins `all`, and no lane. NULL when memory is short. */
struct pending *pending_new(struct list *all, struct delivery *d, const struct decision *decision,
                            struct text id) MUST_CHECK;

/* Frees it and leaves the held message to its owner. */
void pending_free(struct pending *job);

/* Frees it and settles the held message. */
void pending_settle(struct pending *job, enum delivery_outcome how);

static inline struct text pending_id(const struct pending *job)
{
    return (struct text){job->text, job->n_id};
}

/* Empty when the message has no valid key. */
static inline struct text pending_key(const struct pending *job)
{
    return (struct text){job->text + job->n_id + 1, job->n_key};
}

/* What its worker reports: ID/KEY, or the id without a valid key. */
static inline struct text pending_reported(const struct pending *job)
{
    return (struct text){job->text, job->n_key > 0 ? job->n_id + 1 + job->n_key : job->n_id};
}

/* To the end of a lane, out of the one where it was. */
void lane_put(struct list *lane, struct pending *job);

/* NULL when the lane is empty. */
struct pending *lane_first(struct list *lane);

/* All of `from` to the end of `to`. */
void lane_move_all(struct list *from, struct list *to);
/* The first of each routing key, of LANE_KEYS_MAX keys at most. */
void lane_move_one_of_each(struct list *from, struct list *to);
/* The first with the routing key of `like`; where there is none, the first of all. */
void lane_move_like(struct list *from, struct list *to, const struct pending *like);

size_t lane_count(const struct list *lane);

#endif
