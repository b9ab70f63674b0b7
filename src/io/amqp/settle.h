/*
 * The deliveries of one channel that are not settled, and the settlements not sent yet.
 *
 * Held deliveries are listed in the order they came, each with whose it is and since when. Acks are
 * gathered; when they are sent, those older than every held delivery become one ack with `multiple`,
 * the rest go one by one. Nacks go first and singly, so that the multiple ack cannot cover one of them.
 *
 * A deferred requeue (settle_defer_requeue) stays among the held deliveries, so that no multiple ack
 * covers it, until settle_next_requeue takes it. Those at the front become one nack with `multiple`.
 *
 * A delivery is known by its slot and a serial number that no other one of the last 2^32 had: the
 * id of one that is gone, also with its channel, fits nothing any more.
 *
 * Pure: what to send is told to a function.
 */
#ifndef HARBINGER_IO_AMQP_SETTLE_H
#define HARBINGER_IO_AMQP_SETTLE_H

#include "base/compiler.h"
#include "base/mono.h"

#include <stddef.h>
#include <stdint.h>

/* Outcomes. */
enum { SETTLE_FULL = 1, SETTLE_STALE = 2 };

/* The last one is basic.reject with requeue. */
enum settle_verdict { SETTLE_ACK, SETTLE_NACK, SETTLE_REQUEUE, SETTLE_REJECT };

struct delivery_id {
    uint32_t slot, serial;
};

/* There is a slot for each held job, so its lists link by index, which takes less memory than pointers do. */
struct settle_slot {
    void *owner; /* these two: what settle_own said */
    mono_t since;
    uint64_t number; /* its tag, plus `base` */
    uint64_t next : 18, prev : 18;
    uint64_t source : 25; /* the subscription that delivered it; see settle_set_source */
    uint64_t held : 1;
    uint64_t verdict : 2; /* enum settle_verdict */
};

/* The first indices are the heads of the lists. DONE and NACKED are decided and not sent yet: the acks, and the others. */
enum { SLOTS_FREE, SLOTS_HELD, SLOTS_DONE, SLOTS_NACKED, SLOTS_FIRST };

struct settle {
    struct settle_slot heads[SLOTS_FIRST];
    struct settle_slot **chunks;
    uint32_t n_slots;
    uint32_t n_used; /* the slots from this one on are not initialised */
    uint64_t base;   /* the last number of the earlier channels */
    uint64_t last_number;
    uint32_t n_held;
    uint32_t n_done;     /* decided, not sent */
    uint32_t n_deferred; /* requeues that wait in `held`; not counted in n_held */
    bool urgent;         /* a nack is among them */
    bool covered;        /* no ack in `done` is older than every held delivery */
};

/* There can be 2^18 - SLOTS_FIRST slots. */
void settle_init(struct settle *s, uint32_t n_slots);
void settle_fini(struct settle *s);
/* Forgets everything: the channel is gone. */
void settle_reset(struct settle *s);

/* A delivery came. Returns 0 with its id, SETTLE_FULL or ERR_NOMEM. */
int settle_add(struct settle *s, uint64_t tag, struct delivery_id *out) MUST_CHECK;
/* Whether it is held still. */
bool settle_holds(const struct settle *s, struct delivery_id id);
/* Whose delivery it is from now on, for settle_each. It is held. */
void settle_own(struct settle *s, struct delivery_id id, void *owner, mono_t since);
/* Returns 0, or SETTLE_STALE when it is not held (any more). */
int settle_decide(struct settle *s, struct delivery_id id, enum settle_verdict verdict) MUST_CHECK;

/* Decides on a requeue that only settle_next_requeue sends. Returns as settle_decide. */
int settle_defer_requeue(struct settle *s, struct delivery_id id) MUST_CHECK;

/* Records which subscription delivered it. It is held. */
void settle_set_source(struct settle *s, struct delivery_id id, uint32_t source);
/* The deliveries that RabbitMQ still counts as unacknowledged: all, and those of one source. */
uint32_t settle_unacked(const struct settle *s);
uint32_t settle_unacked_of(const struct settle *s, uint32_t source);
/* How many sources have such deliveries. */
uint32_t settle_unacked_sources(const struct settle *s);
/* The age of the oldest unacked delivery, also if its settlement waits to be sent. One that never had an owner has the age 0. */
mono_t settle_longest_unacked(const struct settle *s, mono_t now);

/* Tells of each held delivery that has an owner, the oldest first, until `each` returns false. It may
 * settle the one that it is told of. */
void settle_each(struct settle *s, bool (*each)(void *ctx, void *owner, mono_t since), void *ctx);

struct settle_frame {
    uint64_t tag;
    bool multiple;
    enum settle_verdict verdict;
};

/* Takes the next frame to send. Returns 1 with *out, or 0 when all is sent. Call until 0. Without
 * `all` the acks stay that are newer than a held delivery. */
int settle_next(struct settle *s, bool all, struct settle_frame *out) MUST_CHECK;

/* Takes the next frame of deferred requeues. Returns 1 with *out, or 0. Without `singles` it takes only
 * a nack with `multiple`, which covers at most `batch`. Call it only after settle_next has sent everything. */
int settle_next_requeue(struct settle *s, uint32_t batch, bool singles,
                        struct settle_frame *out) MUST_CHECK;

#endif
