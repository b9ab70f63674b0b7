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
    mono_t copied_at;             /* with `copied` */
    struct held *held;            /* NULL: it was settled meanwhile, */
    enum held_settlement settled; /* so */
    bool held_back;               /* another consumer may have it, so nobody here may start it */
    bool copied;                  /* see unbacked_await_copy */
    uint8_t generation; /* a copy is not taken for its original, nor the other way round */
};

struct unbacked {
    struct hash_seed seed;
    struct unbacked_bucket *buckets;
    struct list order; /* by `since`, the oldest first */
    size_t n;
    size_t n_copied; /* of these: unbacked_await_copy */
};

/* The seed is random. 0 or ERR_NOMEM. */
int unbacked_init(struct unbacked *u, const struct hash_seed *seed) MUST_CHECK;
/* It must be empty. Nothing for a zeroed one. */
void unbacked_fini(struct unbacked *u);

/* The delivery joins, and is `unbacked`. Its entry, or NULL when memory is short: it will not be
 * recognised. */
struct awaited *unbacked_add(struct unbacked *u, struct held *h, mono_t now);
/* Frees the entry. Its delivery, if it has one, needs a new id, or goes as well. */
void unbacked_remove(struct unbacked *u, struct awaited *a);
/* Its delivery was settled so, and goes. The entry waits on, touched. */
void unbacked_settle(struct unbacked *u, struct awaited *a, enum held_settlement how, mono_t now);
/* The message is being replaced by a copy, so the entry waits for that one. The copy joins the tail of
 * the queue and can take long. */
void unbacked_await_copy(struct unbacked *u, struct awaited *a, mono_t now);
/* The entry that awaits the copy of `twin`; NULL when there is none. */
struct awaited *unbacked_find_original(struct unbacked *u, const struct held *twin);
/* As if it had joined just now, for unbacked_oldest. */
void unbacked_touch(struct unbacked *u, struct awaited *a, mono_t now);

/* The one that `arrival` is again; NULL when there is none. Of equal ones the oldest that `is_untouched`:
 * one that somebody has begun with may have expired at RabbitMQ, and would settle a younger one,
 * which nobody would begin with then. Without such a one the oldest of the others, but only if
 * RabbitMQ says that it has delivered it before (`redelivered`): a new message is never settled by
 * work that was begun before it came. The search passes over equal ones that somebody works on. */
struct awaited *unbacked_find(struct unbacked *u, const struct held *arrival,
                              bool (*is_untouched)(const struct held *h));

/* NULL when it is empty. */
struct awaited *unbacked_oldest(struct unbacked *u);

#endif
