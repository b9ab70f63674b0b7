#include "core/pipeline/tiers.h"

#include "base/num.h"
#include "core/pipeline/overdue.h"

#include <math.h>
#include <stdlib.h>

/* Work is counted in whole units, so that an account without jobs has exactly none. */
enum { UNITS_PER_MS = 10, MEAN_OF = 2000 };

/* Higher ranks share the lines of the last of these. */
enum { N_RANKS = 33 };

struct tiers_entry {
    uint32_t work;
    uint16_t account;
    uint16_t next; /* in its line */
    uint8_t rank, level, tier;
    bool is_outstanding;
};

static_assert(TIERS_JOBS == UINT16_MAX + 1, "a job's place in the ring is its number's low bits");

/* The outstanding jobs of one priority, oldest first. */
struct tiers_line {
    uint32_t n;
    uint16_t first, last;
};

/* The outstanding jobs of one account and level. */
struct tiers_load {
    uint64_t work;
    uint32_t n[N_TIERS];
};

/* The middle tier of one rank. */
struct tiers_middle {
    uint64_t n_passed;   /* the later jobs of the top tier that have ended since it last moved */
    uint64_t stalled_at; /* the newest job's number when it last stalled, or 0 */
};

struct tiers {
    unsigned n_levels;
    unsigned n_lines; /* up to the highest that has had a job */
    uint64_t newest, n_published;
    uint64_t n_outstanding, n_in_tier[N_TIERS], work;
    unsigned n_estimates; /* up to MEAN_OF */
    double mean_work;
    struct tiers_line *lines; /* the lowest priority first */
    struct tiers_load *loads; /* n_levels for each account */
    struct overdue overdue[N_TIERS];
    struct tiers_middle middles[N_RANKS];
    struct tiers_entry ring[TIERS_JOBS];
};

struct tiers *tiers_new(unsigned n_levels)
{
    struct tiers *t = calloc(1, sizeof *t);
    if (t == NULL)
        return NULL;
    t->n_levels = n_levels;
    t->mean_work = 1;
    t->lines = calloc((size_t)n_levels * N_RANKS * N_TIERS, sizeof *t->lines);
    t->loads = calloc((size_t)n_levels * TIERS_ACCOUNTS, sizeof *t->loads);
    if (t->lines != NULL && t->loads != NULL)
        return t;
    tiers_free(t);
    return NULL;
}

void tiers_free(struct tiers *t)
{
    if (t == NULL)
        return;
    free(t->lines);
    free(t->loads);
    free(t);
}

static uint8_t rank_of(struct tiers_job job)
{
    return job.rank < N_RANKS ? job.rank : N_RANKS - 1;
}

static unsigned line_of(const struct tiers *t, const struct tiers_entry *e)
{
    return ((unsigned)e->rank * N_TIERS + e->tier + 1) * t->n_levels - 1 - e->level;
}

/* Whether the line has a job after which at least `n_later` were published. */
static bool has_older(const struct tiers *t, const struct tiers_line *line, uint64_t n_later)
{
    return line->n > 0 && (t->newest - line->first) % TIERS_JOBS >= n_later;
}

/* ---- the rule ---- */

static uint16_t account_of(struct tiers_job job)
{
    return (uint16_t)((job.tenant + job.rank) % TIERS_ACCOUNTS);
}

static struct tiers_load load_up_to(const struct tiers *t, unsigned account, unsigned level)
{
    struct tiers_load sum = {0};
    for (unsigned i = 0; i <= level; i++) {
        const struct tiers_load *load = &t->loads[account * t->n_levels + i];
        sum.work += load->work;
        for (unsigned tier = 0; tier < N_TIERS; tier++)
            sum.n[tier] += load->n[tier];
    }
    return sum;
}

/* A flood of very short jobs makes the mean job so short that any other batch would seem to be a flood too. */
static bool is_flood(const struct tiers *t, uint64_t work)
{
    return (double)work >= TIERS_FLOOD_WORK * t->mean_work && work >= t->work / TIERS_FLOOD_PART;
}

/* As has_older, for any line of a rank's middle tier. */
static bool middle_has_older(const struct tiers *t, uint8_t rank, uint64_t n_later)
{
    struct tiers_entry e = {.rank = rank, .tier = TIER_MIDDLE};
    for (; e.level < t->n_levels; e.level++)
        if (has_older(t, &t->lines[line_of(t, &e)], n_later))
            return true;
    return false;
}

static bool is_top_closed(const struct tiers *t, uint8_t rank)
{
    return middle_has_older(t, rank, t->newest - t->middles[rank].stalled_at);
}

enum tier tiers_choose(const struct tiers *t, struct tiers_job job)
{
    struct tiers_load own = load_up_to(t, account_of(job), job.level);
    if (own.n[TIER_BOTTOM] > 0)
        return TIER_BOTTOM;
    if (own.n[TIER_MIDDLE] == 0 && own.n[TIER_TOP] < TIERS_QUIET_JOBS)
        return is_top_closed(t, rank_of(job)) ? TIER_MIDDLE : TIER_TOP;
    return is_flood(t, own.work) ? TIER_BOTTOM : TIER_MIDDLE;
}

bool tiers_is_overdue(const struct tiers *t, struct tiers_job job, mono_t now)
{
    struct tiers_load own = load_up_to(t, account_of(job), t->n_levels - 1);
    unsigned chosen = tiers_choose(t, job);
    for (unsigned tier = 0; tier < chosen; tier++)
        if (own.n[tier] > 0 && overdue_is_due(&t->overdue[tier], now))
            return true;
    return overdue_is_due(&t->overdue[chosen], now);
}

bool tiers_is_above_others(const struct tiers *t, struct tiers_job job)
{
    for (unsigned tier = tiers_choose(t, job); tier-- > 0;)
        if (t->n_in_tier[tier] > 0)
            return true;
    return false;
}

/* ---- outstanding jobs ---- */

static struct tiers_load *load_of(struct tiers *t, const struct tiers_entry *e)
{
    return &t->loads[e->account * t->n_levels + e->level];
}

static void append(struct tiers *t, uint16_t place)
{
    struct tiers_entry *e = &t->ring[place];
    struct tiers_line *line = &t->lines[line_of(t, e)];
    if (line->n++ == 0)
        line->first = place;
    else
        t->ring[line->last].next = place;
    line->last = place;
    t->n_lines = maximum(t->n_lines, line_of(t, e) + 1);
    e->is_outstanding = true;
    load_of(t, e)->n[e->tier]++;
    load_of(t, e)->work += e->work;
    t->n_outstanding++;
    t->n_in_tier[e->tier]++;
    t->work += e->work;
}

static void end_first(struct tiers *t, struct tiers_line *line)
{
    struct tiers_entry *e = &t->ring[line->first];
    if (e->tier == TIER_MIDDLE)
        t->middles[e->rank].n_passed = 0;
    else if (e->tier == TIER_TOP)
        t->middles[e->rank].n_passed +=
            middle_has_older(t, e->rank, (t->newest - line->first) % TIERS_JOBS);
    line->first = e->next;
    line->n--;
    e->is_outstanding = false;
    load_of(t, e)->n[e->tier]--;
    load_of(t, e)->work -= e->work;
    t->n_outstanding--;
    t->n_in_tier[e->tier]--;
    t->work -= e->work;
}

/* Also updates the mean, which stands in for a missing estimate. */
static uint32_t weigh(struct tiers *t, double estimate_ms)
{
    if (estimate_ms < 0)
        return (uint32_t)t->mean_work;
    double work = fmin(fmax(round(estimate_ms * UNITS_PER_MS), 1), UINT32_MAX);
    t->n_estimates += t->n_estimates < MEAN_OF;
    t->mean_work += (work - t->mean_work) / t->n_estimates;
    return (uint32_t)work;
}

void tiers_published(struct tiers *t, uint64_t number, struct tiers_job job, double estimate_ms,
                     mono_t now)
{
    struct tiers_entry *e = &t->ring[number % TIERS_JOBS];
    if (e->is_outstanding) /* the oldest job of all is the first of its line */
        end_first(t, &t->lines[line_of(t, e)]);
    *e = (struct tiers_entry){.work = weigh(t, estimate_ms),
                              .account = account_of(job),
                              .rank = rank_of(job),
                              .level = job.level,
                              .tier = job.tier};
    append(t, (uint16_t)number);
    t->newest = number;
    t->n_published++;
    /* Not in end_first, because one count of the queue ends the top tier's jobs before those of the middle one. */
    if (t->middles[e->rank].n_passed >= TIERS_STALL_JOBS && !is_top_closed(t, e->rank))
        t->middles[e->rank].stalled_at = number;
    overdue_published(&t->overdue[job.tier], number, job.level == t->n_levels - 1, e->rank,
                      estimate_ms, now);
}

/* A job of the last level overtakes none of its tenant: those in lower tiers have arrived after it. */
static void charge_budgets(struct tiers *t, uint64_t number, double duration_ms)
{
    const struct tiers_entry *e = &t->ring[number % TIERS_JOBS];
    unsigned last = t->n_levels - 1;
    struct tiers_load own = load_up_to(t, e->account, last);
    for (unsigned tier = 0; tier < N_TIERS; tier++) {
        if (tier == e->tier)
            overdue_reported(&t->overdue[tier], number, duration_ms);
        else
            overdue_reported_elsewhere(&t->overdue[tier], duration_ms,
                                       tier < e->tier && e->level < last && own.n[tier] > 0);
    }
}

void tiers_reported(struct tiers *t, uint64_t number, double duration_ms)
{
    uint64_t n_later = t->newest - number;
    if (number > t->newest || n_later >= t->n_published)
        return;
    if (n_later >= TIERS_JOBS) { /* the job's tier is forgotten */
        for (unsigned tier = 0; tier < N_TIERS; tier++)
            overdue_reported(&t->overdue[tier], number, duration_ms);
        return;
    }
    charge_budgets(t, number, duration_ms);
    for (unsigned i = line_of(t, &t->ring[number % TIERS_JOBS]); i < t->n_lines; i++)
        while (has_older(t, &t->lines[i], n_later))
            end_first(t, &t->lines[i]);
}

void tiers_counted(struct tiers *t, uint64_t n_waiting, uint64_t n_unseen)
{
    for (unsigned i = t->n_lines; i-- > 0;)
        while (t->n_outstanding > n_waiting + n_unseen && has_older(t, &t->lines[i], n_unseen))
            end_first(t, &t->lines[i]);
}
