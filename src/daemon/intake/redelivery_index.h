/*
 * Deliveries that RabbitMQ does not know any more: their channel was lost, or they were given back so that
 * their time starts anew. RabbitMQ delivers them again, and they are recognised by what they are: a
 * digest over address, properties and body, without what a redelivery adds to it. Messages with the
 * same digest are interchangeable: each acknowledgement stands for one of them that was handled.
 *
 * A delivery can be settled while it is awaited. Then it is gone, and how it was settled is kept until
 * RabbitMQ delivers it again. After an outage that can be a large window of equal messages, so that a search
 * must not pass over them.
 */
#ifndef HARBINGER_DAEMON_INTAKE_REDELIVERY_INDEX_H
#define HARBINGER_DAEMON_INTAKE_REDELIVERY_INDEX_H

#include "base/compiler.h"
#include "base/hash.h"
#include "base/list.h"
#include "daemon/intake/delivery.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* One that is to come again. */
struct awaited {
    struct list order, bucket, unsettled; /* the last one while it has `held` */
    uint64_t digest[2];
    mono_t since;
    mono_t copied_at;              /* with `copied` */
    struct delivery *delivery;     /* NULL: it was settled meanwhile, */
    enum delivery_outcome settled; /* so */
    bool suspended;                /* another consumer may have it, so nobody here may start it */
    bool copied;                   /* see redelivery_await_copy */
    uint8_t generation; /* a copy is not taken for its original, nor the other way round */
};

struct redelivery_index {
    struct hash_seed seed;
    struct redelivery_bucket *buckets;
    struct list order; /* by `since`, the oldest first */
    size_t n;
    size_t n_copied; /* of these: redelivery_await_copy */
};

/* The seed is random. 0 or ERR_NOMEM. */
int redelivery_init(struct redelivery_index *u, const struct hash_seed *seed) MUST_CHECK;
/* It must be empty. Nothing for a zeroed one. */
void redelivery_fini(struct redelivery_index *u);

/* The delivery joins, and is `unbacked`. Its entry, or NULL when memory is short: it will not be
 * recognised. */
struct awaited *redelivery_add(struct redelivery_index *u, struct delivery *d, mono_t now);
/* Frees the entry. Its delivery, if it has one, needs a new id, or goes as well. */
void redelivery_remove(struct redelivery_index *u, struct awaited *a);
/* Its delivery was settled so, and goes. The entry waits on, touched. */
void redelivery_settle(struct redelivery_index *u, struct awaited *a, enum delivery_outcome how,
                       mono_t now);
/* The message is being replaced by a copy, so the entry waits for that one. The copy joins the tail of
 * the queue and can take long. */
void redelivery_await_copy(struct redelivery_index *u, struct awaited *a, mono_t now);
/* The entry that awaits the copy of `twin`; NULL when there is none. */
struct awaited *redelivery_find_original(struct redelivery_index *u, const struct delivery *twin);
/* As if it had joined just now, for redelivery_oldest. */
void redelivery_touch(struct redelivery_index *u, struct awaited *a, mono_t now);

/* The one that `arrival` is again; NULL when there is none. Of equal ones the oldest that `is_untouched`:
 * one that somebody has begun with may have expired at RabbitMQ, and would settle a younger one,
 * which nobody would begin with then. Without such a one the oldest of the others, but only if
 * RabbitMQ says that it has delivered it before (`redelivered`): a new message is never settled by
 * work that was begun before it came. The search passes over equal ones that somebody works on. */
struct awaited *redelivery_find(struct redelivery_index *u, const struct delivery *arrival,
                                bool (*is_untouched)(const struct delivery *d));

/* NULL when it is empty. */
struct awaited *redelivery_oldest(struct redelivery_index *u);

#endif
