/*
 * The overtake budget: how long the message that came first has been delayed by later ones, and
 * whether that is still within what it may be.
 *
 * All messages that are here, waiting or handed out, stand in the order of their arrival. `oldest` is
 * the first that waits and can be served. `later` is the work that has overtaken it: the cost of what
 * came later and was handed out before it. For a message that is being handled that is its expected
 * cost; once it is done, what it took, and more where workers take some ahead (see below). Work of
 * messages that are gone is kept by the message that came next before them (its `behind`), so that it
 * is counted exactly as long as somebody waits whom it has overtaken.
 *
 * Divided by the number of workers, `later` is the delay. While it is within the budget the oldest
 * may be overtaken. A message that comes back stands where it stood, and the accounts are as if it
 * had never been handed out.
 *
 * A message that has waited elsewhere enters the order in the middle. It takes over a part of its
 * predecessor's `behind`, as if that work had arrived evenly between its two neighbours.
 *
 * Workers are counted by the messages in hand. But a worker has a message for longer than it works on
 * it when it takes some ahead, and when the next one is a round trip away. By as much, less work is
 * done at a time than there are messages in hand, and what a message took counts for more. It does so
 * once, when it is done: short jobs must not change what long ones before them have cost.
 *
 * Work is counted in whole microseconds: sums are exact, in any order. Time spent: O(1) for
 * everything, but for passing over the messages in hand between the oldest and the next.
 *
 * The number of workers is the most messages that were in hand at once during the last 30 to 60 s, so it follows changes. A number
 * that is wrong by a factor of two acts like half or twice the patience. The correction for prefetching leaves out failed attempts,
 * because one that hung would make all jobs look expensive. sept.h has the size of the budget, and the bound that follows from it.
 *
 * For the policies of this folder only.
 */
#ifndef HARBINGER_CORE_POLICY_BUDGET_H
#define HARBINGER_CORE_POLICY_BUDGET_H

#include "core/policy/fingers.h"
#include "core/policy/policy.h"

#define BUDGET_COST_MIN_MS 1e-3 /* or a flood of what takes no time to speak of would be free */
#define BUDGET_COST_MAX_MS 1e9  /* 11 days; a million of them still fit the sums */

struct budget {
    double patience, own_share;
    mono_t grace;

    uint32_t workers; /* 0: not told */

    struct list arrivals; /* struct policy_account by `arrival` */
    struct policy_msg *oldest;
    uint64_t n_arrived;
    uint64_t later;   /* us */
    mono_t newest_at; /* the latest arrival so far */
    struct fingers fingers;

    /* The last message to leave the front of `arrivals`. It stands in for the predecessor of a new first one. */
    mono_t left_at;
    uint64_t left_behind;

    /* The number of workers is not told: it is the most that were in hand at once during this
     * period and the one before. */
    size_t in_hand, peak, peak_before;
    uint64_t in_hand_us; /* what those messages are expected to cost */
    mono_t period_ends_at;

    /* Of messages that ended lately: their work, how long they were in hand, and the most that one was in hand beyond its work; us. */
    double worked, occupied, longest_wait;
};

void budget_init(struct budget *b, double patience, double own_share, mono_t grace);

/* A cost as it is counted: in whole microseconds, and within the limits above. */
static inline uint64_t budget_us(double ms)
{
    if (!(ms > BUDGET_COST_MIN_MS))
        ms = BUDGET_COST_MIN_MS;
    return (uint64_t)(int64_t)((ms < BUDGET_COST_MAX_MS ? ms : BUDGET_COST_MAX_MS) * 1000);
}

/* A new message: writes m->place. */
void budget_arrive(struct budget *b, struct policy_msg *m);

/* A waiting message is handed out, at this expected cost. */
void budget_start(struct budget *b, struct policy_msg *m, double cost_ms, mono_t now);
/* Its worker keeps it until later: nobody works on it, and when it is due it runs whoever waits. So it
 * costs nothing, and is in nobody's hand. */
void budget_keep(struct budget *b, struct policy_msg *m);
/* It comes back, to wait. */
void budget_undo(struct budget *b, struct policy_msg *m);
/* It leaves; a negative duration: it is counted as expected. */
void budget_end(struct budget *b, struct policy_msg *m, double duration_ms, mono_t now);

/* Its last attempt has failed: it leaves, counted as expected. For how long it was in hand says nothing of others: it may
 * have hung. */
void budget_drop(struct budget *b, struct policy_msg *m);

/* Slots were left idle for this long in all. It counts as work that came after every message that is here. */
void budget_idle(struct budget *b, double ms);

/* A waiting message leaves. */
void budget_remove(struct budget *b, struct policy_msg *m);

/* A waiting message is not to be served any more, or is again. m->held is as it was before. */
void budget_hold(struct budget *b, struct policy_msg *m);
void budget_release(struct budget *b, struct policy_msg *m);

/* How long a message may wait inside its worker, in whole ms. The mean would be too short for one that follows long jobs. */
mono_t budget_lies_for(const struct budget *b);

/* The workers that are counted with: at least 1. */
double budget_workers(const struct budget *b);

/* How long the oldest has been delayed, and how long it may be, in ms. `dial` is 0..1: at 0 it may
 * not be overtaken at all. There is an oldest. */
double budget_delay_ms(const struct budget *b);
double budget_limit_ms(const struct budget *b, double cost_ms, double dial, mono_t now);

/* The oldest that waits, held back or not; NULL: none does. */
struct policy_msg *budget_any(const struct budget *b);

/* NULL, or words for the first broken invariant. */
const char *budget_check(const struct budget *b);

#endif
