/*
 * What the parts of the broker share. A living message waits (in the policy, and in the heap of
 * deadlines if it has one) or is in flight (has an attempt); a dead one is in the list of dead
 * letters.
 *
 *   broker.c    life, submit, withdraw, pull, tick
 *   lease.c     attempts that end by themselves, and those extended, returned or abandoned
 *   settle.c    ack, nack and reject
 *   running.c   jobs that start after their pull, or end after their ack
 *   dead.c      death, and the letters that are kept
 *   fairness.c  tenants, and limits for kinds
 *   reserving.c the slots that are kept for short jobs
 *
 * Some choices, with their reasons. The *reference* is the implementation that comes with the paper.
 *
 *   - Deadlines are exact. Each call first checks what is due, whereas the reference sweeps periodically.
 *   - A suspended message stays in its list and is skipped, so resuming it needs no search.
 *   - Ids and tokens are counters, so one lookup identifies a live attempt.
 *   - A message's owner handles its dead letter. The daemon parks jobs from the intake, and other dead letters stay here.
 *   - Aging passes count from the time when the queues were last empty, as in the reference's simulator.
 *
 * To add an order of service:
 *
 *   1. In core/policy, implement struct policy_ops from policy_impl.h, and declare the constructor in policy.h. fifo.c is the
 *      shortest example.
 *   2. Append a value to HB_ORDER_MAP in include/harbinger/broker.h, and create the policy in policy_for() in broker.c.
 *   3. Add a value to the option broker.order or policy, and map it in order_of() in config/conf_broker.c. Give it a name for
 *      /status in order_name() in proxy/held.c.
 *   4. Test it in tests/unit/core/test_policy.c. To compare it with others in the simulator, add a row to lab/sim/arms.c.
 *
 * Such an order does not apply to the sidecar, where only the level from pipeline_decide() counts.
 */
#ifndef HARBINGER_CORE_BROKER_BROKER_INTERNAL_H
#define HARBINGER_CORE_BROKER_BROKER_INTERNAL_H

#include "core/broker/history.h"
#include "core/broker/inflight.h"
#include "core/broker/owner.h"
#include "core/broker/record.h"
#include "core/broker/ttl.h"
#include "core/policy/reserve.h"

/* See reserving.c. */
struct withholding {
    bool is_on;
    uint32_t n_idle; /* slots */
    mono_t counted_until;
};

struct hb_broker {
    struct hb_broker_options options;
    struct hb_broker_events events;
    struct policy *policy;
    bool has_ranks;  /* `policy`, or the one below its limits, is from policy_ranks_new */
    bool has_limits; /* `policy` is from policy_limits_new */
    struct tenants tenants;
    unsigned longest_run;
    broker_judge *judge;
    broker_pulled *pulled;
    broker_fated *fated;
    void *judge_ctx;
    struct inflight inflight;
    struct inflight acked; /* the jobs that still run after their ack */
    double
        wait_in_worker_ms; /* a moving average of their time from delivery to ack; 0 without such jobs */
    mono_t next_due;       /* running.c looks for kept jobs that are due then */
    struct ttl ttl;
    mono_t wanted_by; /* ttl_wanted_by at the latest pull, for the policies */
    struct history history;
    struct list dead; /* the oldest first */
    mono_t now;       /* the latest seen */
    uint64_t last_id, last_token, n_skipped_ids;
    struct reserve reserve;
    uint32_t slots; /* of the workers; 0 if they are not known */
    struct withholding withholding;
    bool is_paused;
    bool came_to_wait; /* since the last call of events.available */

    /* Everything that is counted as it happens, what is there now included. waiting, held, in_flight
     * and history are not used. */
    struct hb_broker_stats count;
    uint64_t pulls[HB_LEVELS_MAX]; /* both as in struct hb_level_stats */
    double waited_ms[HB_LEVELS_MAX];
};

/* An initializer for an array of the lists of all jobs that workers have. */
#define BROKER_AT_WORKERS(b)                                                      \
    {                                                                             \
        &(b)->inflight.by_deadline, &(b)->inflight.unleased, &(b)->acked.unleased \
    }

/* Where the end of a time to live, or of a lease, was noticed. */
#define CHECKPOINT_MAP(X)                                                   \
    X(AT_PULL, "time to live over while waiting, found by a pull")          \
    X(AT_SWEEP, "time to live over while waiting, found by the sweep")      \
    X(AT_SELECTION, "time to live over while waiting, found when selected") \
    X(AT_ACK, "time to live over before its acknowledgement")               \
    X(AT_NACK, "time to live over before its failure was told")             \
    X(AT_LEASE_END, "time to live over when its lease ran out")

enum checkpoint {
#define CHECKPOINT_ENUM(name, words) name,
    CHECKPOINT_MAP(CHECKPOINT_ENUM)
#undef CHECKPOINT_ENUM
};

/* Sets the time of this call. It begins at 0, so that the difference of two times always fits, and
 * never reaches MONO_NEVER, which stands for no end. */
static inline void broker_see(struct hb_broker *b, mono_t now)
{
    if (now > b->now)
        b->now = now < MONO_NEVER ? now : MONO_NEVER - 1;
}

static inline void broker_tell_fate(const struct hb_broker *b, const struct hb_message *m,
                                    enum broker_fate fate, double duration_ms)
{
    if (b->fated != NULL)
        b->fated(b->events.ctx, m->id, m->predicted_level, fate, duration_ms, b->now);
}

/* Call it before a message that was handed out ends or comes back. */
static inline void broker_unkeep(struct hb_broker *b, struct hb_message *m)
{
    if (m->policy.is_kept)
        policy_keep(b->policy, &m->policy, false);
}

/* Ends a call: tells that messages came to wait. */
void broker_leave(struct hb_broker *b);

/* Makes sure of has_ranks. False when memory is short. */
bool broker_make_ranks(struct hb_broker *b) MUST_CHECK;

/* The order of service learns of a message before it is placed. False when memory is short. */
bool broker_admit(struct hb_broker *b, struct hb_message *m) MUST_CHECK;

/* A message that is nowhere comes to wait: as a new one, where it was before a pull (put_back), or
 * where the policy puts what has failed. */
void broker_place(struct hb_broker *b, struct hb_message *m);
void broker_put_back(struct hb_broker *b, struct hb_message *m);
void broker_requeue(struct hb_broker *b, struct hb_message *m);

/* Asks the judge about a message that has come back, or else applies max_attempts. Sets its failures. */
struct broker_retry broker_decide_retry(struct hb_broker *b, struct hb_message *m, bool failed);

/* Gives up what a living message has claimed: bytes, room among the deadlines, and its tenant. */
void broker_unclaim(struct hb_broker *b, struct hb_message *m);
/* FULL, NOMEM (nothing is claimed then) or OK. */
int broker_claim(struct hb_broker *b, uint64_t bytes, bool has_deadline);
/* Undoes broker_claim. */
static inline void broker_release_room(struct hb_broker *b, uint64_t bytes, bool has_deadline)
{
    b->count.bytes -= bytes;
    if (has_deadline)
        ttl_release(&b->ttl);
}

/* ---- lease.c ---- */

/* Ends at most one batch of attempts whose lease has run out. True when more have. */
bool broker_sweep_leases(struct hb_broker *b);

/* Looks for the attempt that a settlement means, in the order of checks of hb_broker_ack. OK with
 * *out NULL: it was settled so before. Ends an attempt whose lease has run out. */
int broker_find_attempt(struct hb_broker *b, const struct hb_settlement *s,
                        const enum history_ending *ending, struct attempt **out);

/* Ends the attempt, remembers how, and returns its message, which is nowhere then. */
struct hb_message *broker_end_attempt(struct hb_broker *b, struct attempt *a,
                                      enum history_ending ending);

/* An attempt at this message has failed: it comes to wait again, or dies. */
void broker_fail(struct hb_broker *b, struct hb_message *m, enum checkpoint where,
                 const struct hb_bytes *why);

/* ---- running.c ---- */

/* Counts the kept jobs that are due as running. Call it at `next_due`. */
void running_start_due(struct hb_broker *b);

/* ---- reserving.c ---- */

/* As policy_next, within the reserve, which must be on. */
struct policy_msg *reserving_next(struct hb_broker *b);
/* Call it before a message comes to wait, which must not be charged for earlier idle time. */
void reserving_count_idle_time(struct hb_broker *b);
/* A slot has become free, so consumers that were refused a job should pull again. */
void reserving_review(struct hb_broker *b);
/* Returns when it must be called next. */
mono_t reserving_tick(struct hb_broker *b);

/* ---- fairness.c ---- */

/* Gives a new message its tenant. False when memory is short. The other two do nothing for a message without one. */
bool fairness_join(struct hb_broker *b, struct hb_message *m, struct text name) MUST_CHECK;
void fairness_count_running(struct hb_broker *b, const struct hb_message *m, bool starts);
/* A waiting message takes the place of `old`, with another estimate. */
void fairness_replace(struct hb_broker *b, const struct hb_message *old,
                      const struct hb_message *m);
void fairness_leave(struct hb_broker *b, struct hb_message *m);

/* ---- dead.c ---- */

/* A message that is nowhere dies. `why` (may be NULL) is a text for people. */
void dead_by_ttl(struct hb_broker *b, struct hb_message *m, enum checkpoint where,
                 const struct hb_bytes *why);
void dead_by_failures(struct hb_broker *b, struct hb_message *m, const struct hb_bytes *why);
/* Its owner's, if it has one, and not counted as dead then. */
void dead_by_rejection(struct hb_broker *b, struct hb_message *m, const struct hb_bytes *why);

/* Whether the dead letters leave no room for submissions. */
bool dead_is_full(const struct hb_broker *b);

void dead_free(struct hb_broker *b);

#endif
