/* For implementers of an order of service only. An implementation embeds struct policy as its first
 * member. */
#ifndef HARBINGER_CORE_POLICY_POLICY_IMPL_H
#define HARBINGER_CORE_POLICY_POLICY_IMPL_H

#include "core/policy/policy.h"

struct policy_ops {
    const char *name;
    bool has_accounts;
    void (*free)(struct policy *p);
    bool (*admit)(struct policy *p, struct policy_msg *m, struct hb_key key,
                  size_t n_parent); /* NULL: has nothing to prepare */
    void (*place)(struct policy *p, struct policy_msg *m, mono_t at);
    void (*set_backlog_elsewhere)(struct policy *p,
                                  struct policy_backlog backlog); /* may be NULL */
    struct policy_msg *(*next)(struct policy *p, mono_t now);
    /* A policy has all of these three, or none. */
    struct policy_msg *(*next_short)(struct policy *p, unsigned short_classes, mono_t now);
    bool (*is_short)(const struct policy *p, const struct policy_msg *m, unsigned short_classes,
                     mono_t now);
    void (*idled)(struct policy *p, double ms);
    void (*put_back)(struct policy *p, struct policy_msg *m);
    void (*keep)(struct policy *p, struct policy_msg *m); /* m->is_kept has changed; may be NULL */
    void (*requeue)(struct policy *p, struct policy_msg *m, mono_t now);
    void (*remove)(struct policy *p, struct policy_msg *m);
    void (*hold)(struct policy *p, struct policy_msg *m); /* these two write m->held */
    void (*release)(struct policy *p, struct policy_msg *m);
    struct policy_msg *(*any)(const struct policy *p);
    void (*done)(struct policy *p, struct policy_msg *m, double duration_ms,
                 mono_t now); /* NULL: not interested */
    void (*drop)(struct policy *p, struct policy_msg *m,
                 mono_t now);                     /* NULL: as `done`, without a duration */
    mono_t (*tick)(struct policy *p, mono_t now); /* NULL: nothing is ever due */
    void (*estimate_again)(
        struct policy *p); /* NULL: a message keeps the estimate of its arrival */
    void (*level_stats)(const struct policy *p, unsigned level,
                        struct policy_level_stats *out); /* NULL: has no levels */
    bool (*budget)(const struct policy *p, mono_t now,
                   struct policy_budget *out); /* NULL: has none */
    const char *(*check)(const struct policy *p);
};

struct policy {
    const struct policy_ops *ops;
    size_t n_waiting, n_held; /* kept by policy.c */
};

#endif
