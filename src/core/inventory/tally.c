#include "core/inventory/tally.h"

#include <math.h>

static bool has_jobs(const struct inventory_pile *p)
{
    return p->demand.waiting >= 0.5;
}

/* Whether a count of `n` would be wrong if it lacked so many. */
static bool matters(double n_more, double n)
{
    return n_more >= 0.5 && n_more > INVENTORY_FEW * n;
}

/* `doubt` is the reason why other jobs may be older, if there is one. */
static struct figure age_of(const struct inventory *inv, mono_t since, mono_t unwatched_until,
                            enum figure_reason doubt)
{
    if (doubt == FIGURE_NO_REASON && (since == MONO_NEVER || since <= unwatched_until))
        doubt = FIGURE_UNWATCHED;
    if (since == MONO_NEVER)
        return figure_at_least(0, doubt);
    double ms = mono_to_ms(mono_max(inv->now - since, 0));
    return doubt == FIGURE_NO_REASON ? figure_right(ms) : figure_at_least(ms, doubt);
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
    if (inv->has_expired)
        return FIGURE_EXPIRING;
    bool has_others = has_jobs(&inv->piles[INVENTORY_WORK_QUEUE]) ||
                      has_jobs(&inv->piles[INVENTORY_SPILLED]) ||
                      has_jobs(&inv->piles[INVENTORY_REPLICAS]);
    return has_others ? FIGURE_UNSEEN_JOBS : FIGURE_NO_REASON;
}

/* Any of the jobs that have just begun may be of this kind. */
static struct figure count_of_kind(const struct inventory *inv, const struct inventory_kind *k,
                                   struct demand total, struct tally_doubts doubts)
{
    double most = fmax(fmin(k->n_possible, total.waiting), k->waiting);
    double least = k->n_possible > 0
                       ? fmin(fmax(k->n_possible - inv->unreported.n_begun, 0), k->waiting)
                       : k->waiting;
    double n_piled = inventory_n_piled(inv, total), slack = fmax(INVENTORY_FEW * k->waiting, 1);
    if (matters(n_piled, k->waiting))
        return figure_at_least(least, FIGURE_UNSEEN_JOBS);
    if (matters(doubts.n_prefetched, total.waiting))
        return figure_at_least(least, FIGURE_INSIDE_WORKERS);
    bool is_close = most - k->waiting <= slack && k->waiting - least <= slack;
    return is_close ? figure_right(k->waiting) : figure_at_most(most, FIGURE_INSIDE_WORKERS);
}

static struct figure age_of_kind(const struct inventory *inv, const struct inventory_kind *k,
                                 struct tally_doubts doubts)
{
    if (k->waiting >= 0.5)
        return age_of(inv, k->oldest_at, doubts.unwatched_until,
                      why_others_may_be_older(inv, doubts));
    return k->figures.waiting.is == FIGURE_RIGHT ? figure_right(-1)
                                                 : figure_unknown(k->figures.waiting.reason);
}

void tally_waiting(struct inventory *inv, struct demand total, struct tally_doubts doubts)
{
    enum figure_reason doubt = why_others_may_be_older(inv, doubts);
    for (struct inventory_kind *k = inv->kinds; k < inv->kinds + inv->n_kinds; k++) {
        k->figures.waiting = count_of_kind(inv, k, total, doubts);
        k->figures.oldest_ms = age_of_kind(inv, k, doubts);
    }
    for (struct inventory_pile *p = inv->piles; p < inv->piles + INVENTORY_PLACES; p++) {
        p->figures.waiting = figure_right(p->demand.waiting);
        p->figures.oldest_ms = p->oldest_at == MONO_NEVER
                                   ? figure_unknown(FIGURE_UNWATCHED)
                                   : age_of(inv, p->oldest_at, doubts.unwatched_until,
                                            doubts.is_sorting ? FIGURE_SORTING : FIGURE_NO_REASON);
    }
    inv->figures.waiting = doubts.is_uncounted ? figure_at_least(total.waiting, FIGURE_UNCOUNTED)
                           : matters(doubts.n_prefetched, total.waiting)
                               ? figure_at_least(total.waiting, FIGURE_INSIDE_WORKERS)
                               : figure_right(total.waiting);
    inv->figures.oldest_ms =
        total.waiting >= 0.5 || inv->figures.waiting.is != FIGURE_RIGHT
            ? age_of(inv, inventory_oldest_at(inv), doubts.unwatched_until, doubt)
            : figure_right(-1);
}
