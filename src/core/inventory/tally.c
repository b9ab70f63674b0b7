#include "core/inventory/tally.h"

static bool has_jobs(const struct inventory_pile *p)
{
    return p->demand.waiting >= 0.5;
}

static struct figure count_of(double n, double n_more, enum figure_reason reason)
{
    return n_more < 0.5 || n_more <= INVENTORY_FEW * n ? figure_right(n)
                                                       : figure_at_least(n, reason);
}

/* `doubt` is the reason why other jobs may be older, if there is one. */
static struct figure age_of(const struct inventory *inv, mono_t since, mono_t unwatched_until,
                            enum figure_reason doubt)
{
    if (doubt == FIGURE_NO_REASON && (since == MONO_NEVER || since <= unwatched_until))
        doubt = FIGURE_UNWATCHED;
    if (since == MONO_NEVER)
        return figure_unknown(doubt);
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
    bool has_others = has_jobs(&inv->piles[INVENTORY_WORK_QUEUE]) ||
                      has_jobs(&inv->piles[INVENTORY_SPILLED]) ||
                      has_jobs(&inv->piles[INVENTORY_REPLICAS]);
    return has_others ? FIGURE_UNSEEN_JOBS : FIGURE_NO_REASON;
}

void tally_waiting(struct inventory *inv, struct demand total, struct tally_doubts doubts)
{
    enum figure_reason doubt = why_others_may_be_older(inv, doubts);
    double n_piled = inventory_n_piled(inv, total);
    for (struct inventory_kind *k = inv->kinds; k < inv->kinds + inv->n_kinds; k++) {
        k->figures.waiting = count_of(k->waiting, n_piled, FIGURE_UNSEEN_JOBS);
        if (k->figures.waiting.is == FIGURE_RIGHT &&
            doubts.n_prefetched > INVENTORY_FEW * total.waiting)
            k->figures.waiting = count_of(k->waiting, doubts.n_prefetched, FIGURE_INSIDE_WORKERS);
        k->figures.oldest_ms = k->waiting >= 0.5
                                   ? age_of(inv, k->oldest_at, doubts.unwatched_until, doubt)
                                   : figure_right(-1);
    }
    for (struct inventory_pile *p = inv->piles; p < inv->piles + INVENTORY_PLACES; p++) {
        p->figures.waiting = figure_right(p->demand.waiting);
        p->figures.oldest_ms = age_of(inv, p->oldest_at, doubts.unwatched_until,
                                      doubts.is_sorting ? FIGURE_SORTING : FIGURE_NO_REASON);
    }
    inv->figures.waiting =
        doubts.is_uncounted ? figure_at_least(total.waiting, FIGURE_UNCOUNTED)
                            : count_of(total.waiting, doubts.n_prefetched, FIGURE_INSIDE_WORKERS);
    inv->figures.oldest_ms =
        total.waiting >= 0.5 || doubts.is_uncounted
            ? age_of(inv, inventory_oldest_at(inv), doubts.unwatched_until, doubt)
            : figure_right(-1);
}
