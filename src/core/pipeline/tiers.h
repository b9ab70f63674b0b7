/*
 * Fair share between tenants in a priority queue, where a job cannot be moved once it is published.
 *
 * The queue has three *tiers*, each with a priority for every level. A new job's tier follows from its tenant's outstanding jobs of
 * the same or a shorter level: a few jobs stay in the top tier, a batch reaches the middle one, and a flood sinks to the bottom.
 * Longer jobs do not count, so a tenant's short jobs still overtake them. A job never gets a higher tier than one that counts.
 * Otherwise a backlog that hovers around a threshold would starve the jobs that have once crossed it.
 *
 * Quiet tenants that keep all workers busy would starve a mere batch. So if the middle tier *stalls*, the top one takes no new
 * jobs until the stalled ones have left. A flood has no such protection.
 *
 * Only publishes, reports and the queue's length are known. A report ends its job and all earlier ones of the same or a higher
 * priority, which must have left the queue. So lost reports hardly matter.
 *
 * Each tier has its own overtake budget (overdue.h). Work in a higher tier is charged to it only if the tenant has jobs in both.
 * So a tenant cannot starve its own long jobs, and a flood that is overdue demotes no quiet tenant.
 *
 * Memory is fixed: only the latest TIERS_JOBS jobs count, and tenants are hashed into TIERS_ACCOUNTS accounts. Pure.
 *
 * With three levels, the bottom tier has the priorities 0 to 2, the middle one 3 to 5, and the top one 6 to 8. A classic work queue thus
 * needs x-max-priority 8. Behind an intake with priorities it needs nine for each of those, so an intake's 10 becomes 98. With one level
 * the usual 2 is enough, but short jobs do not go first. A work queue that the proxy has created has too few. Behind a quorum intake on
 * RabbitMQ 4.3, only the priorities 0 and 4 and jobs without one get tiers, and the priorities from 15 on are served alike. A work queue
 * with too few priorities keeps its levels and ignores tenants, which the daemon logs as work.differs with the rule `tenants`.
 * config/work_priority.h computes the numbers.
 *
 * The sidecar must choose the priorities itself. So it refuses fair.tenant together with work.priorities or
 * work.respect_priority `always` or `nonzero`. It reports the rule `tenants` instead if the queue only inherits the option, or has a
 * single active consumer.
 *
 * The design has these consequences:
 *
 *   - The counts take about 1 MiB for each queue. One tenant in 4,096 shares a flood's account, and so its tier. No names are kept, so
 *     only the proxy lists tenants.
 *   - Two floods share the bottom tier as they would without tenants.
 *   - A burst of several equal tenants gains less, because long jobs in a higher tier go before short ones in a lower tier.
 *   - The queue's length corrects the counts once a second, so a single daemon needs no reports for them.
 *   - Each replica counts the jobs that it has forwarded, so each grants the 16 and the 512 jobs.
 *   - After a restart, or a reload that sets fair.tenant, the waiting jobs keep their priorities and are not counted. New jobs overtake
 *     an old flood until they are a flood themselves.
 *   - In shadow mode and without fair.tenant, new jobs get the bottom tier.
 *   - While a job is overdue, a new job gets the last level if it belongs in that job's tier, or if its tenant has sunk to that tier.
 *   - The new jobs that join a stalled middle tier can be overtaken in their turn.
 *   - A new kind's trial jobs count as jobs of the first level, and its other jobs as jobs of the last.
 */
#ifndef HARBINGER_CORE_PIPELINE_TIERS_H
#define HARBINGER_CORE_PIPELINE_TIERS_H

#include "base/compiler.h"
#include "base/mono.h"

#include <stdint.h>

/* Without fair share, all jobs have the bottom tier. */
enum tier { TIER_BOTTOM, TIER_MIDDLE, TIER_TOP, N_TIERS };

enum {
    TIERS_QUIET_JOBS = 16,  /* a tenant with fewer jobs is in the top tier */
    TIERS_FLOOD_WORK = 512, /* a flood has the work of so many mean jobs, */
    TIERS_FLOOD_PART = 16,  /* and one part in so many of all outstanding work */
    TIERS_STALL_JOBS = 512, /* the middle tier stalls if so many in a row overtake it */
    TIERS_JOBS = 1 << 16,
    TIERS_ACCOUNTS = 4096,
};

struct tiers_job {
    uint32_t tenant; /* a hash of its name */
    uint8_t rank;    /* its producer's priority; a tenant has an account for each */
    uint8_t level;
    uint8_t tier;
};

struct tiers;

/* Returns NULL if memory is short. */
struct tiers *tiers_new(unsigned n_levels) MUST_CHECK;
void tiers_free(struct tiers *t);

/* Returns the tier for a job of this tenant, rank and level. */
enum tier tiers_choose(const struct tiers *t, struct tiers_job job);
/* Whether the job must take the last level instead, because it would overtake a job that is overdue. */
bool tiers_is_overdue(const struct tiers *t, struct tiers_job job, mono_t now);
/* Whether the job belongs in a higher tier than some outstanding jobs. */
bool tiers_is_above_others(const struct tiers *t, struct tiers_job job);

/* Jobs are numbered without gaps, from any number above 0. `estimate_ms` is negative if there is none. */
void tiers_published(struct tiers *t, uint64_t number, struct tiers_job job, double estimate_ms,
                     mono_t now);
/* An attempt has ended. `duration_ms` is negative if it is not known. */
void tiers_reported(struct tiers *t, uint64_t number, double duration_ms);
/* The queue has `n_waiting` jobs, of any publisher, and may not have had the latest `n_unseen` yet. Outstanding jobs beyond
 * that are ended in the queue's order. They run, have expired or were purged, or their workers do not report. */
void tiers_counted(struct tiers *t, uint64_t n_waiting, uint64_t n_unseen);

#endif
