#include "core/inventory/tally.h"

#include <math.h>

/* A count is right if its limits are within this share of it. */
#define CLOSE 0.08

static bool has_jobs(const struct inventory_pile *p)
{
    return p->demand.waiting >= 0.5;
}

/* Whether a count of `n` would be wrong if it lacked so many. */
static bool matters(double n_more, double n)
{
    return n_more >= 0.5 && n_more > INVENTORY_FEW * n;
}

/* An arrival is no earlier than `earliest`, and no later than `latest`. Any of the three may be MONO_NEVER, for no job. */
struct arrival {
    mono_t earliest, likely, latest;
};

static double age_ms(const struct inventory *inv, mono_t since)
{
    return since != MONO_NEVER ? mono_to_ms(mono_max(inv->now - since, 0)) : 0;
}

/* `doubt` is the reason why other jobs may be older, if there is one. */
static struct figure age_of(const struct inventory *inv, struct arrival a, mono_t unwatched_until,
                            enum figure_reason doubt)
{
    if (doubt == FIGURE_NO_REASON && (a.earliest == MONO_NEVER || a.earliest <= unwatched_until))
        doubt = FIGURE_UNWATCHED;
    if (doubt != FIGURE_NO_REASON)
        return figure_at_least(age_ms(inv, a.latest), doubt);
    struct figure_range r = figure_range_at(age_ms(inv, a.likely));
    figure_widen(&r, age_ms(inv, a.latest), age_ms(inv, a.earliest), FIGURE_INSIDE_WORKERS);
    return figure_of(r);
}

/* `doubt` is the reason why there may be more than `most`, if there is one. */
static struct figure count_of(double least, double n, double most, enum figure_reason doubt)
{
    if (doubt != FIGURE_NO_REASON)
        return figure_at_least(least, doubt);
    double shown = round(n);
    return round(most) - shown <= CLOSE * shown && shown - round(least) <= CLOSE * shown
               ? figure_right(n)
               : figure_at_most(most, FIGURE_INSIDE_WORKERS);
}

/* The jobs in the intake and those on their way from there have come after all others, unless a pass has moved them. */
static enum figure_reason why_others_may_be_older(const struct inventory *inv,
                                                  struct tally_doubts doubts)
{
    if (doubts.is_sorting)
        return FIGURE_SORTING;
    if (doubts.is_uncounted)
        return FIGURE_UNCOUNTED;
    if (doubts.may_hide_older)
        return FIGURE_INSIDE_WORKERS;
    if (doubts.has_leavers && inv->n_listed > 0)
        return FIGURE_LEAVING_WORKERS;
    if (inv->has_expired)
        return FIGURE_EXPIRING;
    bool has_others = has_jobs(&inv->piles[INVENTORY_WORK_QUEUE]) ||
                      has_jobs(&inv->piles[INVENTORY_SPILLED]) ||
                      has_jobs(&inv->piles[INVENTORY_REPLICAS]);
    return has_others ? FIGURE_UNSEEN_JOBS : FIGURE_NO_REASON;
}

/* Any of the jobs that have just begun may be of this kind. */
static void limit_kind(const struct inventory *inv, struct inventory_kind *k, struct demand total,
                       struct tally_doubts doubts)
{
    double n_untold = fmin(k->n_unreported, k->n_possible + doubts.n_more + doubts.n_swapped);
    k->most = fmax(fmin(n_untold, total.waiting + doubts.n_more), k->waiting) +
              (doubts.has_leavers ? k->running : 0);
    k->least =
        fmin(fmax(k->n_possible - inv->unreported.n_begun - doubts.n_fewer - doubts.n_swapped,
                  k->n_sure),
             k->waiting);
    k->least = fmax(k->least - k->n_expired, 0);
}

static enum figure_reason why_more_may_wait(double n, struct tally_doubts doubts)
{
    return doubts.is_sorting                 ? FIGURE_SORTING
           : matters(doubts.n_prefetched, n) ? FIGURE_INSIDE_WORKERS
                                             : FIGURE_NO_REASON;
}

static struct arrival arrival_of_kind(const struct inventory_kind *k, struct tally_doubts doubts)
{
    return (struct arrival){doubts.n_more + doubts.n_swapped >= 0.5
                                ? mono_min(k->unreported_since, k->oldest_at)
                                : k->oldest_at,
                            k->oldest_at, k->sure_since};
}

static void tally_kind(const struct inventory *inv, struct inventory_kind *k, struct demand total,
                       struct tally_doubts doubts)
{
    limit_kind(inv, k, total, doubts);
    struct figure n = count_of(k->least, k->waiting, k->most,
                               matters(inventory_n_piled(inv, total), k->waiting)
                                   ? FIGURE_UNSEEN_JOBS
                                   : why_more_may_wait(k->waiting, doubts));
    if (n.is == FIGURE_AT_MOST && k->n_expired > 0)
        n.reason = FIGURE_EXPIRING;
    k->figures.waiting = n;
    k->figures.oldest_ms = k->most >= 0.5
                               ? age_of(inv, arrival_of_kind(k, doubts), doubts.unwatched_until,
                                        why_others_may_be_older(inv, doubts))
                           : n.is == FIGURE_RIGHT ? figure_right(-1)
                                                  : figure_at_least(0, n.reason);
}

/* The figures have counted `n` jobs, of which `n_dead` may not wait. If that is all of them, none may have an age. */
static void allow_for_dead(struct inventory_figures *f, double n, double n_dead)
{
    if (f->waiting.is == FIGURE_RIGHT && n_dead > CLOSE * n)
        f->waiting = figure_at_most(n, FIGURE_DEAD_JOBS);
    else if (f->waiting.is == FIGURE_AT_LEAST)
        f->waiting.value = fmax(f->waiting.value - n_dead, 0);
    if (n_dead == 0 || n - n_dead >= 0.5)
        return;
    if (f->oldest_ms.is == FIGURE_RIGHT)
        f->oldest_ms = figure_at_most(f->oldest_ms.value, FIGURE_DEAD_JOBS);
    else if (f->oldest_ms.is == FIGURE_AT_LEAST)
        f->oldest_ms.value = 0;
}

static void tally_pile(const struct inventory *inv, struct inventory_pile *p,
                       struct tally_doubts doubts)
{
    struct arrival a = {p->oldest_at, p->oldest_at, p->oldest_at};
    p->figures.waiting = figure_right(p->demand.waiting);
    p->figures.oldest_ms = p->oldest_at == MONO_NEVER
                               ? figure_unknown(FIGURE_UNWATCHED)
                               : age_of(inv, a, doubts.unwatched_until,
                                        doubts.is_sorting ? FIGURE_SORTING : FIGURE_NO_REASON);
    allow_for_dead(&p->figures, p->demand.waiting, p->n_dead);
}

void tally_waiting(struct inventory *inv, struct demand total, struct tally_doubts doubts)
{
    struct arrival a = {inventory_oldest_at(inv), inventory_oldest_at(inv), inv->sure_since};
    double most = total.waiting + doubts.n_more + (doubts.has_leavers ? inv->n_listed : 0);
    for (struct inventory_kind *k = inv->kinds; k < inv->kinds + inv->n_kinds; k++) {
        tally_kind(inv, k, total, doubts);
        a.earliest = mono_min(a.earliest, arrival_of_kind(k, doubts).earliest);
    }
    for (struct inventory_pile *p = inv->piles; p < inv->piles + INVENTORY_PLACES; p++) {
        tally_pile(inv, p, doubts);
        a.latest = has_jobs(p) ? mono_min(a.latest, p->oldest_at) : a.latest;
    }
    inv->of_other_kinds = count_of(0, 0, 0, why_more_may_wait(0, doubts));
    /* In a pass, both queues may have counted a job. */
    double n_twice = doubts.is_sorting ? inv->piles[INVENTORY_INTAKE].demand.waiting : 0;
    inv->figures.waiting = count_of(
        fmax(total.waiting - doubts.n_fewer - doubts.n_swapped - n_twice, 0), total.waiting, most,
        doubts.is_uncounted ? FIGURE_UNCOUNTED : why_more_may_wait(total.waiting, doubts));
    inv->figures.oldest_ms =
        total.waiting >= 0.5 || inv->figures.waiting.is != FIGURE_RIGHT
            ? age_of(inv, a, doubts.unwatched_until, why_others_may_be_older(inv, doubts))
            : figure_right(-1);
    allow_for_dead(&inv->figures, total.waiting, inv->piles[INVENTORY_INTAKE].n_dead);
}
