/*
 * Decides whether the time until an ack may be learned as the job's duration. Pure.
 *
 * A worker also acks jobs that it has not run, such as revoked or expired Celery tasks. A hundred of those would make a long
 * kind look short, and its next jobs would go first. An *instant* ack is one that comes at once although the key's median is
 * long. It could be a cache hit too, or the kind could have become short. The pattern tells these cases apart:
 *
 *   - Skipped jobs come as one long series, which is soon over. At most its first three acks are learned.
 *   - Cache hits are mixed with real runs, and each of those ends the series. Up to a share of one half, few series exceed
 *     three. Above that share the median becomes short, and no ack counts as instant any more.
 *   - If a series lasts for a minute, or long series keep coming for a minute, the kind has changed. All of their further acks
 *     are learned.
 *
 * The paper's rule learns every ack.
 */
#ifndef HARBINGER_CORE_PREDICT_INSTANT_ACKS_H
#define HARBINGER_CORE_PREDICT_INSTANT_ACKS_H

#include "base/mono.h"

#include <harbinger/broker.h>
#include <harbinger/predictor.h>

enum { INSTANT_ACKS_SLOTS = 128 };

struct instant_series {
    uint64_t kind;                 /* the hash of its key */
    uint64_t n_learned, n_doubted; /* instant acks since the kind's last real run */
    mono_t doubted_since,
        doubted_at; /* of the latest long series, or of several in quick succession */
};

/* A zeroed struct has seen nothing. Two kinds that share a slot end each other's series, so more of their acks are learned. */
struct instant_acks {
    struct instant_series series[INSTANT_ACKS_SLOTS];
};

/* Call it for each duration that was timed by an ack, and let `p` learn the duration if the result is true. */
bool instant_acks_admit(struct instant_acks *a, const struct hb_predictor *p,
                        const struct hb_lesson *l, mono_t now);

#endif
