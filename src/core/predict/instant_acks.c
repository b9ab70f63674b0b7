#include "core/predict/instant_acks.h"

#include "core/predict/predictor_internal.h"

/* An instant ack comes within AT_ONCE_MS and within a tenth of the median, which is at least LONG_MS. */
enum { AT_ONCE_MS = 50, LONG_MS = 100, TIMES_SHORTER = 10 };
enum { LEARNED_IN_A_ROW = 3 };

#define DOUBT_FOR (60 * MONO_S)

/* A value that has no durations yet is judged by its kind, which would learn the duration too. */
static bool is_instant(const struct hb_predictor *p, const struct hb_lesson *l, mono_t now)
{
    struct hb_key_info info;
    return (hb_predictor_explain(p, l->key, now, &info) ||
            hb_predictor_explain(p, value_key_kind(l->key), now, &info)) &&
           info.median_ms >= LONG_MS && info.median_ms > TIMES_SHORTER * l->duration_ms;
}

/* Counts an instant ack, and returns whether it is learned. */
static bool extend(struct instant_series *s, mono_t now)
{
    if (++s->n <= LEARNED_IN_A_ROW)
        return true;
    if (s->n == LEARNED_IN_A_ROW + 1 && now - s->doubted_at >= DOUBT_FOR)
        s->doubted_since = now;
    s->doubted_at = now;
    return now - s->doubted_since >= DOUBT_FOR;
}

bool instant_acks_admit(struct instant_acks *a, const struct hb_predictor *p,
                        const struct hb_lesson *l, mono_t now)
{
    bool has_run = l->duration_ms >= AT_ONCE_MS;
    if (p->options.rule != HB_RULE_SEPT || !(has_run || is_instant(p, l, now)))
        return true;
    struct hash_seed seed = {p->options.seed[0], p->options.seed[1]};
    uint64_t kind = hash_bytes(&seed, l->key.p, value_key_kind(l->key).n);
    struct instant_series *s = &a->series[kind % INSTANT_ACKS_SLOTS];
    if (has_run) {
        if (s->kind == kind)
            s->n = 0;
        return true;
    }
    if (s->kind != kind)
        *s = (struct instant_series){.kind = kind, .doubted_at = now - DOUBT_FOR};
    return extend(s, now);
}
