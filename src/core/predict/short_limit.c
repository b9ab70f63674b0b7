#include "core/predict/short_limit.h"

#include "core/predict/predictor_internal.h"

#include <math.h>

#define SHORTER_BY     4.0 /* than the typical job */
#define FAR_SHORTER_BY 20.0
#define SHORT_LOAD     0.5

static double work_of(const struct accounting *a, unsigned class)
{
    return a->arrivals[class] * a->cost_ms[class];
}

/* The class of the median of the `n` jobs below the class `end`. */
static unsigned median_class(const struct accounting *a, unsigned end, double n)
{
    unsigned class = 0;
    for (double seen = a->arrivals[0]; seen < n / 2 && class + 1 < end;)
        seen += a->arrivals[++class];
    return class;
}

/* How many of the classes below `end` hold at most this work together. */
static unsigned classes_within(const struct accounting *a, unsigned end, double most_ms)
{
    unsigned n = 0;
    for (double ms = work_of(a, 0); n < end && ms <= most_ms;)
        ms += work_of(a, ++n);
    return n;
}

struct short_limit short_limit_of(const struct accounting *a, uint32_t short_slots,
                                  uint32_t other_slots)
{
    double all_ms = 0, weighted = 0, n_shorter = 0;
    for (unsigned i = 0; i < HB_SIZE_CLASSES; i++) {
        all_ms += work_of(a, i);
        weighted += work_of(a, i) * a->cost_ms[i];
    }
    if (!(all_ms > 0) || short_slots == 0)
        return (struct short_limit){0};
    double typical_ms = weighted / all_ms;
    unsigned end = hb_size_class(typical_ms / SHORTER_BY);
    for (unsigned i = 0; i < end; i++)
        n_shorter += a->arrivals[i];
    if (n_shorter < 1)
        return (struct short_limit){SHORTER_BY * typical_ms, typical_ms};

    double share = SHORT_LOAD * short_slots / ((double)short_slots + other_slots);
    double usual_ms = hb_size_class_from(median_class(a, end, n_shorter) + 2);
    double fitting_ms = fmin(hb_size_class_from(classes_within(a, end, share * all_ms)),
                             typical_ms / FAR_SHORTER_BY);
    return (struct short_limit){fmin(fmax(usual_ms, fitting_ms), hb_size_class_from(end)),
                                typical_ms};
}

struct short_limit short_limit_of_predictor(const struct hb_predictor *p, uint32_t short_slots,
                                            uint32_t other_slots)
{
    return p->options.rule == HB_RULE_SEPT
               ? short_limit_of(&p->workload.accounting, short_slots, other_slots)
               : (struct short_limit){0};
}
