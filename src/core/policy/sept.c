#include "core/policy/sept.h"

#include <math.h>

/* Later messages may delay the oldest by this share of the time that the backlog takes (sept.h). */
#define BACKLOG_SHARE 0.45

/* While jobs keep coming, a backlog adds at most this share of the oldest message's wait to its own limit. */
#define FLOOD_SHARE 0.5

/* A backlog begins to count as a burst when the mean wait in it is this share of the longest. Steady arrivals give a half. */
#define BURST_FROM 0.7

/* How many durations the mean job remembers. */
#define MEAN_MEMORY 2000

struct policy *policy_sept_new(const struct policy_sept_options *o)
{
    return o->by_levels ? sept_by_levels_new(o) : sept_by_keys_new(o);
}

void sept_init(struct sept *s, const struct policy_ops *ops, const struct policy_sept_options *o)
{
    s->policy.ops = ops;
    s->o = *o;
    budget_init(&s->budget, o->patience, o->own_share, o->grace);
    s->budget.workers = o->workers;
}

static double cost_ms(const struct sept *s, double estimate_ms)
{
    return hb_workload_cost_ms(s->o.workload, estimate_ms > 0 ? estimate_ms : 0);
}

/* 1 if all waiting messages arrived together, and 0 if they are spread over the oldest one's wait. */
static double burstiness(const struct sept *s, mono_t now)
{
    uint64_t now_us = (uint64_t)(now / MONO_US);
    mono_t longest_us = (now - s->budget.oldest->arrived_at) / MONO_US;
    double mean_us =
        (double)(int64_t)(s->n_waiting * now_us - s->arrivals_us) / (double)s->n_waiting;
    return longest_us > 0 ? fmax(mean_us / (double)longest_us - BURST_FROM, 0) / (1 - BURST_FROM)
                          : 1;
}

/* How much of the waiting messages' estimates is believed. An estimate that is far too long is corrected only when such
 * jobs run, and a budget that grew with it would keep them waiting for as long as more arrive. So a message counts for
 * no more than a mean job. A burst cannot feed on itself in this way, and counts in full. */
static double credit(const struct sept *s, mono_t now)
{
    double known_ms = (double)s->work.known_us / 1000;
    double by_mean_ms = ((double)s->n_waiting - (double)s->work.n_unknown) * s->mean_ms;
    return known_ms > by_mean_ms ? fmin(fmax(by_mean_ms / known_ms, burstiness(s, now)), 1) : 1;
}

/* The work that waits, here and elsewhere, if so much of its estimates is believed. */
static double waiting_work_ms(const struct sept *s, double believed)
{
    double n_unknown = (double)s->work.n_unknown + (double)s->elsewhere.n_unknown;
    double known_ms = (double)s->work.known_us / 1000 + s->elsewhere.known_work_ms;
    return believed * known_ms + n_unknown * s->mean_ms;
}

/* How long the workers need for it. */
static double backlog_ms(const struct sept *s, mono_t now)
{
    return waiting_work_ms(s, credit(s, now)) / budget_workers(&s->budget);
}

/* The oldest message's budget is the larger of these two limits. */
static double own_limit_ms(const struct sept *s, double estimate_ms, double dial, mono_t now)
{
    return budget_limit_ms(&s->budget, cost_ms(s, estimate_ms), dial, now);
}

/* A flood deepens the backlog for as long as it lasts, so only a burst's backlog counts in full. */
static double backlog_limit_ms(const struct sept *s, double own_ms, double dial, mono_t now)
{
    double limit_ms = dial * BACKLOG_SHARE * backlog_ms(s, now);
    double waited_ms = mono_to_ms(now - s->budget.oldest->arrived_at);
    return fmin(limit_ms, own_ms + FLOOD_SHARE * waited_ms + burstiness(s, now) * limit_ms);
}

bool sept_budget(const struct sept *s, double estimate_ms, mono_t now, struct policy_budget *out)
{
    const struct budget *b = &s->budget;
    if (b->oldest == NULL)
        return false;
    double dial = hb_workload_dial(s->o.workload);
    double own_ms = own_limit_ms(s, estimate_ms, dial, now);
    *out = (struct policy_budget){
        .waited_ms = mono_to_ms(now - b->oldest->arrived_at),
        .delay_ms = budget_delay_ms(b),
        .limit_ms = fmax(own_ms, backlog_limit_ms(s, own_ms, dial, now)),
        .workers = budget_workers(b),
        .own_limit_ms = own_ms,
        .waiting_work_ms = waiting_work_ms(s, 1),
    };
    return true;
}

/* A job without an estimate may keep its worker for ever. The order by levels keeps no estimates. */
static bool has_time_to_spare(const struct sept *s, mono_t now)
{
    if (s->o.wanted_by == NULL || *s->o.wanted_by == MONO_NEVER)
        return true;
    double free_workers = budget_workers(&s->budget) - (double)s->work.n_unknown;
    double work_ms = waiting_work_ms(s, 1) + (double)s->budget.in_hand_us / 1000;
    return !s->o.by_levels && free_workers > 0 &&
           work_ms / free_workers < mono_to_ms(*s->o.wanted_by - now);
}

bool sept_is_due(const struct sept *s, double estimate_ms, mono_t now)
{
    double dial = hb_workload_dial(s->o.workload);
    if (dial <= 0 || !has_time_to_spare(s, now))
        return true;
    if (s->budget.later == 0)
        return false;
    double delay_ms = budget_delay_ms(&s->budget);
    double own_ms = own_limit_ms(s, estimate_ms, dial, now);
    return delay_ms > own_ms && delay_ms > backlog_limit_ms(s, own_ms, dial, now);
}

/* ---- the ways of a message ---- */

static void begin_waiting(struct sept *s, const struct policy_msg *m)
{
    s->waiting[m->level]++;
    s->n_waiting++;
    s->arrivals_us += (uint64_t)(m->arrived_at / MONO_US);
}

static void end_waiting(struct sept *s, const struct policy_msg *m)
{
    s->waiting[m->level]--;
    s->n_waiting--;
    s->arrivals_us -= (uint64_t)(m->arrived_at / MONO_US);
}

void sept_arrived(struct sept *s, struct policy_msg *m, mono_t now)
{
    if (now > s->now)
        s->now = now;
    budget_arrive(&s->budget, m);
    begin_waiting(s, m);
}

void sept_started(struct sept *s, struct policy_msg *m, double estimate_ms, mono_t now)
{
    s->now = now;
    budget_start(&s->budget, m, cost_ms(s, estimate_ms), now);
    end_waiting(s, m);
}

void sept_undone(struct sept *s, struct policy_msg *m)
{
    budget_undo(&s->budget, m);
    begin_waiting(s, m);
}

void sept_failed(struct sept *s, struct policy_msg *m, mono_t now)
{
    s->now = now;
    sept_undone(s, m);
}

void sept_ended(struct sept *s, struct policy_msg *m, double duration_ms, mono_t now)
{
    s->now = now;
    if (duration_ms >= 0) {
        s->n_durations += s->n_durations < MEAN_MEMORY;
        s->mean_ms += ((double)budget_us(duration_ms) / 1000 - s->mean_ms) / s->n_durations;
    }
    budget_end(&s->budget, m, duration_ms, now);
}

void sept_removed(struct sept *s, struct policy_msg *m)
{
    budget_remove(&s->budget, m);
    end_waiting(s, m);
}

void sept_set_backlog_elsewhere(struct policy *p, struct policy_backlog backlog)
{
    ((struct sept *)p)->elsewhere = backlog;
}

void sept_keep(struct policy *p, struct policy_msg *m)
{
    if (m->is_kept)
        budget_keep(&((struct sept *)p)->budget, m);
}

/* ---- what goes on ---- */

struct policy_msg *sept_any(const struct policy *p)
{
    const struct budget *b = &((const struct sept *)p)->budget;
    return b->oldest != NULL ? b->oldest : budget_any(b);
}

void sept_level_stats(const struct policy *p, unsigned level, struct policy_level_stats *out)
{
    const struct sept *s = (const struct sept *)p;
    const struct policy_msg *oldest = s->budget.oldest;
    *out = (struct policy_level_stats){
        .waiting = s->waiting[level],
        .front = oldest != NULL && oldest->level == level ? oldest : NULL,
    };
}
