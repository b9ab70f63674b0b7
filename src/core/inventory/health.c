#include "core/inventory/health.h"

#include <math.h>

/* An autoscaler has this long to start a worker, and an overdue job to end. */
#define PATIENCE (45 * MONO_S)
#define PERIOD   (180 * MONO_S)
/* A cause that keeps coming back is taken for gone after this long. */
#define RECURS_WITHIN (3 * PERIOD)

enum {
    GROWING_PERIODS = 3,
    PERIODS_PER_HOUR = 20,
    UNORDERED_PERIODS = 5, /* of the last hour */
    RECURRING_SPELLS = 3,
    LEAST_FAILURES = 5, /* of the recent ones; see struct kind */
};

/* A worker that polls is no consumer. It shows only in the jobs that end, or in a backlog that shrinks. */
static bool lacks_workers(struct health *h, const struct health_facts *f, mono_t now)
{
    if (h->served_at == 0 || f->waiting < fmax(h->unserved, 1) || f->workers > 0 ||
        f->n_ended != h->n_ended) {
        h->served_at = now;
        h->unserved = 0;
    } else if (h->unserved <= 0) {
        h->unserved = f->waiting;
    }
    h->n_ended = f->n_ended;
    return now - h->served_at > PATIENCE;
}

/* A burst raises the backlog's peak, but the workers then bring it down again. Only a lasting overload raises the low of one
 * period after another. */
static void follow_periods(struct health *h, const struct health_facts *f, mono_t now)
{
    h->low = fmin(h->low, f->waiting);
    if (now < h->period_ends_at)
        return;
    h->n_rises = h->low > h->earlier_low ? h->n_rises + 1 : 0;
    h->earlier_low = h->low;
    h->low = f->waiting;
    h->unordered = (h->unordered << 1 | f->is_unordered) % (1U << PERIODS_PER_HOUR);
    h->period_ends_at = now + PERIOD;
}

static unsigned count_periods(uint32_t bits)
{
    unsigned n = 0;
    for (unsigned period = 0; period < PERIODS_PER_HOUR; period++)
        n += bits >> period & 1;
    return n;
}

/* The problem ends with its cause, unless that has come several times. */
static bool is_often_unordered(struct health *h, const struct health_facts *f, mono_t now)
{
    if (f->is_unordered)
        h->unordered_at = now;
    bool recurs = count_periods(h->unordered & ~(h->unordered >> 1)) >= RECURRING_SPELLS &&
                  now - h->unordered_at < RECURS_WITHIN;
    return count_periods(h->unordered) >= UNORDERED_PERIODS && (f->is_unordered || recurs);
}

/* A kind is failing if it has at least one failed attempt for every five jobs. Both counts fade alike, so after a long
 * spell their ratio would keep the alarm up for half an hour. */
static const struct kind *most_failing(const struct kinds *kinds, mono_t now)
{
    const struct kind *worst = NULL;
    double most = LEAST_FAILURES;
    for (size_t i = 0; kinds != NULL && i < kinds->n; i++) {
        const struct kind *k = kinds->v[i];
        if (k->recent_failures >= fmax(most, k->recent_jobs / 5) &&
            now - k->failed_at < 2 * PERIOD) {
            worst = k;
            most = k->recent_failures;
        }
    }
    return worst;
}

const struct kind *health_judge(struct health *h, const struct health_facts *f, mono_t now)
{
    const struct kind *failing = most_failing(f->kinds, now);
    follow_periods(h, f, now);
    h->has[HEALTH_NODE_DOWN] = f->is_node_down;
    h->has[HEALTH_NO_WORKERS] = lacks_workers(h, f, now);
    h->has[HEALTH_FAILING] = failing != NULL;
    h->has[HEALTH_GROWING] =
        h->n_rises >= GROWING_PERIODS && f->waiting > h->earlier_low && !h->has[HEALTH_NO_WORKERS];
    h->has[HEALTH_UNORDERED] = is_often_unordered(h, f, now);
    h->has[HEALTH_HUNG] = f->overdue_for_ms > mono_to_ms(PATIENCE);
    return failing;
}
