#include "core/inventory/forecast.h"

#include "base/num.h"
#include "core/predict/mean_job.h"

#include <math.h>
#include <stdlib.h>

#define FOR_EACH_KIND(k, inv)                                                                  \
    for (const struct inventory_kind *(k) = (inv)->kinds; (k) < (inv)->kinds + (inv)->n_kinds; \
         (k)++)

static struct demand_cost cost_of(const struct inventory *inv, const struct inventory_kind *k)
{
    if (k->estimate_ms >= 0)
        return demand_cost_of(k->estimate_ms);
    return (struct demand_cost){fmax(inv->mean_job.work_ms, k->least_ms),
                                fmax(inv->mean_job.slots, demand_cost_of(k->least_ms).slots)};
}

/* A job of an unknown kind that stays in a worker may be a long one that runs, so it calls for a whole slot. */
static struct demand waiting_of(const struct inventory *inv, const struct inventory_kind *k)
{
    struct demand d = demand_of_waiting(k->waiting, cost_of(inv, k));
    if (k->estimate_ms < 0)
        d.slots += k->n_may_run * (1 - cost_of(inv, k).slots);
    return d;
}

/* The jobs of all kinds that share this kind's limit. */
static struct demand group_of(const struct inventory *inv, const struct inventory_kind *member)
{
    struct demand sum = {0};
    FOR_EACH_KIND (k, inv) {
        if (k->limit_group == member->limit_group) {
            demand_add(&sum, waiting_of(inv, k));
            sum.running += k->running;
        }
    }
    return sum;
}

static struct demand demand_of_kind(const struct inventory *inv, const struct inventory_kind *k)
{
    struct demand d = waiting_of(inv, k);
    if (k->limit == INVENTORY_NO_LIMIT)
        return d;
    struct demand group = group_of(inv, k);
    double room = fmax(k->limit - group.running, 0);
    if (group.slots > room)
        d.slots *= room / group.slots;
    if (k->limit == 0)
        d.work_ms = 0;
    return d;
}

struct demand forecast_own_demand(const struct inventory *inv)
{
    struct demand sum = inv->piles[INVENTORY_HERE].demand;
    sum.running = (double)inv->n_running;
    FOR_EACH_KIND (k, inv)
        demand_add(&sum, demand_of_kind(inv, k));
    return sum;
}

/* ---- the pace ---- */

#define LEAST_BUSY           0.75
#define LEAST_BUSY_IF_SHARED 0.9
/* A measured pace varies by about this factor. */
#define PACE_MARGIN 1.2
/* The pace is that of the latest seconds, or of so many of the longest jobs. */
#define PACE_OVER_MS 20000.0
enum { PACE_OVER_JOBS = 10 };

static double slots_within_limits(const struct inventory *inv, struct demand total)
{
    double n = total.waiting + total.running;
    FOR_EACH_KIND (k, inv)
        n -= fmax(k->waiting + k->running - k->limit, 0);
    return n;
}

static double longest_ms(const struct inventory *inv)
{
    double ms = 0;
    FOR_EACH_KIND (k, inv)
        if (k->n_unreported > 0 || k->waiting > 0)
            ms = fmax(ms, fmax(cost_of(inv, k).work_ms, k->longest_value_ms));
    return ms;
}

/* The jobs that have ended after some time, from the first start to the last end. */
struct span {
    mono_t first, last;
    double busy_ms, n_jobs;
};

/* A job that was not timed counts as a mean one. */
static struct span span_since(const struct inventory *inv, mono_t since)
{
    struct span s = {.first = MONO_NEVER};
    const struct recorded_job *j;
    for (uint64_t n = waits_last(inv->waits); (j = waits_job(inv->waits, n)) != NULL; n--) {
        if ((j->duration_ms < 0 && j->state != RECORDED_FINISHED) || j->ended_at <= since)
            continue;
        double ms = j->duration_ms >= 0 ? (double)j->duration_ms : inv->mean_job.work_ms;
        mono_t start = mono_max(j->ended_at - (mono_t)(ms * MONO_MS), since);
        s.first = mono_min(s.first, start);
        s.last = mono_max(s.last, j->ended_at);
        s.busy_ms += mono_to_ms(j->ended_at - start);
        s.n_jobs++;
    }
    return s;
}

/* Not every running job is seen, so unless the workers are known to be shared, each slot is granted a mean job beyond the work that is
 * known. If they are, the time before the first start and after the last end was spent elsewhere too. */
double forecast_pace(const struct inventory *inv, struct demand total, double slots,
                     mono_t staffed_at, bool is_shared)
{
    double over_ms = fmax(PACE_OVER_MS, PACE_OVER_JOBS * longest_ms(inv));
    mono_t since = mono_max(mono_max(inventory_oldest_at(inv), staffed_at),
                            inv->now - (mono_t)(over_ms * MONO_MS));
    struct span s = span_since(inv, since);
    if (s.n_jobs <= (is_shared ? 2 * slots : 0))
        return is_shared ? FORECAST_NO_PACE : 1;
    if (is_shared) {
        s.first = since;
        s.last = mono_max(s.last, inv->now - INVENTORY_REPORTS_LAG);
    }
    for (size_t i = 0; i < inv->n_listed; i++)
        s.busy_ms += fmax(mono_to_ms(s.last - mono_max(inv->running[i].started_at, s.first)), 0);
    double granted_ms = is_shared ? 0 : slots * inv->mean_job.work_ms;
    double all_ms = fmin(slots, slots_within_limits(inv, total)) * mono_to_ms(s.last - s.first);
    if (s.busy_ms + granted_ms >= (is_shared ? LEAST_BUSY_IF_SHARED : LEAST_BUSY) * all_ms)
        return 1;
    return s.busy_ms > 0 && !is_shared ? 1 / (1 + PACE_MARGIN * (all_ms / s.busy_ms - 1))
                                       : FORECAST_NO_PACE;
}

/* ---- the work ---- */

/* The recent durations between these quantiles are the usual ones. */
#define USUAL_FROM 0.05
#define USUAL_TO   0.95
/* Two means agree within this factor. */
#define AGREE 1.4
/* A sum of durations is off by at most so many standard deviations. */
#define DEVIATIONS 2
/* A bound may be off by this share. Even equal durations seem to vary nearly that much, because they are kept in bins. */
#define BOUND_OFF 0.08
/* Fewer durations may lack a kind's rare long ones. */
enum { ENOUGH_SAMPLES = 20 };
/* One duration may be above its kind's mean by this share. */
#define ONE_SAMPLE_OFF 0.3
/* A kind with this spread may have short and long parts. */
#define WIDE_SPREAD 0.7
/* If only a kind's long jobs have been seen, its mean may be this share of theirs. */
#define OF_LONG_JOBS 0.33
/* No order of the rest of a backlog changes its mean latency by a fifth. */
#define NEARLY_ALL 0.9

/* A job of an unseen kind counts as a mean one. That holds if the usual durations are alike, or if the jobs that have come just before it
 * in the same backlog have had that mean, which `sample_ms` gives unless it is negative. */
static struct figure_range unseen_job_ms(const struct inventory *inv, double sample_ms,
                                         bool is_sifted)
{
    double mean_ms = inv->mean_job.work_ms;
    struct figure_range r = figure_range_at(mean_ms);
    if (!inv->knows_durations) {
        figure_widen(&r, 0, HUGE_VAL, FIGURE_NO_DURATIONS);
        return r;
    }
    double shortest_ms = predictor_job_quantile_ms(inv->predictor, USUAL_FROM);
    bool are_alike = shortest_ms * AGREE >= mean_ms &&
                     predictor_job_quantile_ms(inv->predictor, USUAL_TO) <= mean_ms * AGREE;
    bool holds =
        sample_ms < 0 ? are_alike : sample_ms * AGREE >= mean_ms && sample_ms <= mean_ms * AGREE;
    if (!holds || is_sifted)
        figure_widen(&r, fmin(sample_ms < 0 || is_sifted ? shortest_ms : sample_ms, mean_ms),
                     HUGE_VAL, FIGURE_UNSEEN_JOBS);
    return r;
}

/* `r` counts so many jobs at their estimate already. */
static void allow_for(struct figure_range *r, double n_jobs, struct figure_range each)
{
    if (n_jobs >= 0.5 && !figure_is_narrow(each))
        figure_widen(r, fmax(r->low - n_jobs * (each.value - each.low), 0), HUGE_VAL, each.reason);
}

static bool is_new(const struct inventory_kind *k)
{
    return k->n_samples < ENOUGH_SAMPLES && k->waiting > k->n_samples;
}

/* An earlier process may have split the kind, and served its short jobs first. Its waiting jobs are then unlike those that have run. */
static bool may_be_sifted(const struct inventory *inv, const struct inventory_kind *k)
{
    bool is_old_mix =
        (k->spread > WIDE_SPREAD || is_new(k)) && k->figures.oldest_ms.is == FIGURE_AT_LEAST;
    return k->n_valued == 0 && (is_old_mix || inv->has_learned_from_leftovers);
}

/* What a pass would gain changes quickly while a kind is learned, or as the long values of a split kind come to the fore. */
static bool may_be_moved(const struct inventory *inv, const struct inventory_kind *k)
{
    return is_new(k) || may_be_sifted(inv, k) || (k->n_valued > 0 && k->spread > WIDE_SPREAD);
}

/* A pass must save a fifth of the latency. Whatever is learned, it cannot if one plain kind has nearly all the jobs and the work. */
static bool is_uniform(const struct inventory *inv, struct demand total)
{
    FOR_EACH_KIND (k, inv)
        if (k->waiting >= NEARLY_ALL * total.waiting &&
            k->waiting * k->estimate_ms >= NEARLY_ALL * total.work_ms)
            return k->spread <= WIDE_SPREAD && !may_be_moved(inv, k);
    return false;
}

/* Of the jobs that have begun, it is the long ones that still run. */
static struct figure_range job_ms(const struct inventory *inv, const struct inventory_kind *k)
{
    struct figure_range r = figure_range_at(cost_of(inv, k).work_ms);
    if (k->estimate_ms < 0)
        figure_widen(&r, k->least_ms * OF_LONG_JOBS, HUGE_VAL, FIGURE_NO_DURATIONS);
    else if (may_be_sifted(inv, k))
        figure_widen(&r, r.low * OF_LONG_JOBS, HUGE_VAL, FIGURE_VARYING);
    else if (is_new(k))
        figure_widen(&r, r.low * (1 - ONE_SAMPLE_OFF / sqrt(k->n_samples)), HUGE_VAL,
                     FIGURE_FEW_DURATIONS);
    return r;
}

/* The variance of the kind's work, from that of its mean and that of its jobs. A job whose value key tells its duration adds none. */
static double variance_of(const struct inventory_kind *k)
{
    double n =
        k->n_weighed > 0 ? k->waiting * (1 - (double)k->n_valued / k->n_weighed) : k->waiting;
    return k->n_samples > 0 ? pow(k->spread * k->own_ms, 2) * (n + n * n / k->n_samples) : 0;
}

/* By how much the work of some kinds may be off. */
struct errors {
    double variance;
    double unvalued_ms; /* the values of a split kind that have not run yet may be its long ones */
};

static void add_errors(struct errors *e, const struct inventory_kind *k)
{
    e->variance += variance_of(k);
    if (k->n_valued > 0)
        e->unvalued_ms +=
            k->waiting * (1 - (double)k->n_valued / k->n_weighed) * fmax(k->tail_ms - k->own_ms, 0);
}

static struct errors errors_of(const struct inventory_kind *k)
{
    struct errors e = {0};
    add_errors(&e, k);
    return e;
}

static void allow_for_errors(struct figure_range *r, struct errors e)
{
    double chance_ms = DEVIATIONS * sqrt(e.variance);
    if (chance_ms + e.unvalued_ms > (AGREE - 1) * r->value)
        figure_widen(r, fmax(r->low - chance_ms, 0), r->high + chance_ms + e.unvalued_ms,
                     FIGURE_VARYING);
    else if (r->value > 0)
        r->margin = fmax(chance_ms / r->value - BOUND_OFF, 0);
}

/* A job that has just begun is no waiting work. The finish is the same either way. */
static void allow_for_count(struct figure_range *r, const struct inventory *inv,
                            const struct inventory_kind *k)
{
    double ms = k->limit > 0 ? cost_of(inv, k).work_ms : 0;
    figure_widen(r, fmax(r->low - (k->waiting - k->least) * ms, 0),
                 r->high + (k->most - k->waiting) * ms, FIGURE_INSIDE_WORKERS);
}

/* The shortest known job is no limit for the unseen ones if they may expire, if kinds wait that have not run yet, or if only the longer
 * jobs of an earlier process have been learned. */
static bool may_be_shorter(const struct inventory *inv, const struct inventory_pile *p)
{
    FOR_EACH_KIND (k, inv)
        if (k->estimate_ms < 0 && k->waiting > 0)
            return true;
    return p->may_expire || inv->has_learned_from_leftovers;
}

/* Sets the piles' work, and returns that of the whole backlog. A few unseen jobs among many others are taken for mean ones. */
static struct figure_range weigh_backlog(struct inventory *inv, struct demand total)
{
    struct figure_range all = figure_range_at(total.work_ms);
    for (size_t i = 0; i < INVENTORY_PLACES; i++) {
        struct inventory_pile *p = &inv->piles[i];
        bool has_sample = i == INVENTORY_INTAKE && p->n_unseen > 0;
        struct figure_range each =
            unseen_job_ms(inv, has_sample ? inventory_sample_ms(inv) : -1, p->is_sifted);
        if (may_be_shorter(inv, p))
            figure_widen(&each, 0, HUGE_VAL, FIGURE_UNSEEN_JOBS);
        if (p->may_expire) /* no duration would tell more */
            each.reason = FIGURE_EXPIRING;
        struct figure_range own = figure_range_at(p->demand.work_ms);
        allow_for(&own, p->n_unseen, each);
        p->figures.work_ms = figure_of(own);
        if (p->n_unseen > INVENTORY_FEW * total.waiting)
            allow_for(&all, p->n_unseen, each);
    }
    struct errors errors = {0};
    FOR_EACH_KIND (k, inv) {
        if (k->limit > 0) {
            allow_for(&all, k->waiting, job_ms(inv, k));
            add_errors(&errors, k);
        }
    }
    allow_for_errors(&all, errors);
    return all;
}

/* ---- the finish ---- */

/* The share of its work that a job has left while it is too young to be listed. */
#define UNLISTED_LEFT 0.7

struct finish {
    const struct inventory *inv;
    struct forecast_facts facts;
    double left_ms[INVENTORY_RUNNING]; /* of the running jobs, rising */
    double unlisted_ms;             /* the same of those that are too young to be listed, in sum */
    double n_open_ended;            /* running jobs whose end cannot be told */
    double longest_ms, shortest_ms; /* of the waiting kinds */
    double expiring_ms;             /* see the function of that name */
    bool has_piles;                 /* with jobs that may be of any kind */
    struct figure_range work;       /* of the whole backlog */
};

static void note_running(struct finish *f)
{
    const struct inventory *inv = f->inv;
    for (size_t i = 0; i < inv->n_listed; i++) {
        const struct inventory_running *r = &inv->running[i];
        f->left_ms[i] = fmax(r->estimate_ms - mono_to_ms(inv->now - r->started_at), 0);
        f->n_open_ended += r->is_overdue || r->estimate_ms < 0;
    }
    struct inventory_unreported u = inv->unreported;
    if (u.n_begun > 0)
        f->unlisted_ms = UNLISTED_LEFT * u.begun_ms * fmin(f->facts.n_unlisted / u.n_begun, 1);
    qsort(f->left_ms, inv->n_listed, sizeof *f->left_ms, num_compare_doubles);
}

/* When the slots have done this work. Each of them joins in as its running job ends. */
static double served_in_ms(const struct finish *f, double slots, double work_ms)
{
    size_t n = f->inv->n_listed;
    double n_free = fmax(slots - (double)n, 0), sum_ms = work_ms;
    for (size_t i = 0; i < n && (n_free < 1 || f->left_ms[i] * n_free < sum_ms); i++) {
        sum_ms += f->left_ms[i];
        n_free++;
    }
    return sum_ms / n_free;
}

/* A kind is not done before its own limit allows, nor before one of its jobs has run. */
static double soonest_ms(const struct finish *f, const struct inventory_kind *k)
{
    double limited_ms = k->limit != INVENTORY_NO_LIMIT ? group_of(f->inv, k).work_ms / k->limit : 0;
    return fmax(limited_ms, served_in_ms(f, f->facts.all_slots, 0) + job_ms(f->inv, k).low);
}

/* For how long a slot may still be busy with jobs from the intake. They are of any kind, and have waited behind as many others. */
static double bypassed_ms(const struct finish *f)
{
    if (f->facts.n_bypassed <= 0 || f->facts.all_slots <= 0 || !f->inv->knows_durations)
        return 0;
    double ms = f->facts.n_bypassed / f->facts.all_slots *
                predictor_job_quantile_ms(f->inv->predictor, USUAL_TO);
    return fmin(fmax(2 * ms - mono_to_ms(f->inv->now - f->facts.bypassed_at), 0), ms);
}

/* When this work is done, although not before `floor_ms`. */
static struct figure_range time_for(const struct finish *f, double slots, struct figure_range work,
                                    double floor_ms)
{
    struct figure_range r = {fmax(served_in_ms(f, slots, work.low), floor_ms),
                             fmax(served_in_ms(f, slots, work.value), floor_ms),
                             fmax(served_in_ms(f, slots, work.high), floor_ms), work.reason,
                             work.margin};
    double n_each = (f->facts.n_uncounted + f->facts.n_unlisted) / slots + f->facts.hides_running;
    figure_widen(&r, r.low, r.high + n_each * f->longest_ms + bypassed_ms(f),
                 FIGURE_INSIDE_WORKERS);
    r.value += f->unlisted_ms / slots;
    figure_widen(&r, r.low, f->facts.pace > 0 ? r.high / f->facts.pace : HUGE_VAL,
                 FIGURE_SHARED_WORKERS);
    if (f->n_open_ended > (1 - LEAST_BUSY) * slots)
        figure_widen(&r, r.low, HUGE_VAL, FIGURE_OPEN_ENDED);
    if (f->facts.guesses_slots)
        figure_widen(&r, 0, r.high, FIGURE_GUESSED_SLOTS);
    if (f->facts.has_leavers)
        figure_widen(&r, r.low, HUGE_VAL, FIGURE_LEAVING_WORKERS);
    return r;
}

/* The kind's work if one of its jobs may expire before the backlog is done, and otherwise 0. */
static double expiring_ms(const struct finish *f, const struct inventory_kind *k)
{
    bool may_expire =
        k->expires_at != MONO_NEVER &&
        mono_to_ms(k->expires_at - f->inv->now) * f->facts.all_slots * fmax(f->facts.pace, 0) <
            f->work.high;
    return may_expire ? k->waiting * job_ms(f->inv, k).value : 0;
}

static bool is_served(const struct inventory_kind *k)
{
    return k->waiting >= 0.5 && k->limit > 0;
}

/* `r` has this work of other kinds, which is as unsure as the whole backlog's. */
static void allow_for_others(struct figure_range *r, struct figure_range all, double others_ms)
{
    if (others_ms < 1 || all.value <= 0)
        return;
    double share = fmin(others_ms / all.value, 1);
    figure_widen(r, fmax(r->low - share * (all.value - all.low), 0),
                 r->high + share * (all.high - all.value), all.reason);
    r->margin = fmax(r->margin, share * all.margin);
}

/* The work that is done by the time that the kind is. Whatever the order, that includes its own, and is at most all. */
static struct figure_range work_until_done(const struct finish *f, const struct inventory_kind *k)
{
    double own_ms = k->least * job_ms(f->inv, k).low, all_ms = f->work.high;
    struct figure_range r = figure_range_at(k->in_line_ms >= 0 ? k->in_line_ms : own_ms);
    bool is_first = f->facts.favours_short && cost_of(f->inv, k).work_ms <= f->shortest_ms;
    allow_for_errors(&r, errors_of(k));
    if (k->in_line_ms < 0)
        figure_widen(&r, own_ms, all_ms, FIGURE_LOOSE_ORDER);
    else
        allow_for_others(&r, f->work, k->in_line_ms - k->waiting * cost_of(f->inv, k).work_ms);
    if (k->in_line_ms >= 0 && k->estimate_ms >= 0)
        allow_for(&r, k->waiting, job_ms(f->inv, k));
    if (is_first && !figure_is_narrow(r))
        r.high = HUGE_VAL;
    double prefetched_ms = f->facts.n_prefetched * f->longest_ms;
    figure_widen(&r, r.low, fmin(r.high + prefetched_ms, all_ms), FIGURE_INSIDE_WORKERS);
    if (f->facts.will_sort)
        figure_widen(&r, own_ms, all_ms, FIGURE_SORTING);
    figure_widen(&r, fmax(r.low - f->expiring_ms, fmax(own_ms - expiring_ms(f, k), 0)), r.high,
                 FIGURE_EXPIRING);
    if (f->has_piles)
        figure_widen(&r, r.low, all_ms, FIGURE_UNSEEN_JOBS);
    if (!isfinite(all_ms))
        r = (struct figure_range){r.low, r.value, HUGE_VAL, f->work.reason, r.margin};
    else if (isfinite(r.high) && r.high >= all_ms)
        r.margin = f->work.margin;
    return r;
}

static struct figure done_in_ms(const struct finish *f, const struct inventory_kind *k)
{
    if (k->most < 0.5)
        return k->figures.oldest_ms; /* there is none, for the same reason */
    if (k->limit == 0 || f->facts.own_slots <= 0)
        return figure_unknown(k->limit == 0 ? FIGURE_PAUSED : FIGURE_NO_WORKERS);
    double slots = f->has_piles ? f->facts.all_slots : f->facts.own_slots;
    struct figure_range r = time_for(f, slots, work_until_done(f, k), soonest_ms(f, k));
    if (k->least < 0.5)
        figure_widen(&r, 0, r.high, FIGURE_INSIDE_WORKERS);
    return figure_of(r);
}

/* A kind's work is as sure as its count, which tally_waiting has given. */
static struct figure work_of(const struct inventory *inv, const struct inventory_kind *k)
{
    struct figure_range r = figure_range_at(k->waiting * cost_of(inv, k).work_ms);
    allow_for(&r, k->waiting, job_ms(inv, k));
    allow_for_errors(&r, errors_of(k));
    allow_for_count(&r, inv, k);
    struct figure n = k->figures.waiting;
    if (n.is == FIGURE_AT_LEAST || n.is == FIGURE_UNKNOWN)
        figure_widen(&r, fmin(r.low, fmax(n.value, 0) * job_ms(inv, k).low), HUGE_VAL, n.reason);
    return figure_of(r);
}

void forecast_finish(struct inventory *inv, struct demand total, struct forecast_facts facts)
{
    struct finish f = {.inv = inv,
                       .facts = facts,
                       .longest_ms = longest_ms(inv),
                       .shortest_ms = HUGE_VAL,
                       .has_piles = inventory_n_piled(inv, total) >= 0.5,
                       .work = weigh_backlog(inv, total)};
    double floor_ms = 0;
    bool may_pay = facts.may_sort && !is_uniform(inv, total);
    note_running(&f);
    if (facts.n_uncounted > 0 && f.longest_ms == 0) /* no kind tells what those jobs are */
        f.longest_ms =
            inv->knows_durations ? predictor_job_quantile_ms(inv->predictor, USUAL_TO) : HUGE_VAL;
    enum figure_reason why_more = inv->figures.waiting.reason;
    /* In a pass, both queues may have counted a job. */
    double twice_ms = why_more == FIGURE_SORTING ? inv->piles[INVENTORY_INTAKE].demand.work_ms : 0;
    if (why_more == FIGURE_UNCOUNTED || why_more == FIGURE_SORTING)
        figure_widen(&f.work, fmax(f.work.low - twice_ms, 0), HUGE_VAL, why_more);
    FOR_EACH_KIND (k, inv) {
        if (is_served(k) && facts.all_slots > 0) {
            f.shortest_ms = fmin(f.shortest_ms, cost_of(inv, k).work_ms);
            floor_ms = fmax(floor_ms, soonest_ms(&f, k));
            f.facts.will_sort |= may_pay && (facts.is_learning || may_be_moved(inv, k));
            f.expiring_ms += expiring_ms(&f, k);
        }
    }
    for (struct inventory_kind *k = inv->kinds; k < inv->kinds + inv->n_kinds; k++) {
        k->figures.work_ms = work_of(inv, k);
        k->figures.done_in_ms = done_in_ms(&f, k);
    }
    struct figure_range work = f.work;
    FOR_EACH_KIND (k, inv) {
        allow_for_count(&work, inv, k);
        if (k->most >= 0.5 && !is_served(k) && k->limit > 0) /* one that may wait takes that long */
            figure_widen(&f.work, f.work.low, facts.all_slots * cost_of(inv, k).work_ms,
                         FIGURE_INSIDE_WORKERS);
    }
    figure_widen(&work, work.low, work.high + facts.n_uncounted * f.longest_ms,
                 FIGURE_INSIDE_WORKERS);
    inv->figures.work_ms = figure_of(work);
    figure_widen(&f.work, fmax(f.work.low - f.expiring_ms, 0), f.work.high, FIGURE_EXPIRING);
    inv->figures.done_in_ms = work.high <= 0 ? figure_right(0)
                              : facts.all_slots <= 0
                                  ? figure_unknown(FIGURE_NO_WORKERS)
                                  : figure_of(time_for(&f, facts.all_slots, f.work, floor_ms));
}

/* ---- the ranks ---- */

static int by_work(const void *a, const void *b)
{
    const struct inventory_kind *x = *(const struct inventory_kind *const *)a;
    const struct inventory_kind *y = *(const struct inventory_kind *const *)b;
    if (x->work_ms != y->work_ms)
        return x->work_ms > y->work_ms ? -1 : 1;
    if (x->waiting != y->waiting)
        return x->waiting > y->waiting ? -1 : 1;
    return (x > y) - (x < y);
}

size_t forecast_rank_kinds(struct inventory *inv, const struct inventory_kind *out[INVENTORY_KINDS])
{
    size_t n = 0;
    for (struct inventory_kind *k = inv->kinds; k < inv->kinds + inv->n_kinds; k++) {
        k->work_ms = k->waiting * cost_of(inv, k).work_ms;
        if (fmax(k->waiting, k->figures.waiting.value) >= 0.5 || k->running > 0)
            out[n++] = k;
    }
    qsort((void *)out, n, sizeof(const struct inventory_kind *), by_work);
    return n;
}
