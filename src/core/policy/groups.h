/*
 * The keys whose messages are here: for each its waiting messages in the order of arrival, and its
 * latest starts. A group lives as long as it has members, waiting or handed out.
 *
 * For the policies of this folder only.
 */
#ifndef HARBINGER_CORE_POLICY_GROUPS_H
#define HARBINGER_CORE_POLICY_GROUPS_H

#include "base/hash.h"
#include "core/policy/line.h"
#include "core/policy/sept.h"

/* How a job of the group went, or goes. */
struct group_start {
    uint64_t place;     /* of its message; 0: none */
    mono_t begins_at;   /* until about then it lies at its worker */
    double estimate_ms; /* when it was started */
    double duration_ms; /* negative: it runs, or nobody knows */
};

/* Few, so that four slow jobs at once are a majority; as in the simulations that the policy was found by. */
enum { GROUP_STARTS = 7 };

struct group_starts {
    uint64_t n; /* ever; the next goes to start[n % GROUP_STARTS] */
    struct group_start start[GROUP_STARTS];
};

struct group {
    struct group *next; /* in its bucket */
    uint64_t hash;
    size_t n_members;
    struct line line;
    uint32_t id;           /* no other group has it while this one lives */
    struct sept_work work; /* its part of the work that waits */
    uint64_t estimated_at; /* how many jobs had ended when it got its estimate */
    bool queued;
    bool is_learned;   /* its estimate changes only when one of its own jobs ends */
    bool is_untried;   /* its estimate is a guess */
    uint8_t class;     /* it is queued in */
    uint8_t own_class; /* of estimate_ms; the last one for none */
    uint16_t n_key, n_parent;
    double estimate_ms; /* by its history; negative: nothing is known */
    struct group_starts recent;
    char key[];
};

struct groups {
    struct group **buckets;
    unsigned bits;
    size_t n;
    struct hash_seed seed;

    /* By id: where a queued group stands in its heap. A heap writes many of these at a time, so they lie side by side.
     * The cell of a free id holds the next free id. */
    uint32_t *positions;
    uint32_t n_ids, free_id; /* free_id == n_ids: all are taken */
};

/* False when memory is short. */
bool groups_init(struct groups *g, uint64_t seed) MUST_CHECK;
/* No group has members any more. */
void groups_fini(struct groups *g);

/* The group of the key, made if there is none, with one member more. NULL when memory is short. */
struct group *groups_join(struct groups *g, struct hb_key key, size_t n_parent);
/* One member less. True when it was the last: the group is gone. */
bool groups_leave(struct groups *g, struct group *group);

static inline struct hb_key group_key(const struct group *g)
{
    return (struct hb_key){g->n_key > 0 ? g->key : NULL, g->n_key};
}

static inline struct hb_key group_parent(const struct group *g)
{
    return (struct hb_key){g->n_parent > 0 ? g->key : NULL, g->n_parent};
}

/* Asks the processor to load a group that will be needed soon. */
static inline void group_prefetch(const struct group *g)
{
    for (size_t at = 0; at < offsetof(struct group, recent); at += 64)
        __builtin_prefetch((const char *)g + at);
}

/* What its history says now; negative: nothing is known. */
void group_set_estimate(struct group *g, double estimate_ms);

/* A job was handed out, came back, or ended (a negative duration: nobody knows how long it took). */
void group_started(struct group *g, const struct policy_msg *m, double estimate_ms,
                   mono_t begins_at);
void group_returned(struct group *g, const struct policy_msg *m);
void group_ended(struct group *g, const struct policy_msg *m, double duration_ms);

/*
 * What its next job is expected to take. The history's estimate; but while a job of the latest
 * starts runs for longer than was expected, at least the median of those starts, each with what it
 * took or has been running for: a key that turns slow is known as slow before its first slow job
 * ends. Negative: nothing is known.
 */
double group_expects(const struct group *g, mono_t now);

#endif
