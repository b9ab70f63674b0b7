#include "base/num.h"
#include "core/predict/hindsight.h"
#include "core/predict/predictor_internal.h"

#include <math.h>
#include <stdlib.h>

/* Stale keys that one newcomer sweeps out: more than it adds, so that they cannot pile up. */
enum { STALE_PER_NEWCOMER = 2, LINE = 64 };

struct histogram *predictor_pooled_new(const struct histogram_layout *l)
{
    struct histogram *h = aligned_alloc(LINE, l->bytes);
    if (h != NULL)
        histogram_init(l, h, 0);
    return h;
}

struct keytable *predictor_table_new(const struct hb_predictor *p)
{
    struct hash_seed seed = {p->options.seed[0], p->options.seed[1]};
    return keytable_new(p->options.max_keys, &seed, p->layout);
}

struct hb_predictor *hb_predictor_new(const struct hb_predictor_options *o)
{
    if (!hb_predictor_options_valid(o, NULL, 0))
        return NULL;
    struct hb_predictor *p = calloc(1, sizeof *p);
    if (p == NULL)
        return NULL;
    p->options = *o;
    p->growth = 1 / o->decay;
    p->pooled_growth = 1 / o->pooled_decay;
    p->now = -PREDICTOR_TIME_MAX;
    boundaries_init(&p->boundaries, o->levels, o->hysteresis);
    predictor_workload_init(&p->workload, o);
    p->layout = histogram_layout_new(o->bins, o->min_ms, o->max_ms);
    if (p->layout == NULL)
        goto err;
    p->pooled = predictor_pooled_new(p->layout);
    p->table = predictor_table_new(p);
    if (p->pooled == NULL || p->table == NULL)
        goto err;
    return p;

err:
    hb_predictor_free(p);
    return NULL;
}

void hb_predictor_free(struct hb_predictor *p)
{
    if (p == NULL)
        return;
    keytable_free(p->table);
    free(p->pooled);
    histogram_layout_free(p->layout);
    free(p);
}

const struct hb_predictor_options *hb_predictor_options(const struct hb_predictor *p)
{
    return &p->options;
}

mono_t predictor_time(const struct hb_predictor *p, mono_t now)
{
    if (now <= p->now)
        return p->now;
    return mono_min(now, PREDICTOR_TIME_MAX);
}

static mono_t advance(struct hb_predictor *p, mono_t now)
{
    p->now = predictor_time(p, now);
    return p->now;
}

double predictor_estimate(const struct hb_predictor *p, const struct histogram *h)
{
    double median;
    switch (p->options.summary) {
    case HB_SUMMARY_P75: return histogram_quantile(p->layout, h, 0.75);
    case HB_SUMMARY_MEAN: return histogram_mean(h);
    case HB_SUMMARY_GEOMETRIC:
        median = histogram_quantile(p->layout, h, 0.5);
        return sqrt(fmax(median, p->options.min_ms) * fmax(histogram_mean(h), p->options.min_ms));
    default: return histogram_quantile(p->layout, h, 0.5);
    }
}

static bool spread_is_high(const struct hb_predictor *p, const struct histogram *h,
                           double estimate_ms)
{
    const struct hb_predictor_options *o = &p->options;
    if (o->max_spread_ratio == 0)
        return false;
    double median =
        o->summary == HB_SUMMARY_MEDIAN ? estimate_ms : histogram_quantile(p->layout, h, 0.5);
    double tail = histogram_quantile(p->layout, h, o->spread_quantile);
    return tail > o->max_spread_ratio * (median > o->min_ms ? median : o->min_ms);
}

enum hb_reason predictor_verdict(const struct hb_predictor *p, const struct histogram *h,
                                 double estimate_ms)
{
    if (h->n < p->options.min_samples)
        return HB_COLD_KEY;
    if (histogram_censored_share(h) > p->options.max_censored)
        return HB_CENSORED;
    if (spread_is_high(p, h, estimate_ms) || !isfinite(estimate_ms) || estimate_ms < 0)
        return HB_HIGH_SPREAD;
    return HB_PREDICTED;
}

static void keep_summary(const struct hb_predictor *p, struct keytable_entry *e,
                         const struct histogram *h, double summary_ms)
{
    e->estimate_ms = summary_ms;
    e->verdict = (uint8_t)predictor_verdict(p, h, summary_ms);
    e->changed = false;
}

/* Learning only marks an entry as changed: several durations between two lookups cost one summary.
 */
static void refresh_entry(struct hb_predictor *p, struct keytable_entry *e, uint32_t slot)
{
    const struct histogram *h = keytable_history(p->table, slot);
    keep_summary(p, e, h, predictor_estimate(p, h));
}

/* The checks in the order of the reference; the key is valid and boundaries are published. Being
 * asked keeps a key that is not stale alive, or a backlog would make stale the very keys that wait
 * in it. */
static enum hb_reason look_up(struct hb_predictor *p, struct hb_key key, mono_t now,
                              struct hb_prediction *out)
{
    uint32_t slot = keytable_find(p->table, key);
    if (slot == KEYTABLE_NONE)
        return HB_COLD_KEY;
    struct keytable_entry *e = keytable_entry(p->table, slot);
    if (predictor_stale(p, e, now))
        return HB_STALE_KEY;
    e->last_active_at = now;
    keytable_move_to_front(p->table, slot);
    if (e->changed)
        refresh_entry(p, e, slot);
    if (e->verdict != HB_PREDICTED)
        return (enum hb_reason)e->verdict;
    unsigned level = boundaries_sticky_level(&p->boundaries, e->estimate_ms, e->remembered_level);
    e->remembered_level = (uint8_t)level;
    out->has_estimate = true;
    out->level = level;
    out->estimate_ms = e->estimate_ms;
    return HB_PREDICTED;
}

static enum hb_reason decide(struct hb_predictor *p, struct hb_key key, struct hb_key parent,
                             mono_t now, struct hb_prediction *out)
{
    if (!predictor_key_valid(key))
        return HB_INVALID_KEY;
    if (!boundaries_ready(&p->boundaries))
        return HB_UNREADY;
    enum hb_reason reason = look_up(p, key, now, out);
    if (reason != HB_COLD_KEY || !predictor_key_valid(parent))
        return reason;
    if (look_up(p, parent, now, out) != HB_PREDICTED)
        return reason;
    out->from_parent = true;
    p->counters.parent_fallbacks++;
    return HB_PREDICTED;
}

/* ---- the rule SEPT ---- */

static uint32_t find(const struct hb_predictor *p, struct hb_key key)
{
    return predictor_key_valid(key) ? keytable_find(p->table, key) : KEYTABLE_NONE;
}

/* The slot is that of the last link with durations. The summaries that the chain had to compute are kept for
 * the next lookup. */
static enum hb_reason estimate_by_chain(struct hb_predictor *p, struct hb_key key, uint32_t *slot,
                                        double *estimate_ms)
{
    struct chain chain;
    chain_trace(p, key, &chain);
    *slot = KEYTABLE_NONE;
    for (const struct chain_link *l = chain.links; l < chain.links + chain.n_links; l++) {
        if (l->n == 0)
            continue;
        *slot = l->slot;
        keep_summary(p, keytable_entry(p->table, l->slot), keytable_history(p->table, l->slot),
                     l->own_ms);
    }
    *estimate_ms = chain.estimate_ms;
    return chain.reason;
}

static double summary_of(struct hb_predictor *p, uint32_t slot)
{
    struct keytable_entry *e = keytable_entry(p->table, slot);
    if (e->changed)
        refresh_entry(p, e, slot);
    return e->estimate_ms;
}

/* The estimate, and in *slot whose it is; KEYTABLE_NONE: of no key. */
static enum hb_reason estimate_sept(struct hb_predictor *p, struct hb_key key, struct hb_key parent,
                                    uint32_t *slot, double *estimate_ms)
{
    if (p->chained)
        return estimate_by_chain(p, key, slot, estimate_ms);
    *slot = find(p, key);
    if (*slot != KEYTABLE_NONE && keytable_history(p->table, *slot)->n > 0) {
        *estimate_ms = summary_of(p, *slot);
        return HB_PREDICTED;
    }
    *slot = find(p, parent);
    const struct histogram *h = *slot != KEYTABLE_NONE ? keytable_history(p->table, *slot) : NULL;
    /* Values often come in runs, and the kind's latest durations are then those of another value. In a priority queue, the whole
     * run would keep that guess. */
    if (h != NULL && h->n > 0 && hindsight_is_used(p) && value_key_hash(key) != 0) {
        *estimate_ms = summary_of(p, *slot);
        return HB_FAMILY;
    }
    return predictor_guess(p, NULL, h, estimate_ms);
}

static enum hb_reason decide_sept(struct hb_predictor *p, struct hb_key key, struct hb_key parent,
                                  mono_t now, struct hb_prediction *out)
{
    uint32_t slot;
    enum hb_reason reason = estimate_sept(p, key, parent, &slot, &out->estimate_ms);
    if (slot != KEYTABLE_NONE) {
        keytable_entry(p->table, slot)->last_active_at = now;
        keytable_move_to_front(p->table, slot);
    }
    out->has_estimate = reason == HB_PREDICTED || reason == HB_FAMILY;
    out->is_guess = !out->has_estimate;
    out->level = predictor_sept_level(p, out->estimate_ms);
    out->from_parent = reason == HB_FAMILY;
    p->counters.parent_fallbacks += out->from_parent;
    return predictor_key_valid(key) ? reason : HB_INVALID_KEY;
}

double hb_predictor_estimate(struct hb_predictor *p, struct hb_key key, struct hb_key parent)
{
    uint32_t slot;
    double estimate_ms;
    if (p->options.rule == HB_RULE_SEPT) {
        (void)estimate_sept(p, key, parent, &slot, &estimate_ms);
        return estimate_ms;
    }
    struct hb_key_info info;
    if (hb_predictor_explain(p, key, p->now, &info) && info.reason == HB_PREDICTED)
        return info.estimate_ms;
    return -1;
}

void hb_predictor_predict(struct hb_predictor *p, struct hb_key key, struct hb_key parent,
                          int64_t now, struct hb_prediction *out)
{
    *out = (struct hb_prediction){
        .level = p->options.default_level,
        .boundary_seq = p->boundaries.seq,
    };
    now = advance(p, now);
    if (p->options.rule == HB_RULE_SEPT)
        out->reason = decide_sept(p, key, parent, now, out);
    else
        out->reason = decide(p, key, parent, now, out);
    p->counters.lookups++;
    p->counters.outcomes[out->reason]++;
}

static void drop_oldest(struct hb_predictor *p, mono_t now)
{
    uint32_t slot = keytable_oldest(p->table);
    p->counters.evictions++;
    p->counters.stale_freed += predictor_stale(p, keytable_entry(p->table, slot), now);
    keytable_remove(p->table, slot);
}

/* Any newcomer may replace the least recently active key once that is idle: a flood of newcomers cannot
 * push out a working set, and an unproven key makes room sooner than a proven one. */
static bool oldest_may_go(const struct hb_predictor *p, mono_t now)
{
    uint32_t slot = keytable_oldest(p->table);
    const struct keytable_entry *e = keytable_entry(p->table, slot);
    if (predictor_stale(p, e, now))
        return true;
    bool proven = keytable_history(p->table, slot)->n >= p->options.min_samples;
    int64_t limit = proven ? p->options.idle_eviction_ns : p->options.cold_eviction_ns;
    return limit > 0 && now - e->last_active_at >= limit;
}

/* Under SEPT one duration proves a key, so a flood of one-off keys would hold the table for the whole of
 * idle_eviction. A newcomer that keeps being refused therefore replaces a key that has far fewer durations than
 * the newcomer has refusals. The table is full, so every slot below max_keys holds a key. */
static bool drop_rarely_used(struct hb_predictor *p, struct hb_key newcomer)
{
    enum { REFUSALS_PER_DURATION = 4, RARELY_USED = 8, CANDIDATES = 16 };
    if (p->options.rule != HB_RULE_SEPT || p->options.cold_eviction_ns == 0)
        return false;
    unsigned most = waitlist_add(&p->waitlist, newcomer) / REFUSALS_PER_DURATION;
    for (int i = 0; most > 0 && i < CANDIDATES; i++) {
        uint32_t slot = p->next_candidate;
        p->next_candidate = (slot + 1) % p->options.max_keys;
        if (keytable_history(p->table, slot)->n > minimum(most, RARELY_USED))
            continue;
        keytable_remove(p->table, slot);
        waitlist_remove(&p->waitlist, newcomer);
        p->counters.evictions++;
        return true;
    }
    return false;
}

/* Drops the least recently active one of a few value keys. The table is full. A value key costs little to learn again, because
 * its jobs get their kind's estimate meanwhile. */
static bool drop_value_key(struct hb_predictor *p)
{
    enum { CANDIDATES = 16, MOST_VISITS = 1024 };
    uint32_t oldest = KEYTABLE_NONE,
             left = (uint32_t)minimum(keytable_count_values(p->table), CANDIDATES);
    for (int i = 0; i < MOST_VISITS && left > 0; i++) {
        uint32_t slot = p->next_candidate;
        const struct keytable_entry *e = keytable_entry(p->table, slot);
        p->next_candidate = (slot + 1) % p->options.max_keys;
        if (value_key_hash(keytable_key(e)) == 0)
            continue;
        left--;
        if (oldest == KEYTABLE_NONE ||
            e->last_active_at < keytable_entry(p->table, oldest)->last_active_at)
            oldest = slot;
    }
    if (oldest != KEYTABLE_NONE)
        keytable_remove(p->table, oldest);
    return oldest != KEYTABLE_NONE;
}

static uint32_t add_newcomer(struct hb_predictor *p, struct hb_key key, mono_t now)
{
    for (int i = 0; i < STALE_PER_NEWCOMER && keytable_count(p->table) > 0; i++) {
        if (!predictor_stale(p, keytable_entry(p->table, keytable_oldest(p->table)), now))
            break;
        drop_oldest(p, now);
    }
    if (keytable_full(p->table) && !drop_value_key(p)) {
        if (value_key_hash(key) != 0)
            return KEYTABLE_NONE;
        if (oldest_may_go(p, now)) {
            drop_oldest(p, now);
        } else if (!drop_rarely_used(p, key)) {
            p->counters.overflow++;
            return KEYTABLE_NONE;
        }
    }
    uint32_t slot = keytable_insert(p->table, key, now);
    if (slot == KEYTABLE_NONE) {
        p->counters.overflow++;
        p->counters.no_memory++;
    }
    return slot;
}

/* The history that new evidence about the key goes into, faded up to now; NULL when there is no
 * room. A stale history is not continued: evidence about a key that was away for long starts it
 * again. */
static struct histogram *history_for(struct hb_predictor *p, struct hb_key key, mono_t now)
{
    uint32_t slot = keytable_find(p->table, key);
    if (slot == KEYTABLE_NONE)
        slot = add_newcomer(p, key, now);
    if (slot == KEYTABLE_NONE)
        return NULL;
    struct keytable_entry *e = keytable_entry(p->table, slot);
    struct histogram *h = keytable_history(p->table, slot);
    if (predictor_stale(p, e, now)) {
        histogram_init(p->layout, h, now);
        e->remembered_level = KEYTABLE_NO_LEVEL;
    }
    histogram_fade(p->layout, h, p->options.half_life_ns, now);
    e->changed = true;
    e->last_active_at = now;
    keytable_move_to_front(p->table, slot);
    return h;
}

static void refresh_boundaries(struct hb_predictor *p)
{
    const struct hb_predictor_options *o = &p->options;
    if (o->rule == HB_RULE_SEPT || p->pooled->n < o->pooled_min_samples)
        return;
    if (boundaries_ready(&p->boundaries) && p->pooled->n % o->boundary_every != 0)
        return;
    switch (boundaries_refresh(&p->boundaries, p->layout, p->pooled)) {
    case BOUNDARIES_PUBLISHED: p->counters.publications++; break;
    case BOUNDARIES_DEGENERATE: p->counters.degenerate++; break;
    case BOUNDARIES_SAME: break;
    }
}

/* Writes the keys that learn from a job with this valid key, and returns their number. */
static size_t learners_of(const struct hb_predictor *p, struct hb_key key, struct hb_key parent,
                          struct hb_key out[CHAIN_LINKS])
{
    if (p->chained)
        return chain_links(key, out);
    out[0] = key;
    out[1] = parent;
    return predictor_key_valid(parent) ? 2 : 1;
}

/* A parent mixes its keys' durations, so a run of slow ones is no news there. */
static void learn(struct hb_predictor *p, struct hb_key key, bool is_parent,
                  struct histogram_sample sample, mono_t now)
{
    struct histogram *h = history_for(p, key, now);
    if (h == NULL)
        return;
    histogram_add(p->layout, h, sample, is_parent ? p->growth : predictor_growth(p, h));
    if (h->n == 1 && value_key_hash(key) != 0)
        predictor_sept_new_value(p, value_key_kind(key));
}

bool hb_predictor_observe(struct hb_predictor *p, struct hb_key key, struct hb_key parent,
                          double duration_ms, int64_t now)
{
    now = advance(p, now);
    if (!predictor_key_valid(key) || !isfinite(duration_ms) || duration_ms < 0) {
        p->counters.rejected++;
        return false;
    }
    struct histogram_sample sample = histogram_sample(p->layout, duration_ms);
    if (p->options.rule == HB_RULE_SEPT)
        predictor_sept_learn(p, key, parent, sample.ms);
    struct hb_key learners[CHAIN_LINKS];
    for (size_t i = 0, n = learners_of(p, key, parent, learners); i < n; i++)
        learn(p, learners[i], learners[i].n < key.n, sample, now);
    histogram_add(p->layout, p->pooled, sample, p->pooled_growth);
    p->counters.observations++;
    p->counters.saturated += duration_ms > p->options.max_ms;
    refresh_boundaries(p);
    return true;
}

static void mark(struct hb_predictor *p, struct hb_key key, bool is_parent, double at_least_ms,
                 mono_t now)
{
    double overrun = p->options.rule == HB_RULE_SEPT ? p->options.overrun : 0;
    struct histogram *h = history_for(p, key, now);
    if (h == NULL)
        return;
    if (overrun > 0 && at_least_ms > 0)
        histogram_add(p->layout, h, histogram_sample(p->layout, overrun * at_least_ms),
                      is_parent ? p->growth : predictor_growth(p, h));
    else
        histogram_censor(p->layout, h, p->growth);
}

bool hb_predictor_censor(struct hb_predictor *p, struct hb_key key, struct hb_key parent,
                         double at_least_ms, int64_t now)
{
    now = advance(p, now);
    if (!predictor_key_valid(key)) {
        p->counters.rejected++;
        return false;
    }
    struct hb_key learners[CHAIN_LINKS];
    for (size_t i = 0, n = learners_of(p, key, parent, learners); i < n; i++)
        mark(p, learners[i], learners[i].n < key.n, at_least_ms, now);
    p->counters.censored++;
    return true;
}

unsigned hb_predictor_level_of(const struct hb_predictor *p, double duration_ms)
{
    return p->options.rule == HB_RULE_SEPT ? predictor_sept_level(p, duration_ms)
                                           : predictor_level_by_size(p, duration_ms);
}

static bool is_duration(double ms)
{
    return isfinite(ms) && ms >= 0;
}

bool predictor_judge(struct hb_predictor *p, unsigned predicted_level, double estimate_ms,
                     double duration_ms)
{
    if (!is_duration(estimate_ms) || !is_duration(duration_ms))
        return false;
    /* Under SEPT the level may be the dial's doing, and boundaries move often. */
    if (p->options.rule == HB_RULE_SEPT)
        predicted_level = predictor_level_by_size(p, estimate_ms);
    bool match = predictor_level_by_size(p, duration_ms) == predicted_level;
    drift_score(&p->drift, match, estimate_ms, duration_ms);
    if (p->options.rule != HB_RULE_SEPT)
        return false;
    dial_learned(&p->workload.ingress, estimate_ms, fmin(duration_ms, p->options.max_ms));
    return true;
}

void hb_predictor_score(struct hb_predictor *p, unsigned predicted_level, double estimate_ms,
                        double duration_ms)
{
    if (predictor_judge(p, predicted_level, estimate_ms, duration_ms))
        accounting_learned(&p->workload.accounting, estimate_ms,
                           fmin(duration_ms, p->options.max_ms));
}
