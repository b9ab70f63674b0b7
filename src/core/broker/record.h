/*
 * One message as the broker holds it: a single piece of memory with everything that it brought
 * along. What only a delivery needs is in struct attempt, so that a waiting message is small.
 */
#ifndef HARBINGER_CORE_BROKER_RECORD_H
#define HARBINGER_CORE_BROKER_RECORD_H

#include "base/compiler.h"
#include "core/policy/policy.h"
#include "harbinger/broker.h"

enum record_state { RECORD_WAITING, RECORD_IN_FLIGHT, RECORD_DEAD };

/* The policy's part comes first, so that the place in the order and what follows it share a cache
 * line. While the message is dead, `policy.link` is in the list of dead letters and
 * `policy.placed_at` the time of its death. */
struct hb_message {
    struct policy_msg policy;
    uint64_t id;
    uint32_t n_payload, n_headers;
    uint32_t failures, deliveries;
    uint16_t n_key, n_parent, n_details;
    uint8_t predicted_level;
    uint8_t state;       /* enum record_state */
    uint8_t dead_reason; /* enum hb_dead_reason */
    uint8_t abandoned;   /* so often since that last counted as a failure */
    bool has_owner : 1;
    bool has_deadline : 1; /* it lies behind a struct record_deadline */
    bool was_pulled : 1;
    bool predicted : 1;
    bool has_predicted_ms : 1; /* it differs from policy.estimate_ms */
    bool has_account : 1;      /* it lies behind a struct policy_account */

    /* owner, predicted_ms (each if there is one, not aligned), key, headers, payload, details */
    unsigned char bytes[];
};

/* Most messages live for ever, so only the others have this. It comes first in the message's memory. */
struct record_deadline {
    mono_t expires_at;
    uint32_t slot; /* place in the heap of deadlines + 1; 0: not in it */
};

static inline size_t record_room_before(const struct hb_message *m)
{
    return (m->has_deadline ? sizeof(struct record_deadline) : 0) +
           (m->has_account ? sizeof(struct policy_account) : 0);
}

/* The message must have one. */
static inline struct record_deadline *record_deadline(struct hb_message *m)
{
    return (void *)((char *)m - record_room_before(m));
}

static inline struct record_deadline record_deadline_or_never(const struct hb_message *m)
{
    const void *front = (const char *)m - record_room_before(m);
    return m->has_deadline ? *(const struct record_deadline *)front
                           : (struct record_deadline){MONO_NEVER, 0};
}

static inline mono_t record_expires_at(const struct hb_message *m)
{
    return record_deadline_or_never(m).expires_at;
}

static inline uint32_t record_ttl_slot(const struct hb_message *m)
{
    return record_deadline_or_never(m).slot;
}

/* The bytes that the bounds count: payload and headers. */
static inline uint64_t record_bytes(const struct hb_message *m)
{
    return (uint64_t)m->n_payload + m->n_headers;
}

static inline bool record_expired(const struct hb_message *m, mono_t now)
{
    return record_expires_at(m) <= now;
}

static inline struct hb_message *record_of(struct policy_msg *p)
{
    return CONTAINER_OF(p, struct hb_message, policy);
}

/* NULL when memory is short. Copies the submission; its id and its arrival are left to
 * the caller. A key that no predictor would take counts as none. `has_account`: as the policy says. */
struct hb_message *record_new(const struct hb_submission *s, bool has_account, mono_t expires_at);
void record_free(struct hb_message *m);

/* Appends the text to a message that nothing points at. Returns its new address; when memory is
 * short, the old one, without the text. */
struct hb_message *record_add_details(struct hb_message *m, const char *text);

/* Views into the record. */
void *record_owner(const struct hb_message *m);
struct hb_key record_key(const struct hb_message *m);
struct hb_key record_parent(const struct hb_message *m);
struct hb_bytes record_headers(const struct hb_message *m);
struct hb_bytes record_payload(const struct hb_message *m);
const char *record_details(const struct hb_message *m); /* never NULL */
/* Without a duration. */
struct hb_lesson record_lesson(const struct hb_message *m);

#endif
