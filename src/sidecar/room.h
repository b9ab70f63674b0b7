/*
 * Watches the work queue's depth, and paces publishing into a work queue that has a length limit.
 *
 * RabbitMQ nacks a publish into a full queue. That would pause the backend for a second or more, during
 * which the workers of a short queue run out of jobs, and later jobs could overtake the nacked one. So the
 * backend publishes only as many jobs as are known to fit. The queue holds at most what RabbitMQ last
 * reported, plus the jobs that were unconfirmed at that request or were published since. When that sum
 * reaches the limit, RabbitMQ is asked again, at first after 1 ms and at least ten times a second.
 *
 * A limit in bytes is converted to a number of jobs of the typical size. That estimate, another replica
 * and a policy that Harbinger cannot see can still lead to a nack, and the breaker then pauses. As soon as
 * the depth falls, the pause ends, and the depth at which the queue was full serves as its limit for 10 s.
 */
#ifndef HARBINGER_SIDECAR_ROOM_H
#define HARBINGER_SIDECAR_ROOM_H

#include "queue/queue_depth.h"
#include "io/amqp/queue_facts.h"

#include <stddef.h>

struct work_room;

struct work_room_options {
    struct link *link; /* as for queue_depth_new */
    const char *queue;
    const struct queue_facts *facts;      /* of that queue */
    uint32_t (*n_unconfirmed)(void *ctx); /* publishes that RabbitMQ has not answered */
    void (*on_answer)(void *ctx);         /* the depth has been updated, so there may be room */
    void *ctx;
};

/* All pointers are borrowed. Returns 0 or ERR_NOMEM. */
int work_room_new(const struct work_room_options *o, struct work_room **out) MUST_CHECK;

/* The other functions accept NULL, which stands for a destination without a known depth or limit. */
void work_room_free(struct work_room *r);

/* Asks for the depth, and returns whether an answer is due. Call it once a second. With `hurry`, an earlier refusal does not
 * delay it. */
bool work_room_ask(struct work_room *r, bool hurry);

/* Whether another job may be published. If not, on_answer follows. A `ration` other than 0 is a further limit. */
bool work_room_admits(struct work_room *r, uint32_t ration);
void work_room_published(struct work_room *r, size_t body_bytes);
/* Call it after a nack. The depth is then watched closely until it has fallen. */
void work_room_refused(struct work_room *r);
/* Call it when publishing works again, so that a later fall is not taken for the end of that refusal. */
void work_room_accepted(struct work_room *r);
/* Whether the depth has fallen since a nack. It returns true once for each fall. */
bool work_room_has_drained(struct work_room *r);

/* Whether the queue's node is down, as core/forward/away.h judges it. */
bool work_room_is_away(const struct work_room *r);
/* Whether the queue is missing or its node is down, so that no worker can consume it. */
bool work_room_is_absent(const struct work_room *r);
/* Whether the queue exists, and RabbitMQ refuses to tell its depth. */
bool work_room_is_uncountable(const struct work_room *r);
/* Whether RabbitMQ has last reported the queue at its limit. */
bool work_room_is_full(const struct work_room *r);
/* Whether the queue has lately been so close to its limit that it may have refused a dead letter. The time before the
 * first count is taken to be so. */
bool work_room_was_crowded(const struct work_room *r);
/* Whether it has lately refused a job of this replica. */
bool work_room_has_nacked(const struct work_room *r);
/* Another replica says so of its own jobs. If a policy may hide a limit, the queue then counts as crowded. */
void work_room_refused_another(struct work_room *r);
/* How many jobs fit into the queue, at least 1. Without a known limit it returns UINT64_MAX. */
uint64_t work_room_limit(const struct work_room *r);
/* The published jobs that the latest depth may not include. */
uint64_t work_room_unseen(const struct work_room *r);
/* When RabbitMQ last answered. */
mono_t work_room_counted_at(const struct work_room *r);
/* As queue_depth_value. */
bool work_room_depth(const struct work_room *r, struct queue_depth_value *out);

#endif
