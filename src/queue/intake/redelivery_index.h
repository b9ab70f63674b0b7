/*
 * An index of the deliveries whose tags are no longer valid, because their channel was lost or they
 * were requeued for renewal. RabbitMQ redelivers these messages, and the index recognises them by
 * their content: a digest of the exchange, routing key, properties and body, without the headers
 * that a redelivery adds. Messages with the same digest are interchangeable. It does not matter
 * which of them an ack is sent for, as long as each ack stands for one job that was done.
 *
 * A delivery can be settled while it awaits redelivery. It is then freed, and its entry keeps the
 * outcome until the redelivery arrives. After an outage a whole window of identical messages can be
 * in that state, so each bucket has a second list without them, which keeps searches short.
 */
#ifndef HARBINGER_QUEUE_INTAKE_REDELIVERY_INDEX_H
#define HARBINGER_QUEUE_INTAKE_REDELIVERY_INDEX_H

#include "base/compiler.h"
#include "base/hash.h"
#include "base/list.h"
#include "queue/intake/delivery.h"

#include <stddef.h>
#include <stdint.h>

/* An entry of the index: one expected redelivery. */
struct awaited {
    struct list order, bucket, unsettled; /* `unsettled` is linked only while `delivery` is set */
    uint64_t digest[2];
    mono_t since;
    struct delivery *delivery;  /* NULL if the delivery was settled in the meantime */
    enum delivery_exit settled; /* the outcome, if `delivery` is NULL */
    /* Another consumer may have the job, so no worker here may start it. */
    bool suspended;
    uint8_t generation; /* keeps a copy and its original from matching each other */

    /* What returns.c remembers of a job that has gone back. */
    bool was_started;
    uint8_t own_count;
    uint16_t returns, failures;
    mono_t received_at, queued_at;
};

struct redelivery_index {
    struct hash_seed seed;
    struct redelivery_bucket *buckets; /* NULL before the first entry */
    struct list order;                 /* by `since`, the oldest first */
    size_t n, n_suspended, n_buckets;
};

/* The seed must be random. */
void redelivery_init(struct redelivery_index *ix, const struct hash_seed *seed, size_t n_buckets);
/* The index must be empty. A zeroed index is allowed. */
void redelivery_fini(struct redelivery_index *ix);

/* Adds the delivery and sets its awaits_redelivery. Returns the entry, or NULL if memory is short,
 * in which case the redelivery will not be recognised. */
struct awaited *redelivery_add(struct redelivery_index *ix, struct delivery *d, mono_t now);
/* Adds an entry without a delivery. Returns NULL if memory is short. */
struct awaited *redelivery_note(struct redelivery_index *ix, const struct delivery *d, mono_t now);
/* Frees the entry. If the entry has a delivery, the caller must give that a new id or free it. */
void redelivery_remove(struct redelivery_index *ix, struct awaited *a);
/* Records the outcome, detaches the delivery for the caller to free, and touches the entry. */
void redelivery_settle(struct redelivery_index *ix, struct awaited *a, enum delivery_exit how,
                       mono_t now);
/* Makes the entry the newest one, as if it had just been added. */
void redelivery_touch(struct redelivery_index *ix, struct awaited *a, mono_t now);

/* Returns the entry of which `arrival` is the redelivery, or NULL if there is none.
 *
 * Among identical entries, the oldest one whose job has not started (`is_untouched`) is preferred.
 * The message of a started job may have expired at RabbitMQ. Matching that job would then settle a
 * younger message, which would never run.
 *
 * If there is no such entry, the oldest of the other identical entries matches, but only if
 * `arrival` is flagged as redelivered. A new message is never settled by work that started before
 * it arrived. The first search has to step over identical jobs that are at workers.
 * `is_untouched` may be NULL if no entry has a delivery. */
struct awaited *redelivery_find(struct redelivery_index *ix, const struct delivery *arrival,
                                bool (*is_untouched)(const struct delivery *d));

/* A part of the delivery's digest, which is never 0. It is computed once, and kept in the delivery. */
uint32_t redelivery_print(const struct redelivery_index *ix, struct delivery *d);
/* Whether the two have the same digest and generation. */
bool redelivery_is_same(const struct redelivery_index *ix, const struct delivery *a,
                        const struct delivery *b);

/* Returns NULL if the index is empty. */
struct awaited *redelivery_oldest(struct redelivery_index *ix);
/* Removes the recorded settlements that a redelivery of this message would match. */
void redelivery_forget_settled(struct redelivery_index *ix, const struct delivery *arrival);

#endif
