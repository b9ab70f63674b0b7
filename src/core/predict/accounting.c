#include "core/predict/accounting.h"

#include <math.h>
#include <string.h>

#define CLASS_RATIO 1.5
#define LOWEST_MS   1e-9  /* below every estimate */
#define HIGHEST_MS  1e100 /* above every estimate */

/* A class's cost is a running mean: exact at first, and never slower than 1 in 50, so that it
 * follows a change within about a hundred messages. */
#define COST_GAIN_MIN 0.02
#define COST_PRIOR    4

/* Arrivals fade by a fifth every 2048: what came 20,000 messages ago hardly counts. */
#define FADE_EVERY 2048
#define FADE       0.8

#define LOWEST_DEFAULT_RATIO 1.5 /* the sidecar's */

/* Looking at the cap costs a pass over the classes. */
enum { CAP_EVERY = 256, CAP_EVERY_AT_FIRST = 32 };

/* Between many short and few long messages, a level's share is neither that of the messages nor
 * that of the work: shares grow by this power of the size. */
#define SHARE_POWER 0.3

/* A kind's estimate can drift to this part of a class's edge before the accounts follow. */
#define DRIFT 0.9

static double lower_edge(double class)
{
    return pow(CLASS_RATIO, class - 1);
}

/* Class i ends at ends_ms[i], which is CLASS_RATIO to the power of i. */
#define SQUARE(x) ((x) * (x))
#define RATIO_4   SQUARE(SQUARE(CLASS_RATIO))
#define RATIO_16  SQUARE(SQUARE(RATIO_4))
#define ENDS_4(x) \
    (x), (x)*CLASS_RATIO, (x)*SQUARE(CLASS_RATIO), (x)*SQUARE(CLASS_RATIO) * CLASS_RATIO
#define ENDS_16(x)                                               \
    ENDS_4(x), ENDS_4((x)*RATIO_4), ENDS_4((x)*SQUARE(RATIO_4)), \
        ENDS_4((x)*SQUARE(RATIO_4) * RATIO_4)
static const double ends_ms[HB_SIZE_CLASSES] = {ENDS_16(1.0), ENDS_16(RATIO_16),
                                                ENDS_16(SQUARE(RATIO_16)),
                                                ENDS_16(SQUARE(RATIO_16) * RATIO_16)};

/* Each job is classed a dozen times, and log() is too slow for that. The bits of a double are its binary logarithm, too
 * low by at most 0.09, so they give the class or the one below. */
unsigned hb_size_class(double ms)
{
    enum { CLASSES_PER_OCTAVE = 1750 }; /* in 1024ths, rounded down */
    if (!(ms >= 1))
        return 0;
    if (ms >= ends_ms[HB_SIZE_CLASSES - 2])
        return HB_SIZE_CLASSES - 1;
    uint64_t bits;
    memcpy(&bits, &ms, sizeof bits);
    uint64_t octaves = (bits >> 42) - (UINT64_C(1023) << 10); /* in 1024ths */
    unsigned class = (unsigned)(octaves * CLASSES_PER_OCTAVE >> 20) + 1;
    return class + (ms >= ends_ms[class]);
}

double hb_size_class_from(unsigned size_class)
{
    return size_class > 0 ? lower_edge(size_class) : 0;
}

void accounting_init(struct accounting *a, double work_ratio)
{
    *a = (struct accounting){.work_ratio = work_ratio, .cap = HB_SIZE_CLASSES - 1};
    a->cost_ms[0] = 0.7;
    for (unsigned i = 1; i < HB_SIZE_CLASSES; i++)
        a->cost_ms[i] = pow(CLASS_RATIO, i - 0.5);
}

static double sum(const double *v, unsigned from)
{
    double all = 0;
    for (unsigned i = from; i < HB_SIZE_CLASSES; i++)
        all += v[i];
    return all;
}

/* The highest class from which on they hold the share. */
static unsigned highest_with(const double *work, double share)
{
    unsigned cap = HB_SIZE_CLASSES - 1;
    for (double held = work[cap]; cap > 0 && held < share; held += work[cap])
        cap--;
    return cap;
}

/* Whether a gap in the sizes begins at most one class below the cap. The jobs of that class are then likely to be of a kind at the cap's
 * edge, whose estimate has been on both sides. Without a gap they are other kinds, which gain much by overtaking. */
static bool is_above_gap(const struct accounting *a)
{
    return a->cap >= 2 && a->arrivals[a->cap - 2] < 1;
}

static bool caps_most(const struct accounting *a)
{
    return sum(a->arrivals, a->cap - is_above_gap(a)) > sum(a->arrivals, 0) / 2;
}

/* Sizes come in lumps: where the long messages of two kinds hold just less than the share, the short
 * ones would be capped with them, and nobody could overtake anybody. So if most messages would be
 * capped, half of the share has to do.
 *
 * A ratio below the defaults asks for a shorter tail, and caps most messages of nearly any workload. Half of its share would
 * then let more work overtake than a default does, so its cap rises only until most messages are below it. */
void accounting_find_cap(struct accounting *a)
{
    double work[HB_SIZE_CLASSES];
    for (unsigned i = 0; i < HB_SIZE_CLASSES; i++)
        work[i] = a->arrivals[i] * a->cost_ms[i];
    double share = sum(work, 0) / a->work_ratio;
    a->cap = highest_with(work, share);
    if (!caps_most(a))
        return;
    unsigned highest = highest_with(work, share / 2);
    if (a->work_ratio >= LOWEST_DEFAULT_RATIO)
        a->cap = highest;
    while (a->cap < highest && (caps_most(a) || a->arrivals[a->cap] == 0))
        a->cap++;
}

/* After a cold start the accounts may know short jobs only, and the cap is their class. Nothing overtakes the first
 * long jobs until the cap has risen, so each of them is a reason to look at it. */
static bool cap_is_due(const struct accounting *a, unsigned class)
{
    if (class > a->cap && a->arrivals[class] <= CAP_EVERY_AT_FIRST && caps_most(a))
        return true;
    return a->n_arrivals % (a->n_arrivals <= CAP_EVERY ? CAP_EVERY_AT_FIRST : CAP_EVERY) == 0;
}

static bool count(struct accounting *a, unsigned class)
{
    a->arrivals[class]++;
    a->n_arrivals++;
    if (a->n_arrivals % FADE_EVERY == 0)
        for (unsigned i = 0; i < HB_SIZE_CLASSES; i++)
            a->arrivals[i] *= FADE;
    if (!cap_is_due(a, class))
        return false;
    accounting_find_cap(a);
    return true;
}

bool accounting_arrived(struct accounting *a, double estimate_ms)
{
    unsigned class = hb_size_class(estimate_ms);
    a->n_open[class]++;
    return count(a, class);
}

/* No arrival may follow before the next burst, so the cap cannot wait for its turn. */
bool accounting_ended(struct accounting *a, double arrived_ms, double estimate_ms)
{
    unsigned from = hb_size_class(arrived_ms), to = hb_size_class(estimate_ms), cap = a->cap;
    if (arrived_ms >= 0 && a->n_open[from] > 0) {
        a->n_open[from]--;
        if (from == to)
            return false;
        a->arrivals[from] = fmax(a->arrivals[from] - 1, 0);
        a->arrivals[to]++;
    } else if (count(a, to)) {
        return true;
    }
    accounting_find_cap(a);
    return a->cap != cap;
}

void accounting_learned(struct accounting *a, double estimate_ms, double duration_ms)
{
    unsigned class = hb_size_class(estimate_ms);
    double gain = fmax(COST_GAIN_MIN, 1.0 / ((double)a->n_costs[class] + COST_PRIOR));
    a->cost_ms[class] += gain * (duration_ms - a->cost_ms[class]);
    a->n_costs[class] += gain > COST_GAIN_MIN;
}

static double share_of(const struct accounting *a, unsigned class)
{
    return a->arrivals[class] * pow(CLASS_RATIO, SHARE_POWER * class);
}

/* The first class after the level whose shares come nearest to `target`. A boundary inside a class could send all jobs of that class
 * to the next level, and leave this one empty. So a level takes whole classes, and the first level at least one. */
static unsigned class_after(const struct accounting *a, double target)
{
    double before = 0;
    for (unsigned i = 0; i < a->cap; i++) {
        double share = share_of(a, i);
        if (before + share >= target && share > 0)
            return before > 0 && target - before < share / 2 ? i : i + 1;
        before += share;
    }
    return a->cap;
}

/* Only roundings and coinciding ones move. */
static void make_rise(double *at, unsigned n)
{
    for (unsigned i = n; i-- > 0;) {
        double above = i + 1 < n ? at[i + 1] : HUGE_VAL;
        if (!(at[i] < above))
            at[i] = above * (1 - 1e-9);
        if (at[i] < LOWEST_MS * (i + 1))
            at[i] = LOWEST_MS * (i + 1);
    }
}

void accounting_boundaries(const struct accounting *a, unsigned levels, double *at)
{
    unsigned n = levels - 1;
    if (levels >= HB_SIZE_CLASSES) {
        for (unsigned i = 0; i < n; i++)
            at[i] = i < a->cap ? lower_edge(i + 1) : HIGHEST_MS * (i + 1);
        return;
    }
    double all = 0;
    for (unsigned i = 0; i < a->cap; i++)
        all += share_of(a, i);
    for (unsigned i = 0; i + 1 < n; i++)
        at[i] = lower_edge(class_after(a, all * (i + 1) / n));
    if (n > 0)
        at[n - 1] = a->cap > 0 ? lower_edge(a->cap) * (is_above_gap(a) ? DRIFT : 1) : LOWEST_MS * n;
    make_rise(at, n);
}

const char *accounting_check(const struct accounting *a)
{
    if (a->cap >= HB_SIZE_CLASSES)
        return "the cap is no class";
    for (unsigned i = 0; i < HB_SIZE_CLASSES; i++) {
        if (!isfinite(a->cost_ms[i]) || a->cost_ms[i] < 0)
            return "a class's cost is no duration";
        if (!isfinite(a->arrivals[i]) || a->arrivals[i] < 0)
            return "a class's arrivals are no number";
    }
    return NULL;
}
