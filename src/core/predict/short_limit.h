/*
 * Says which jobs are short enough for a short worker. It follows from the accounts (accounting.h), so no option sets it.
 *
 * The *typical* job is the mean weighted by work, which is what a busy slot usually runs. Call its duration L. These jobs are short:
 *
 *   - the shortest classes below L / 20, as far as they would half fill the short workers while all slots are busy
 *   - in any case the median of the jobs below L / 4, and the class after it, because an estimate drifts
 *
 * If no job is below L / 4, the jobs are alike. All are short then, so that the short workers share them and do not idle.
 *
 * Pure.
 */
#ifndef HARBINGER_CORE_PREDICT_SHORT_LIMIT_H
#define HARBINGER_CORE_PREDICT_SHORT_LIMIT_H

#include "core/predict/accounting.h"

/* All zero means that no job is short. */
struct short_limit {
    double below_ms; /* a job with a lower estimate is short */
    double typical_ms;
};

/* `other_slots` are those of the ordinary workers. It costs a few passes over the classes, so keep the result for a while. */
struct short_limit short_limit_of(const struct accounting *a, uint32_t short_slots,
                                  uint32_t other_slots);
/* The same for a predictor's accounts. Only the rule SEPT keeps any. */
struct short_limit short_limit_of_predictor(const struct hb_predictor *p, uint32_t short_slots,
                                            uint32_t other_slots);

#endif
