/*
 * What the predictor's files in this folder share. Nobody else includes it.
 */
#ifndef HARBINGER_CORE_PREDICT_PREDICTOR_INTERNAL_H
#define HARBINGER_CORE_PREDICT_PREDICTOR_INTERNAL_H

#include "core/predict/accounting.h"
#include "core/predict/boundaries.h"
#include "core/predict/chain.h"
#include "core/predict/dial.h"
#include "core/predict/drift.h"
#include "core/predict/histogram.h"
#include "core/predict/keytable.h"
#include "core/predict/waitlist.h"
#include "harbinger/predictor.h"

/* 73 years either way: the difference of two times, or of a time and an age, cannot overflow. */
#define PREDICTOR_TIME_MAX (INT64_C(1) << 61)

struct hb_workload {
    struct accounting accounting;
    struct dial ingress, early;
};

/* A running mean of log2 of all durations, for what nothing better is known of. */
struct typical {
    double log2_ms;
    uint64_t n;
};

struct hb_predictor {
    struct hb_predictor_options options;
    double growth, pooled_growth; /* 1 / decay */
    mono_t now;                   /* the latest seen */
    struct keytable *table;
    struct histogram *pooled;
    struct histogram_layout *layout;
    struct boundaries boundaries;
    struct drift drift;
    struct hb_workload workload;
    struct typical typical;
    bool chained; /* see chain.h */
    struct waitlist waitlist;
    uint32_t next_candidate; /* the slot where the search for a rarely used key goes on */
    struct hb_predictor_stats counters; /* only the ones that count up */
};

/* `now` as all of this takes it: within range, and never before the latest seen, because the
 * activity list relies on it. */
mono_t predictor_time(const struct hb_predictor *p, mono_t now);

static inline bool predictor_key_valid(struct hb_key key)
{
    return key.p != NULL && key.n > 0 && key.n <= HB_KEY_MAX;
}

static inline bool predictor_stale(const struct hb_predictor *p, const struct keytable_entry *e,
                                   mono_t now)
{
    int64_t limit = p->options.stale_after_ns;
    return limit > 0 && now - e->last_active_at > limit;
}

/* By the boundaries alone; the default level while there are none. */
static inline unsigned predictor_level_by_size(const struct hb_predictor *p, double ms)
{
    return boundaries_ready(&p->boundaries) ? boundaries_level(&p->boundaries, ms)
                                            : p->options.default_level;
}

/* The growth for the next duration of this history; see histogram_add. */
double predictor_growth(const struct hb_predictor *p, const struct histogram *h);

/* The estimate of the summary in use, refusal rules aside. */
double predictor_estimate(const struct hb_predictor *p, const struct histogram *h);

/* What a history says by itself: cold_key, censored, high_spread or predicted. */
enum hb_reason predictor_verdict(const struct hb_predictor *p, const struct histogram *h,
                                 double estimate_ms);

/* The estimate by the rule SEPT, and where it comes from, of a key with this history (NULL: none) and
 * a parent with that one. */
enum hb_reason predictor_guess(const struct hb_predictor *p, const struct histogram *own,
                               const struct histogram *parent, double *estimate_ms);

/* The level of an estimate by the rule SEPT, and what it learns of each duration besides. */
unsigned predictor_sept_level(const struct hb_predictor *p, double estimate_ms);
void predictor_sept_learn(struct hb_predictor *p, struct hb_key key, struct hb_key parent,
                          double duration_ms);

/* A value key of this kind has its first duration. */
void predictor_sept_new_value(struct hb_predictor *p, struct hb_key kind);

/* Publishes the boundaries that follow from the accounts. */
void predictor_sept_publish(struct hb_predictor *p);

/* hb_predictor_score without the accounts. Returns true if the dial has taken the pair. */
bool predictor_judge(struct hb_predictor *p, unsigned predicted_level, double estimate_ms,
                     double duration_ms);

void predictor_workload_init(struct hb_workload *w, const struct hb_predictor_options *o);

/* An empty pooled histogram; NULL when memory is short. Free with free(). */
struct histogram *predictor_pooled_new(const struct histogram_layout *l);

/* A table for the options of p; NULL when memory is short. */
struct keytable *predictor_table_new(const struct hb_predictor *p);

#endif
