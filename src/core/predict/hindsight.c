#include "core/predict/hindsight.h"

#include "core/predict/predictor_internal.h"

#include <math.h>

/* A job stays in the class of its arrival unless its key's estimate has since grown by this factor. Smaller errors belong in
 * the class's cost, because later jobs will arrive with such errors too. An estimate that was too high keeps no job from
 * overtaking once it has fallen. */
#define MISJUDGED 4

bool hindsight_is_used(const struct hb_predictor *p)
{
    return p->options.rule == HB_RULE_SEPT && p->options.min_dial > 0;
}

/* The cost goes to the class that now counts the job. In the class of a borrowed estimate, a long job would make the short
 * ones seem to hold the work, and they would get the last level. */
static void count_again(struct hb_predictor *p, const struct hb_lesson *l)
{
    struct accounting *a = &p->workload.accounting;
    double estimate_ms = hb_predictor_estimate(p, l->key, l->parent);
    if (l->predicted && estimate_ms < MISJUDGED * l->estimate_ms)
        estimate_ms = l->estimate_ms;
    accounting_learned(a, estimate_ms, fmin(l->duration_ms, p->options.max_ms));
    if (accounting_ended(a, l->predicted ? l->estimate_ms : -1, estimate_ms))
        predictor_sept_publish(p);
}

bool hindsight_learn(struct hb_predictor *p, const struct hb_lesson *l, int64_t now)
{
    if (l->predicted && hindsight_is_used(p))
        (void)predictor_judge(p, l->level, l->estimate_ms, l->duration_ms);
    else if (l->predicted)
        hb_predictor_score(p, l->level, l->estimate_ms, l->duration_ms);
    bool learned = hb_predictor_observe(p, l->key, l->parent, l->duration_ms, now);
    if (learned && hindsight_is_used(p))
        count_again(p, l);
    return learned;
}

void hindsight_forget_singles(struct hb_predictor *p)
{
    for (uint32_t slot = keytable_newest(p->table), next; slot != KEYTABLE_NONE; slot = next) {
        next = keytable_next_older(p->table, slot);
        if (keytable_history(p->table, slot)->n == 1)
            keytable_remove(p->table, slot);
    }
}
