/* What the daemon needs from the broker beyond its public interface, in order to keep the rules of the queue that
 * owns the messages. */
#ifndef HARBINGER_CORE_BROKER_OWNER_H
#define HARBINGER_CORE_BROKER_OWNER_H

#include "core/policy/limits.h"
#include "core/policy/tenants.h"

#include <harbinger/broker.h>

/* As hb_broker_submit. A message of a higher rank is served before all of lower ranks. */
int broker_submit_ranked(struct hb_broker *b, const struct hb_submission *s, uint8_t rank,
                         int64_t now, uint64_t *id, struct hb_message **message);

/* What the owner knows of a message beyond struct hb_submission. */
struct broker_extras {
    /* It first arrived so long ago, and has waited elsewhere since. It takes its place by that arrival, and its wait
     * counts from then. Its time to live counts from now. */
    int64_t waited_for;
    uint8_t rank;
    struct text tenant; /* within a rank, tenants share the workers equally; it may be empty */
    bool is_guess;      /* its estimate does not come from durations of its own key */
};

int broker_submit_with(struct hb_broker *b, const struct hb_submission *s,
                       struct broker_extras extras, int64_t now, uint64_t *id,
                       struct hb_message **message);

/* Gives a waiting message with an owner the key, the level and the estimates of `s`. It keeps its id, its arrival and its
 * deadline. Returns its new handle, or the old one if it is held back, has a limit, has been pulled, or memory is short. */
struct hb_message *broker_change_key(struct hb_broker *b, struct hb_message *old,
                                     struct hb_submission s, bool is_guess) MUST_CHECK;

/* Returns the next id, for a job that is served elsewhere. No message gets it. */
uint64_t broker_skip_id(struct hb_broker *b);

/* Tells the order of service about jobs that wait outside the broker: how many have no estimate, and the sum of the
 * others' estimates. The values hold until the next call. */
void broker_set_backlog_elsewhere(struct hb_broker *b, uint64_t n_unknown, double known_work_ms);
/* See policy_ranks_options.longest_run. */
void broker_limit_rank_runs(struct hb_broker *b, unsigned longest_run);

/* While it is paused, a pull finds no message. Everything else goes on. */
void broker_pause(struct hb_broker *b, bool is_paused);
/* Whether a message waits that is neither paused nor held back. */
bool broker_has_next(const struct hb_broker *b);

const struct tenants *broker_tenants(const struct hb_broker *b);

/* As hb_broker_keep, but the job counts as running from `due_at` on. */
void broker_keep_until(struct hb_broker *b, const struct hb_delivery *d, int64_t due_at);

/* Call it with `goes_on` right before the ack of a job that the worker has only begun. The job then counts as running until a
 * call without `goes_on`. Other calls do nothing, and so does one for a job without an owner or while memory is short. */
void broker_follow_run(struct hb_broker *b, uint64_t id, bool goes_on, int64_t now);

/* Replaces the limits on how many messages of a kind run at once. The messages that wait for a limit count as held back.
 * `kind_of` must be the same in every call. Returns HB_BROKER_OK, or NOMEM if nothing has changed. */
int broker_set_limits(struct hb_broker *b, const struct kind_limit *limits, size_t n,
                      struct text (*kind_of)(struct hb_key key)) MUST_CHECK;
/* Whether a waiting message waits for its kind's limit. */
bool broker_is_gated(const struct hb_message *m);
/* As policy_limits_at and policy_limits_find. */
bool broker_limit_at(const struct hb_broker *b, size_t index, struct kind_usage *out);
bool broker_limit_of(const struct hb_broker *b, struct text kind, struct kind_usage *out);

enum { BROKER_RESERVE_AUTO = -1 };

/*
 * Keeps slots for short jobs (docs/proxy.md). `wanted` is 0, a number of slots or BROKER_RESERVE_AUTO. `slots` is how many
 * jobs the workers can run at once; with 0, nothing is kept. Both hold until the next call. Only HB_ORDER_SEPT has a reserve.
 *
 * A pull can then return HB_BROKER_EMPTY although jobs wait. Pull again after the event `available`. It may come from
 * hb_broker_tick, whose result includes the time at which the reserve may be lent.
 */
void broker_set_reserve(struct hb_broker *b, int wanted, uint32_t slots);

/* Whether a consumer with so many slots must get no job now. That is so while slots are kept and long jobs hold all of its
 * own, because the job would wait inside it. */
bool broker_passes_over(struct hb_broker *b, uint64_t consumer, uint32_t slots, int64_t now);

struct broker_reserve {
    const char *state; /* static text: "off", "kept", or why no slot is kept */
    uint32_t slots, kept;
    double short_below_ms;
};

struct broker_reserve broker_reserve(const struct hb_broker *b, int64_t now);

/* Reorders the waiting messages after the predictor has learned from jobs that ran elsewhere. */
void broker_estimate_again(struct hb_broker *b);

/* A message as an inventory sees it. Its key is valid until the broker is changed. */
struct broker_job {
    uint64_t id;
    struct hb_key key;
    int64_t arrived_at;
    int64_t pulled_at; /* this and `consumer` are set only while it is in flight */
    uint64_t consumer;
    void *owner; /* the same; NULL if it has none */
};

struct broker_job broker_job_of(const struct hb_message *m);
/* Returns false unless the message is in flight. */
bool broker_find_job(const struct hb_broker *b, uint64_t id, struct broker_job *out);
/* `each` must not call the broker. */
void broker_each_in_flight(const struct hb_broker *b,
                           void (*each)(void *ctx, const struct broker_job *job), void *ctx);

/* The owner of a delivery that is in flight, or NULL. */
void *broker_owner_of(struct hb_broker *b, const struct hb_settlement *s);

/* Ends a delivery whose retry is the owner's business, and withdraws the message without an `ended` event. `failed` says
 * whether the attempt counts as by hb_broker_nack or as by hb_broker_return. The results are those of hb_broker_return. */
int broker_hand_back(struct hb_broker *b, const struct hb_settlement *s, bool failed, int64_t now);

/* What becomes of a message that comes back from a consumer. */
struct broker_retry {
    uint32_t failures; /* its failed attempts from now on */
    bool dies;         /* it has no attempt left; only after a failure */
    bool keeps_place;  /* after a failure, it goes where it was and not where the policy puts it */
    bool held;         /* as by hb_broker_hold */
};

/* Decides for messages with an owner, in place of max_attempts. `failed` is false if the delivery was merely
 * returned. The function must not call the broker. */
typedef struct broker_retry broker_judge(void *ctx, void *owner, bool failed);
void broker_set_judge(struct hb_broker *b, broker_judge *judge, void *ctx);

/* Is called with the judge's context when a message with an owner is handed out. It must not call the broker. */
typedef void broker_pulled(void *ctx, void *owner);
void broker_on_pull(struct hb_broker *b, broker_pulled *pulled);

/* What has become of an attempt, or of a message without one. */
enum broker_fate { BROKER_ACKED, BROKER_FAILED, BROKER_OVERRAN, BROKER_DIED, BROKER_WITHDRAWN };

/* Is called with the context of the broker's events, for messages with and without an owner. `duration_ms` is
 * negative if it is not known. The function must not call the broker. */
typedef void broker_fated(void *ctx, uint64_t id, unsigned predicted_level, enum broker_fate fate,
                          double duration_ms, int64_t now);
void broker_on_fate(struct hb_broker *b, broker_fated *fated);

#endif
