#include "core/predict/dial.h"

#include "base/num.h"
#include "harbinger/workload.h"

#include <math.h>
#include <stddef.h>

/* In simulations, a skill of 0.3 orders jobs as well as any higher one, so it turns the dial fully up. The means remember about
 * 10,000 pairs. */
#define SKILL_ENOUGH 0.3
#define GAIN         1e-4

/* The width of a size class. Closer estimates are usually those of one key on both sides of a class's edge, and
 * which of two such jobs is longer is chance. A backlog is served in runs of one key, so such pairs would soon be
 * all that the dial sees, and it would fall just while the order works. */
#define LEAST_RATIO 1.5

/* Jobs whose estimates and durations both differ by this factor are a *clear* pair, which chance seldom produces. */
#define CLEAR_RATIO 8

/* More pairs of the same message say little more about it. */
enum { PAIRS_PER_MESSAGE = 4 };

void dial_init(struct dial *d, double doubt)
{
    *d = (struct dial){.doubt = doubt, .draws = PAIRS_PER_MESSAGE, .clear_counts = 1};
}

static bool differ_by(double ratio, double a, double b)
{
    return a >= ratio * b || b >= ratio * a;
}

static void compare(struct dial *d, const struct dial_entry *a, const struct dial_entry *b)
{
    if (!differ_by(LEAST_RATIO, a->estimate_ms, b->estimate_ms))
        return;
    unsigned class_a = hb_size_class(a->estimate_ms), class_b = hb_size_class(b->estimate_ms);
    if (class_a == class_b)
        return;
    double weight = sqrt(fabs(a->duration_ms - b->duration_ms));
    bool right = (class_a > class_b) == (a->duration_ms > b->duration_ms);
    d->right += GAIN * ((right ? weight : -weight) - d->right);
    d->weight += GAIN * (weight - d->weight);
    bool is_clear = right && differ_by(CLEAR_RATIO, a->estimate_ms, b->estimate_ms) &&
                    differ_by(CLEAR_RATIO, a->duration_ms, b->duration_ms);
    d->pairs += is_clear ? d->clear_counts : 1;
}

void dial_learned(struct dial *d, double estimate_ms, double duration_ms)
{
    struct dial_entry new = {estimate_ms, duration_ms};
    uint64_t n = minimum(d->n, DIAL_RING);
    /* Further draws from a small ring would only repeat the same pairs. */
    uint64_t draws = maximum(PAIRS_PER_MESSAGE, minimum(d->draws, n / 4));
    for (uint64_t i = 0; n > 0 && i < draws; i++)
        compare(d, &new, &d->ring[rng_next(&d->rng) % n]);
    d->ring[d->n++ % DIAL_RING] = new;
}

double dial_trust(const struct dial *d)
{
    return (double)d->pairs / ((double)d->pairs + d->doubt);
}

double dial_value(const struct dial *d)
{
    if (!(d->weight > 0))
        return 0;
    double skill = d->right / d->weight / SKILL_ENOUGH;
    return skill <= 0 ? 0 : (skill < 1 ? skill : 1) * dial_trust(d);
}

double dial_of(const struct dial *ingress, const struct dial *early)
{
    return dial_value(ingress) + (1 - dial_trust(ingress)) * dial_value(early);
}

static bool is_duration(double ms)
{
    return isfinite(ms) && ms >= 0;
}

const char *dial_check(const struct dial *d)
{
    if (!isfinite(d->right) || !isfinite(d->weight) || d->weight < 0 ||
        fabs(d->right) > d->weight * (1 + 1e-9))
        return "the skill is no share of the weights";
    for (int i = 0; i < DIAL_RING; i++)
        if (!is_duration(d->ring[i].estimate_ms) || !is_duration(d->ring[i].duration_ms))
            return "the dial remembers something that is no duration";
    return NULL;
}
