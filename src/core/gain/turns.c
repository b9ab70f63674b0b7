#include "core/gain/turns.h"

#include <math.h>

#define SIMILAR            2.0
#define BUDGET_OF_BACKLOG  (2.0 / 3)
#define LEAST_BUDGET_JOBS  6.0 /* for each slot */
#define LEAST_OVERDUE_MS   5000.0
#define OVERDUE_AFTER_JOBS 3.0 /* with Celery's defaults */

struct choice {
    struct turns *turns;
    const struct turns_head *heads;
    size_t n;
    unsigned slots;
};

#define FOR_EACH_WAITING(i, c)               \
    for (size_t(i) = 0; (i) < (c)->n; (i)++) \
        if ((c)->heads[i].cost_ms > 0)

/* Returns c->n if no job is overdue. */
static size_t find_overdue(const struct choice *c)
{
    size_t oldest = c->n;
    double limit_ms = LEAST_OVERDUE_MS;
    FOR_EACH_WAITING (i, c) {
        limit_ms = fmax(limit_ms, OVERDUE_AFTER_JOBS * c->heads[i].cost_ms);
        if (oldest == c->n || c->heads[i].waited_ms > c->heads[oldest].waited_ms)
            oldest = i;
    }
    return c->heads[oldest].waited_ms > limit_ms ? oldest : c->n;
}

static void limit_leads(const struct choice *c)
{
    struct turns *t = c->turns;
    for (size_t i = 0; i < c->n; i++)
        if (c->heads[i].cost_ms <= 0)
            t->had_ms[i] = t->ceded_ms[i] = (double)(t->latest[i] = 0);
    const struct turns before = *t;
    FOR_EACH_WAITING (i, c) {
        FOR_EACH_WAITING (other, c) {
            double own = c->heads[i].cost_ms, theirs = c->heads[other].cost_ms;
            double lead = own > SIMILAR * theirs ? LEAST_BUDGET_JOBS * c->slots * own : theirs;
            t->had_ms[i] = fmin(t->had_ms[i], before.had_ms[other] + lead);
        }
    }
}

/* The cost of the job whose queue will have had the least time after it. */
static double best_cost_ms(const struct choice *c)
{
    double least_ms = HUGE_VAL, best_ms = 0;
    FOR_EACH_WAITING (i, c) {
        if (c->turns->had_ms[i] + c->heads[i].cost_ms < least_ms) {
            best_ms = c->heads[i].cost_ms;
            least_ms = c->turns->had_ms[i] + best_ms;
        }
    }
    return best_ms;
}

static bool claims(const struct choice *c, size_t i, double best_ms)
{
    const struct turns_head *h = &c->heads[i];
    double budget = fmax(BUDGET_OF_BACKLOG * h->n_behind, LEAST_BUDGET_JOBS * c->slots);
    return h->cost_ms > SIMILAR * best_ms && c->turns->ceded_ms[i] >= budget * h->cost_ms;
}

static bool is_candidate(const struct choice *c, double cost_ms, double best_ms)
{
    bool has_claims = false;
    FOR_EACH_WAITING (i, c) {
        double claim_ms = c->heads[i].cost_ms;
        if (!claims(c, i, best_ms))
            continue;
        if (claim_ms <= SIMILAR * cost_ms && cost_ms <= SIMILAR * claim_ms)
            return true;
        has_claims = true;
    }
    return !has_claims && best_ms <= cost_ms && cost_ms <= SIMILAR * best_ms;
}

static void charge(const struct choice *c, size_t chosen)
{
    struct turns *t = c->turns;
    double cost_ms = c->heads[chosen].cost_ms;
    t->latest[chosen] = ++t->n_turns;
    t->had_ms[chosen] += cost_ms;
    FOR_EACH_WAITING (i, c) {
        double theirs = c->heads[i].cost_ms;
        if (theirs > SIMILAR * cost_ms)
            t->ceded_ms[i] += cost_ms;
        if (cost_ms > SIMILAR * theirs)
            t->ceded_ms[chosen] = fmax(t->ceded_ms[chosen] - theirs, 0);
    }
}

size_t turns_choose(struct turns *t, const struct turns_head *heads, size_t n, unsigned slots)
{
    const struct choice c = {t, heads, n, slots};
    size_t chosen = find_overdue(&c);
    if (chosen < n)
        return chosen;
    limit_leads(&c);
    double best_ms = best_cost_ms(&c);
    FOR_EACH_WAITING (i, &c)
        if (is_candidate(&c, heads[i].cost_ms, best_ms) &&
            (chosen == n || t->latest[i] < t->latest[chosen]))
            chosen = i;
    charge(&c, chosen);
    return chosen;
}
