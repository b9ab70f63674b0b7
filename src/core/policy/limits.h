/*
 * Limits on how many messages of a kind run at once, in front of another policy.
 *
 * That policy gets only as many messages of a limited kind as could start. The others are *gated*: they wait outside it and count
 * as held back, so they are neither the budget's oldest message nor part of its backlog. They enter with their time of arrival,
 * the highest rank first, and within a rank the tenants take turns. A message that was inside when its limit fell is gated when
 * the policy picks it.
 */
#ifndef HARBINGER_CORE_POLICY_LIMITS_H
#define HARBINGER_CORE_POLICY_LIMITS_H

#include "base/text.h"
#include "core/policy/policy.h"

struct kind_limit {
    struct text kind;
    uint32_t most; /* 0 pauses the kind */
};

struct kind_usage {
    struct kind_limit limit; /* its text is valid until the limits are set again */
    uint32_t n_running, n_gated;
};

struct policy_limits_options {
    struct hb_key (*key_of)(const struct policy_msg *m, size_t *n_parent);
    struct text (*kind_of)(struct hb_key key);
};

/* Takes over `inner` with its messages. Returns NULL if memory is short; `inner` is then still the caller's. */
struct policy *policy_limits_new(struct policy *inner, const struct policy_limits_options *o);

/* The functions below take such a policy. */

/* Replaces all limits, which are copied and name each kind once. Then call policy_limits_count for each message that is handed out,
 * and then policy_limits_open. Returns false if memory is short; nothing has changed then. */
bool policy_limits_set(struct policy *p, const struct kind_limit *limits, size_t n) MUST_CHECK;
void policy_limits_count(struct policy *p, const struct policy_msg *running);
void policy_limits_open(struct policy *p);

/* Whether a message has left a gate since the previous call. */
bool policy_limits_take_news(struct policy *p);

/* The limited kinds are sorted by name. Each function returns false if there is no such kind. */
bool policy_limits_at(const struct policy *p, size_t index, struct kind_usage *out);
bool policy_limits_find(const struct policy *p, struct text kind, struct kind_usage *out);

#endif
