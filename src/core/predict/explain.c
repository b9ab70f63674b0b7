/* The predictor seen from outside: counters, one key, all keys, invariants. Changes nothing. */
#include "base/num.h"
#include "core/predict/bin_end.h"
#include "core/predict/mean_job.h"
#include "core/predict/predictor_internal.h"

#include <math.h>
#include <stdlib.h>

void hb_predictor_stats(const struct hb_predictor *p, struct hb_predictor_stats *out)
{
    *out = p->counters;
    out->scored = p->drift.scored;
    out->matches = p->drift.matches;
    out->drift_alerts = p->drift.alerts;
    out->drift_alert = p->drift.alert;
    out->window = p->drift.in_window;
    out->agreement = drift_agreement(&p->drift);
    out->abs_log2_error = p->drift.abs_log2_error;
    out->keys = keytable_count(p->table);
    out->max_keys = p->options.max_keys;
    out->pooled_samples = p->pooled->n;
    out->boundary_seq = p->boundaries.seq;
    out->memory_bytes =
        sizeof *p + keytable_bytes(p->table) + p->layout->bytes + histogram_layout_bytes(p->layout);
}

uint32_t value_key_count(const struct hb_predictor *p)
{
    return keytable_count_values(p->table);
}

const double *hb_predictor_boundaries(const struct hb_predictor *p, size_t *n)
{
    *n = p->boundaries.n;
    return p->boundaries.at;
}

/* The exact mean serves unless a bin lies beyond the cut. */
double predictor_mean_job_ms(const struct hb_predictor *p, double most_ms)
{
    const struct histogram_layout *l = p->layout;
    double cut_sum = 0, beyond = 0, mean_ms = histogram_mean(p->pooled);
    for (unsigned i = 0; isfinite(most_ms) && i < l->bins; i++) {
        double weight = histogram_weight(l, p->pooled, i), ms = (l->edge[i] + l->edge[i + 1]) / 2;
        cut_sum += weight * fmin(ms, most_ms);
        beyond += ms > most_ms ? weight : 0;
    }
    return p->pooled->total <= 0 ? -1 : beyond > 0 ? cut_sum / p->pooled->total : mean_ms;
}

double predictor_job_quantile_ms(const struct hb_predictor *p, double share)
{
    return histogram_quantile(p->layout, p->pooled, share);
}

uint64_t predictor_n_durations(const struct hb_predictor *p)
{
    return p->pooled->n;
}

double predictor_bin_end_ms(const struct hb_predictor *p, double quantile_ms)
{
    for (unsigned i = 1; i < p->layout->bins; i++)
        if (quantile_ms <= p->layout->edge[i])
            return p->layout->edge[i];
    return -1;
}

static void describe_history(const struct hb_predictor *p, const struct histogram *h,
                             struct hb_key_info *out)
{
    out->n = h->n;
    out->censored_share = histogram_censored_share(h);
    out->estimate_ms = h->n > 0 ? predictor_estimate(p, h) : 0;
    out->median_ms = histogram_quantile(p->layout, h, 0.5);
    out->p75_ms = histogram_quantile(p->layout, h, 0.75);
    out->mean_ms = histogram_mean(h);
    out->tail_ms = histogram_quantile(p->layout, h, p->options.spread_quantile);
    out->spread_ratio = out->tail_ms / fmax(out->median_ms, p->options.min_ms);
}

static enum hb_reason reason_of(const struct hb_predictor *p, const struct keytable_entry *e,
                                const struct histogram *h, mono_t now)
{
    if (!boundaries_ready(&p->boundaries))
        return HB_UNREADY;
    if (predictor_stale(p, e, now))
        return HB_STALE_KEY;
    return predictor_verdict(p, h, predictor_estimate(p, h));
}

/* `h` is the history of out->key, or NULL if the key is unknown. */
static void describe_sept(const struct hb_predictor *p, const struct histogram *h,
                          struct hb_key_info *out)
{
    if (p->chained) {
        struct chain chain;
        chain_trace(p, out->key, &chain);
        out->reason = chain.reason;
        out->estimate_ms = chain.estimate_ms;
    } else {
        out->reason = predictor_guess(p, h, NULL, &out->estimate_ms);
    }
    out->level = predictor_sept_level(p, out->estimate_ms);
}

static void describe(const struct hb_predictor *p, uint32_t slot, mono_t now,
                     struct hb_key_info *out)
{
    const struct keytable_entry *e = keytable_entry(p->table, slot);
    const struct histogram *h = keytable_history(p->table, slot);
    *out = (struct hb_key_info){
        .key = keytable_key(e),
        .known = true,
        .level = p->options.default_level,
        .age_ns = now - e->last_active_at,
        .remembered_level =
            e->remembered_level == KEYTABLE_NO_LEVEL ? -1 : (int)e->remembered_level,
    };
    describe_history(p, h, out);
    if (p->options.rule == HB_RULE_SEPT) {
        describe_sept(p, h, out);
        return;
    }
    out->reason = reason_of(p, e, h, now);
    if (out->reason == HB_PREDICTED)
        out->level = boundaries_sticky_level(&p->boundaries, out->estimate_ms, e->remembered_level);
}

bool hb_predictor_explain(const struct hb_predictor *p, struct hb_key key, int64_t now,
                          struct hb_key_info *out)
{
    bool valid = predictor_key_valid(key);
    uint32_t slot = valid ? keytable_find(p->table, key) : KEYTABLE_NONE;
    if (slot != KEYTABLE_NONE) {
        describe(p, slot, predictor_time(p, now), out);
        out->key = key;
        return true;
    }
    *out = (struct hb_key_info){
        .key = key,
        .reason = HB_COLD_KEY,
        .level = p->options.default_level,
        .remembered_level = -1,
    };
    if (p->options.rule == HB_RULE_SEPT)
        describe_sept(p, NULL, out);
    if (!valid)
        out->reason = HB_INVALID_KEY;
    else if (p->options.rule == HB_RULE_SEPT)
        return false;
    else if (!boundaries_ready(&p->boundaries))
        out->reason = HB_UNREADY;
    return false;
}

void hb_predictor_each_key(const struct hb_predictor *p, int64_t now,
                           bool (*visit)(void *ctx, const struct hb_key_info *info), void *ctx)
{
    now = predictor_time(p, now);
    uint32_t s = keytable_newest(p->table);
    for (; s != KEYTABLE_NONE; s = keytable_next_older(p->table, s)) {
        struct hb_key_info info;
        describe(p, s, now, &info);
        if (!visit(ctx, &info))
            return;
    }
}

struct busy {
    double work_ms;
    uint32_t slot;
    uint32_t place; /* by activity */
};

static int by_work(const void *a, const void *b)
{
    const struct busy *x = a, *y = b;
    if (x->work_ms != y->work_ms)
        return x->work_ms > y->work_ms ? -1 : 1;
    return x->place < y->place ? -1 : 1;
}

static size_t collect_work(const struct hb_predictor *p, struct busy *out, size_t n)
{
    uint32_t s = keytable_newest(p->table);
    size_t at = 0;
    for (; at < n && s != KEYTABLE_NONE; s = keytable_next_older(p->table, s)) {
        if (value_key_hash(keytable_key(keytable_entry(p->table, s))) != 0)
            continue;
        const struct histogram *h = keytable_history(p->table, s);
        out[at] = (struct busy){(double)h->n * histogram_mean(h), s, (uint32_t)at};
        at++;
    }
    return at;
}

bool hb_predictor_busiest_keys(const struct hb_predictor *p, int64_t now, size_t limit,
                               bool (*visit)(void *ctx, const struct hb_key_info *info), void *ctx)
{
    size_t n = minimum(keytable_count(p->table), HB_BUSY_LOOKED);
    struct busy *all = calloc(n + 1, sizeof *all);
    if (all == NULL)
        return false;
    n = collect_work(p, all, n);
    qsort(all, n, sizeof *all, by_work);
    for (size_t i = 0; i < n && i < limit; i++) {
        struct hb_key_info info;
        describe(p, all[i].slot, predictor_time(p, now), &info);
        if (!visit(ctx, &info))
            break;
    }
    free(all);
    return true;
}

static const char *check_boundaries(const struct boundaries *b)
{
    if (b->n != 0 && b->n != b->levels - 1)
        return "the number of boundaries does not fit the levels";
    if (b->seq == 0 && b->n != 0)
        return "there are boundaries before the first publication";
    return boundaries_rise(b->at, b->n) ? NULL : "the boundaries do not rise";
}

static const char *check_entry(const struct hb_predictor *p, uint32_t slot)
{
    const struct keytable_entry *e = keytable_entry(p->table, slot);
    const struct histogram *h = keytable_history(p->table, slot);
    if (e->last_active_at > p->now)
        return "a key was active in the future";
    if (e->remembered_level != KEYTABLE_NO_LEVEL && e->remembered_level >= p->options.levels)
        return "a key remembers a level that does not exist";
    if (!e->changed && e->verdict != predictor_verdict(p, h, predictor_estimate(p, h)))
        return "a key's verdict is not that of its history";
    return histogram_check(p->layout, h);
}

static const char *check_workload(const struct hb_workload *w)
{
    const char *why = accounting_check(&w->accounting);
    if (why == NULL)
        why = dial_check(&w->ingress);
    return why != NULL ? why : dial_check(&w->early);
}

const char *hb_predictor_check(const struct hb_predictor *p)
{
    const char *why = keytable_check(p->table);
    if (why == NULL)
        why = check_boundaries(&p->boundaries);
    if (why == NULL)
        why = histogram_check(p->layout, p->pooled);
    if (why == NULL)
        why = check_workload(&p->workload);
    uint32_t s = keytable_newest(p->table);
    for (; why == NULL && s != KEYTABLE_NONE; s = keytable_next_older(p->table, s))
        why = check_entry(p, s);
    return why;
}
