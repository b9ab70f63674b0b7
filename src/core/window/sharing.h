/*
 * Finds out whether the consumers of one worker share their handlers, and gives those that do a common window. The
 * module is pure and allocates nothing.
 *
 * The nodes form a tree: consumers, the channels that they are on, and their connection. Each node has a window
 * (window.h) that sees all jobs below it, as if they went to one consumer. A consumer without a parent is just its
 * window.
 *
 * Each member of a *group*, which is a node with children, believes that some of its jobs are running. The positions of the
 * acks among all jobs of the group test the sum of these beliefs:
 *
 *   Separate.  An ack passes more jobs than the members believe to be running. Its job has overtaken one that waits,
 *              which shared handlers do not allow. Each member's window and durations are right by themselves.
 *
 *   Shared.    The positions stay below the sum, so the members count the same handlers twice. They take waiting for
 *              running, and their windows would outbid each other. The group's window then limits them all, and gives
 *              the durations.
 *
 * Jobs of equal length end in order on separate handlers too, so the second verdict can be wrong. The group's window
 * then grows as it does for any larger pool, until the first verdict follows. The next attempt needs more evidence.
 *
 * Without a verdict, a job that was delivered behind another member's job has a duration only if no node thinks that it
 * has waited.
 *
 * RabbitMQ gives a worker one job of each queue in turn, so every short job waits for a long one. If the queues of a group differ
 * in the length of their jobs, its members get equal shares of worker time instead (start-time fair queueing). A queue of short
 * jobs rarely needs its share, so its jobs go first.
 *
 * But a queue of long jobs may need more than an equal share, and RabbitMQ's turns would give it that. So a consumer counts the
 * time that it has *ceded* to other queues since its own was last empty. If the worker could cope with that queue alone, this time
 * grows faster than the backlog. Once it would have cleared the backlog, the consumer *claims turns*: no other queue then gets more
 * jobs for each of its own than on RabbitMQ. A flood claims none until it is nearly over, so short jobs still pass it.
 *
 * Queues differ if one's jobs are more than twice as long as another's. A consumer claims turns once the ceded time covers two
 * thirds of its queue's backlog, and four of its jobs for each handler. The division has these limits:
 *
 *   - If a worker's consumers have different prefetches, the one with the larger prefetch can get fewer turns than on RabbitMQ, and
 *     fall behind.
 *   - The worker gets its whole prefetch while it has jobs of a queue in shadow mode or with proxy.narrow_windows: false.
 *   - A queue can get less than its share if its jobs take under ten round trips.
 *   - Celery with early acks needs its events for this. Its queues take turns while it keeps tasks back for a rate_limit.
 *   - It cannot be seen that separate connections share handlers, or that only some consumers of a channel do. Their durations then
 *     include the wait.
 *   - Durations are fewer or less exact with proxy.max_window, and for separate handlers whose jobs all take equally long.
 */
#ifndef HARBINGER_CORE_WINDOW_SHARING_H
#define HARBINGER_CORE_WINDOW_SHARING_H

#include "core/window/window.h"

enum { SHARING_LEVELS = 3 };

/* An unacked job. The caller owns the memory, and sets `expected`, and `kind` and `estimate` of the first flight. */
struct sharing_job {
    struct flight flights[SHARING_LEVELS]; /* in its consumer's window, and in those above */
    bool is_behind[SHARING_LEVELS]; /* another member of that group had a job at its delivery */
    mono_t expected;                /* its duration by what is known at its delivery, or 0 */
    mono_t charge;                  /* the worker time that was counted for it */
};

enum sharing_verdict { SHARING_UNKNOWN, SHARING_SEPARATE, SHARING_SHARED };

/* What a consumer's queue wants from a common window. A later value overrides the earlier ones. */
enum sharing_wish {
    WISH_ANY,    /* the order of its jobs does not matter */
    WISH_NARROW, /* it does */
    WISH_WIDE,   /* it must get its whole prefetch; this counts only while it has unacked jobs */
};

/* The acks since the latest verdict that came while several members had jobs. */
struct sharing_round {
    uint32_t n, length;
    uint64_t
        running; /* the sum, over the acks, of the jobs that the members believed to be running */
    uint64_t unacked; /* the same sum of the unacked jobs */
    bool passed;      /* a position was above that number */
};

struct sharing {
    struct window window;
    struct sharing *parent; /* or NULL */
    struct list sibling;    /* parent.members, or none */
    enum sharing_wish wish; /* the caller sets a consumer's */
    uint32_t n_compared;    /* its acks that have counted in its parent's rounds, up to a few */
    uint32_t n_passes;      /* its latest acks in a row that have passed a job of another member */
    uint64_t queues; /* the caller sets a hash of a consumer's queue; a group has their sum */

    /* The worker time of a consumer's jobs. A group has the most that a member had before one of its jobs. */
    mono_t used;
    /* The mean of a consumer's recent charges, twice, or 0. A group has the extremes among its consumers. */
    mono_t shortest, longest;

    /* For consumers. */
    mono_t ceded; /* the worker time that other queues have had since its own was last empty */
    bool claims_turns;
    uint32_t prefetch; /* at its latest ack; 0 before that */

    /* The rest is for groups. */
    struct list members;
    enum sharing_verdict verdict;
    struct sharing_round round;
    uint32_t n_rounds;      /* in a row that have looked shared */
    uint32_t rounds_needed; /* for that verdict */
    bool is_contested;      /* the latest round has had a pass */
    bool jobs_vary;         /* so much that parallel jobs would overtake each other */
    mono_t fastest;         /* the least time from a delivery to its ack */
    mono_t worked;          /* the time for which it has had unacked jobs */
    mono_t worked_at;       /* `worked` counts until then */
};

/* Whether the jobs of one queue in the group are more than twice as long as those of another. */
static inline bool sharing_queues_differ(const struct sharing *group)
{
    return group->longest > 2 * group->shortest;
}

struct sharing_backlog {
    uint32_t n_jobs;
    mono_t mean_job, ceded;
};

/* Whether a queue with this backlog claims turns on a worker with so many slots. */
bool sharing_claims_turns(struct sharing_backlog backlog, uint32_t slots);

/* The arguments are those of window_init. */
void sharing_init(struct sharing *s, uint32_t start, mono_t round_trip);
/* Makes `s` a member of a group, which adopts its unacked jobs. Join a group to its own parent first. */
void sharing_join(struct sharing *s, struct sharing *group);
/* It must have no unacked jobs and no members. */
void sharing_leave(struct sharing *s);

/* The following functions take a consumer, and work as those of window.h do. `bounds` are the consumer's. */

void sharing_assume_early_acks(struct sharing *s);
bool sharing_acks_early(const struct sharing *s);

/* Whether its own window has room, or does not count because its pool has an idle handler. */
bool sharing_has_own_room(const struct sharing *s, struct window_bounds bounds);
/* Whether the common windows above it have room. It needs room of its own too. */
bool sharing_has_room(const struct sharing *s);
/* Call it about every WINDOW_TICK while they have none. */
void sharing_tick(struct sharing *s, mono_t now);
/* The narrowest of its own window and the common ones. */
uint32_t sharing_window_size(const struct sharing *s, struct window_bounds bounds);
/* The highest group whose handlers it shares, or else the consumer itself. */
const struct sharing *sharing_pool(const struct sharing *s);
/* The job's place in that pool. */
const struct flight *sharing_flight_in_pool(const struct sharing *s, const struct sharing_job *job);
/* Whether it shares handlers that no common window protects. It needs its whole prefetch then, or the others would crowd
 * it out. */
bool sharing_is_crowded(const struct sharing *s);

/* Whether `s` must leave the worker's next job to `rival`, if that one's queue has a job. `has_room` says whether the rival
 * could take it now. The answer can change with time, so ask again about every WINDOW_TICK. */
bool sharing_yields(const struct sharing *s, const struct sharing *rival, bool has_room,
                    mono_t now);

/* The worker has just received `job` from `served`. Call it for each of its consumers, with the jobs that still wait in that
 * consumer's queue, divided by the queue's consumers and rounded up. */
void sharing_note_backlog(struct sharing *s, uint32_t n_waiting, const struct sharing *served,
                          const struct sharing_job *job);

void sharing_delivered(struct sharing *s, struct sharing_job *job, mono_t now);
mono_t sharing_acked(struct sharing *s, struct sharing_job *job, struct window_bounds bounds,
                     mono_t now);
mono_t sharing_removed(struct sharing *s, struct sharing_job *job, mono_t now);
void sharing_acked_batch(struct sharing *s, uint32_t n);

#endif
