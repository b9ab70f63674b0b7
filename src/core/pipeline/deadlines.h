/*
 * Keeps overtaking from using up a job's life in a priority queue. A job's *deadline* comes from the queue's TTL or its own expiration.
 * The job is *tight* once its age plus the time that the work queue needs to drain exceeds a quarter of its life.
 *
 *   - While a tight job may wait, new jobs get the last level, so that nothing more overtakes it.
 *   - A new job that is tight itself gets the first level, where nothing overtakes it and it holds no other job back.
 *     That may *save* a job which the plain queue drops, and its work then delays every later job until the queue is empty. So such
 *     jobs go first only while they delay the backlog by at most a quarter of its longest job plus 1 %. The others get the last level.
 *   - A job that could expire before any worker is free gets the last level. A classic queue sets no timer for a job that a priority
 *     has put at its head, and would deliver it late.
 *
 * So a job that has been overtaken starts in time unless the queue drains four times slower than expected. A job of a kind without
 * durations is taken to keep one slot for ever.
 *
 * A job that has overtaken may be requeued until an older one has run, which can use up its deliveries. If nothing can give it more
 * (core/forward/reprieve.h), the work queue has a *patience*. Every waiting job is then tight past a quarter of that time.
 *
 * A crash repeats the jobs that are not confirmed yet, and later jobs wait for those too. So their work is kept within 1 % of a life, or half
 * a second, for each slot. That does not hold beside other replicas, whose later jobs would overtake those that wait for a confirm.
 *
 * The module does not follow single jobs. It sums them up in a few *stretches* of consecutive jobs. The last level is served in order,
 * so the report of one of its jobs shows that all earlier stretches have started. Every error is on the safe side: a stretch is as tight
 * as its tightest job, and counts in full until all of it has started.
 *
 * Jobs that an earlier process has forwarded may have any deadline, so they count as tight. Those of other replicas count as having the
 * shortest life that is announced. A new deadline takes a moment to be heard, and until then its jobs get the first level, within
 * the same limit.
 *
 * Pure.
 */
#ifndef HARBINGER_CORE_PIPELINE_DEADLINES_H
#define HARBINGER_CORE_PIPELINE_DEADLINES_H

#include "base/mono.h"
#include "base/num.h"

#include <stdint.h>

enum { DEADLINES_PARTS = 4, DEADLINES_STRETCHES = 16 };

/* What replicas tell each other. All zero means nothing. */
struct deadlines_news {
    uint32_t shortest_ms; /* no job that can be overtaken has a shorter expiration; 0 for none */
    uint32_t work_ms;     /* of the jobs that may wait */
    uint32_t age_ms;      /* no job in the work queue is older; UINT32_MAX if that is not known */
};

struct deadlines_facts {
    uint32_t slots;   /* of all workers */
    mono_t queue_ttl; /* MONO_NEVER for none */
    mono_t patience;  /* 0 if a job may wait for an older one for any time */
    bool has_inherited;
    uint32_t n_peers;
    struct deadlines_news peers;
};

struct deadlines_job {
    mono_t lives_for;   /* MONO_NEVER if it has no deadline */
    double expected_ms; /* negative if its kind has no duration */
    uint8_t rank;       /* of its producer's priority */
};

/* The level that a job has, or must get. */
enum deadlines_place { DEADLINES_ANY, DEADLINES_FIRST, DEADLINES_LAST };

/* All zero stands for no job. */
struct deadlines_span {
    mono_t tight_at; /* the first job would be tight then if the queue needed no time to drain */
    mono_t gone_at;  /* the last one has expired by then */
};

struct deadlines_stretch {
    mono_t began_at; /* 0 if that is not known */
    uint64_t newest; /* the number of its latest job */
    uint64_t probe;  /* that of a job of the last level; 0 for none */
    uint8_t probe_rank, least_rank;
    uint32_t n_jobs, n_unknown;
    double work_ms, longest_ms; /* of its jobs with an estimate */
    double peers_ms;            /* the most work that the other replicas have announced meanwhile */
    struct deadlines_span any;  /* of its jobs with a deadline */
    struct deadlines_span behind; /* of those of them that can be overtaken */
};

/* Only deadlines.c changes the fields. */
struct deadlines {
    struct deadlines_facts facts;
    struct deadlines_stretch stretches[DEADLINES_STRETCHES]; /* oldest first */
    unsigned n;                                              /* at least 1 */
    bool knows_all;                                          /* the inherited jobs have started */
    bool has_met_deadline;                                   /* of a job that it has published */
    mono_t busy_until; /* the jobs that have started should have ended by then */
    double saved_ms;   /* the work of the jobs that may have been saved since the queue was empty */
    mono_t announced;  /* the shortest life; 0 for none */
    mono_t announced_at, announced_until;
};

void deadlines_init(struct deadlines *d);
/* Call it before each decision, and once a second. */
void deadlines_follow(struct deadlines *d, const struct deadlines_facts *facts, mono_t now);

/* Where a new job must go. */
enum deadlines_place deadlines_choose(const struct deadlines *d, struct deadlines_job job,
                                      mono_t now);

/* Whether a job with this life must wait until RabbitMQ has confirmed the jobs before it, which have this much work. */
bool deadlines_await_confirms(const struct deadlines *d, mono_t lives_for, double unconfirmed_ms);

/* Jobs have rising numbers above 0, without gaps. `was_hurried` says that only its deadline has given it the first level. */
void deadlines_published(struct deadlines *d, uint64_t number, struct deadlines_job job,
                         enum deadlines_place place, bool was_hurried, mono_t now);
/* The job has left the queue. */
void deadlines_reported(struct deadlines *d, uint64_t number, mono_t now);
/* At most the latest `n_left` jobs of this process, and none of another, are still in the queue. */
void deadlines_drained(struct deadlines *d, uint64_t n_left, mono_t now);
/* A replica that cannot be heard may be forwarding jobs, which then count as inherited. */
void deadlines_lose_sight(struct deadlines *d);

/* Whether inherited jobs may wait. */
bool deadlines_are_unseen(const struct deadlines *d);
/* Whether any job with a deadline may wait. */
bool deadlines_are_pending(const struct deadlines *d, mono_t now);
/* The same, or one that was published at any time. It may have outlasted its deadline behind others, or a worker may have returned it. */
bool deadlines_may_drop_jobs(const struct deadlines *d, mono_t now);
/* Whether a new replica would learn of the pending ones from the queue's TTL or from this one's announcement. */
bool deadlines_are_told(const struct deadlines *d, mono_t now);
/* Whether a tight job may wait. */
bool deadlines_are_tight(const struct deadlines *d, mono_t now);
/* The same if the jobs without an estimate take no time, and at most so much work waits. */
bool deadlines_are_surely_tight(const struct deadlines *d, double most_work_ms, mono_t now);
/* Whether a job could expire if each of the `n_waiting` jobs had to wait for a new one that takes `longest_ms`. */
bool deadlines_are_exposed(const struct deadlines *d, uint64_t n_waiting, double longest_ms,
                           mono_t now);
struct deadlines_news deadlines_announce(const struct deadlines *d, mono_t now);

/* Adds what another replica has announced to `all`. */
static inline void deadlines_add_news(struct deadlines_news *all, struct deadlines_news one)
{
    if (one.shortest_ms > 0 && (all->shortest_ms == 0 || one.shortest_ms < all->shortest_ms))
        all->shortest_ms = one.shortest_ms;
    all->work_ms = clamped((uint64_t)all->work_ms + one.work_ms);
    if (one.age_ms > 0 && (all->age_ms == 0 || one.age_ms < all->age_ms))
        all->age_ms = one.age_ms;
}

#endif
