#include "core/predict/instant_acks.h"

#include "core/predict/predictor_internal.h"

#include <math.h>

/* A key is long if it has three durations and its median reaches LONG_MS. An instant ack takes less than that, and less than a
 * quarter of the median. The limit is generous, because a busy worker needs tens of milliseconds to skip a batch of jobs. */
enum { LONG_MS = 100, LEAST_DURATIONS = 3, TIMES_SHORTER = 4 };

/* The first acks of a series are learned, but at most one for every four durations, so that they cannot tip the median. */
enum { LEARNED_IN_A_ROW = 3, DURATIONS_PER_LEARNED = 4 };

/* A few slow jobs may have been a cold start, so the doubt lasts at most five times as long as all the key's jobs have run. */
enum { DOUBT_PER_WORK = 5 };
#define DOUBT_FOR (60 * MONO_S)

/* What a key's durations were before this one. */
struct instant_past {
    uint64_t n;
    double median_ms;
};

/* A value that has no durations yet is judged by its kind, which would learn the duration too. */
static bool is_instant(const struct hb_predictor *p, const struct hb_lesson *l,
                       struct instant_past *known)
{
    if (!predictor_key_valid(l->key))
        return false;
    uint32_t slot = keytable_find(p->table, l->key);
    if (slot == KEYTABLE_NONE)
        slot = keytable_find(p->table, value_key_kind(l->key));
    if (slot == KEYTABLE_NONE)
        return false;
    const struct histogram *h = keytable_history(p->table, slot);
    *known = (struct instant_past){h->n, histogram_quantile(p->layout, h, 0.5)};
    return known->n >= LEAST_DURATIONS && known->median_ms >= LONG_MS &&
           known->median_ms > TIMES_SHORTER * l->duration_ms;
}

/* Counts an instant ack, and returns whether it is learned. */
static bool extend(struct instant_series *s, const struct instant_past *known, mono_t now)
{
    if (s->n_learned < LEARNED_IN_A_ROW && s->n_learned < known->n / DURATIONS_PER_LEARNED) {
        s->n_learned++;
        return true;
    }
    if (s->n_doubted++ == 0 && now - s->doubted_at >= DOUBT_FOR)
        s->doubted_since = now;
    s->doubted_at = now;
    double work_ms = (double)known->n * known->median_ms;
    return mono_to_ms(now - s->doubted_since) >=
           fmin(mono_to_ms(DOUBT_FOR), DOUBT_PER_WORK * work_ms);
}

bool instant_acks_admit(struct instant_acks *a, const struct hb_predictor *p,
                        const struct hb_lesson *l, mono_t now)
{
    struct instant_past known;
    bool has_run = l->duration_ms >= LONG_MS;
    if (p->options.rule != HB_RULE_SEPT || !(has_run || is_instant(p, l, &known)))
        return true;
    struct hash_seed seed = {p->options.seed[0], p->options.seed[1]};
    uint64_t kind = hash_bytes(&seed, l->key.p, value_key_kind(l->key).n);
    struct instant_series *s = &a->series[kind % INSTANT_ACKS_SLOTS];
    if (has_run) {
        if (s->kind == kind)
            s->n_learned = s->n_doubted = 0;
        return true;
    }
    if (s->kind != kind)
        *s = (struct instant_series){.kind = kind, .doubted_at = now - DOUBT_FOR};
    return extend(s, &known, now);
}
