/*
 * The skill dial: do estimates order the work?
 *
 * Pairs of finished messages are drawn from the latest ones; a pair whose estimates differ by a whole
 * size class is right or wrong about which of the two was longer, and counts by the square root of the
 * difference: by the difference itself a heavy tail would drown all else, and by rank alone it would
 * not matter who carries the work. The weighted mean of right minus wrong is the skill. It begins at 0,
 * which makes the order first come, first served, and is believed in full after a few hundred pairs.
 *
 * What counts are estimates as they were at ingress: one made later may know more than the order did.
 * But a burst that came before anything was known teaches nothing so, be it thousands of messages. So
 * there are two dials: `ingress`, and `early` with estimates of the moment before each message's own
 * duration was learned, which is listened to as far as the other one is not sure yet.
 *
 * Each finished job is compared with four of the latest 256, and a pair counts if its estimates differ by a factor of 1.5 or more.
 * With few pairs the dial is scaled down, to half at 200 pairs. The proxy scales its budget by the dial. The sidecar keeps the order of
 * arrival below 0.5, so its early dial compares a job with up to 16 others, and trusts sooner if the differences are
 * clear. When a kind is first split by a field, a dial below 0.5 starts over (sept.c).
 * `harbinger why`, the member `policy` of /status and the metrics harbinger_sept_* show the dial.
 *
 * Two alternatives were simulated and rejected. A dial that follows how unevenly the work is spread gives a worse mean latency. The
 * early dial alone helps cold bursts, but lengthens the tails when the keys say nothing about heavy-tailed durations.
 */
#ifndef HARBINGER_CORE_PREDICT_DIAL_H
#define HARBINGER_CORE_PREDICT_DIAL_H

#include "base/rng.h"

#include <stdint.h>

/* To compare with: many enough for all common kinds of jobs, and recent enough to be of the same times. */
enum { DIAL_RING = 256 };

struct dial_entry {
    double estimate_ms, duration_ms;
};

struct dial {
    struct dial_entry ring[DIAL_RING]; /* the latest ones */
    uint64_t n;                        /* learned; the next goes to ring[n % DIAL_RING] */
    uint64_t pairs;
    double doubt;
    unsigned draws;        /* each message is compared with up to so many others */
    unsigned clear_counts; /* as so many pairs, if a clear pair is right */
    double right, weight;  /* running means: of weights with their sign, and of weights */
    struct rng rng;
};

/* `doubt`: after so many pairs, half of the skill is believed. The draws are always the same ones, so
 * that a journal can be replayed. */
void dial_init(struct dial *d, double doubt);
void dial_learned(struct dial *d, double estimate_ms, double duration_ms);

/* 0..1: how far its skill is believed, and the skill as far as that. */
double dial_trust(const struct dial *d);
double dial_value(const struct dial *d);

/* Of the two. */
double dial_of(const struct dial *ingress, const struct dial *early);

/* NULL, or words for the first broken invariant. */
const char *dial_check(const struct dial *d);

#endif
