#include "daemon/admin/keys.h"

#include "daemon/admin/stats.h"
#include "io/os/clock.h"

#include <jansson.h>
#include <math.h>
#include <stdlib.h>

/* JSON has no infinity. */
static json_t *number(double v)
{
    return isfinite(v) ? json_real(v) : json_null();
}

static json_t *key_json(struct hb_key key)
{
    struct key k = {.n = key.n <= KEY_MAX_BYTES ? key.n : 0};
    char text[KEY_PRINT_BYTES];
    if (k.n > 0)
        memcpy(k.raw, key.p, k.n);
    key_print(&k, text);
    return json_string(text);
}

static json_t *describe(const struct hb_key_info *i)
{
    return json_pack("{s:o, s:b, s:s, s:I, s:I, s:I, s:o, s:o, s:o, s:o, s:o, s:o, s:f, s:f}",
                     "key", key_json(i->key), "known", i->known, "reason",
                     hb_reason_name(i->reason), "level", (json_int_t)i->level, "class",
                     (json_int_t)hb_size_class(i->estimate_ms), "samples", (json_int_t)i->n,
                     "estimate_ms", number(i->estimate_ms), "median_ms", number(i->median_ms),
                     "p75_ms", number(i->p75_ms), "mean_ms", number(i->mean_ms), "tail_ms",
                     number(i->tail_ms), "spread_ratio", number(i->spread_ratio), "censored_share",
                     i->censored_share, "age_s", (double)i->age_ns / (double)MONO_S);
}

static bool add(void *ctx, const struct hb_key_info *info)
{
    return json_array_append_new(ctx, describe(info)) == 0;
}

static json_t *policy_json(const struct daemon *d)
{
    struct stats s;
    stats_collect(d, &s);
    json_t *status = stats_json(&s, "policy.");
    json_t *policy = json_incref(json_object_get(status, "policy"));
    json_decref(status);
    return policy;
}

static struct hb_predictor *predictor_of(const struct daemon *d)
{
    return pipeline_predictor(d->vhost->queue->pipeline);
}

json_t *keys_list(const struct daemon *d, size_t limit)
{
    struct hb_predictor_stats s;
    json_t *keys = json_array();
    hb_predictor_stats(predictor_of(d), &s);
    if (!hb_predictor_busiest_keys(predictor_of(d), clock_now(), limit, add, keys)) {
        json_decref(keys);
        return NULL;
    }
    return json_pack("{s:o, s:I, s:o}", "policy", policy_json(d), "total", (json_int_t)s.keys,
                     "keys", keys);
}

/* A key with too few samples may get its estimate from its parent. */
static void look_further(const struct daemon *d, const struct key *key, struct hb_key_info *info)
{
    struct hb_predictor *p = predictor_of(d);
    struct text above = key_parent(key);
    struct hb_key whole = {key->raw, key->n}, parent = {above.p, above.n};
    struct hb_key_info of_parent;
    bool sept = hb_predictor_options(p)->rule == HB_RULE_SEPT;
    bool known = hb_predictor_explain(p, parent, clock_now(), &of_parent) && of_parent.n > 0;
    if (!known || (!sept && of_parent.reason != HB_PREDICTED))
        return;
    info->estimate_ms = hb_predictor_estimate(p, sept ? whole : parent, parent);
    info->reason = sept ? HB_FAMILY : HB_PREDICTED;
    info->level = of_parent.level;
    if (sept)
        info->level = hb_predictor_level_of(p, info->estimate_ms);
}

/* The level that the next job gets. It is the predicted one only in predictive mode. */
static json_t *served(const struct daemon *d, const struct key *key, const struct hb_key_info *info)
{
    struct hb_prediction p = {.level = info->level, .reason = info->reason};
    struct text rest = {key->raw, key->n};
    struct decision decision = {0};
    (void)key_cut_part(&rest); /* the producer; the label is next */
    pipeline_choose_level(d->vhost->queue->pipeline, &p, key_cut_part(&rest), &decision);
    return json_pack("{s:I, s:s}", "level", (json_int_t)decision.level, "reason", decision.reason);
}

json_t *keys_explain(const struct daemon *d, struct text printed)
{
    struct key key;
    struct hb_key_info info;
    struct hb_predictor *p = predictor_of(d);
    size_t n;
    if (key_parse(printed, d->conf.policy == CONF_POLICY_SEPT, &key) < 0)
        return json_pack("{s:s}", "error", "this is no key as messages carry it, PRODUCER/LABEL");
    (void)hb_predictor_explain(p, (struct hb_key){key.raw, key.n}, clock_now(), &info);
    if (info.n == 0 || info.reason == HB_COLD_KEY)
        look_further(d, &key, &info);
    json_t *boundaries = json_array();
    const double *at = hb_predictor_boundaries(p, &n);
    for (size_t i = 0; i < n; i++)
        json_array_append_new(boundaries, json_real(at[i]));
    json_t *o = describe(&info);
    json_t *more = json_pack("{s:o, s:o, s:o}", "policy", policy_json(d), "boundaries_ms",
                             boundaries, "served", served(d, &key, &info));
    if (json_object_update(o, more) < 0) {
        json_decref(o);
        o = NULL;
    }
    json_decref(more);
    return o;
}
