#include "lab/sim/arms.h"

#include "base/num.h"
#include "base/text.h"

#include <stdlib.h>

#define WEIGHTS "broker.weights=8/3/1 "

const struct sim_arm sim_arms[] = {
    {"fifo", "first come, first served", SIM_FIFO, ""},
    {"static", "fixed levels from --map", SIM_MAP, ""},
    {"static-history", "levels from each key's median in the history", SIM_HISTORY, ""},
    {"random", "a level per key, at random", SIM_RANDOM, ""},
    {"shadow", "predicts and learns, but all have the default level", SIM_SHADOW, ""},
    {"predictive", "predicted levels, taught by the history first", SIM_FLOW, ""},
    {"predictive-cold", "predicted levels, nothing learned before", SIM_FLOW, "warm=false"},
    {"aging-off", "predictive, nothing is promoted", SIM_FLOW, "broker.aging_threshold=0"},
    {"pausing", "predictive, aging pauses when the level above is behind", SIM_FLOW,
     "broker.pause_when_behind=always"},
    {"weighted", "predictive, levels share worker time 8:3:1, plain aging", SIM_FLOW,
     WEIGHTS "broker.pause_when_behind=never"},
    {"weighted-pausing", "predictive, 8:3:1, pausing aging", SIM_FLOW, WEIGHTS},
    {"weighted-alt", "predictive, 4:2:1, pausing aging", SIM_FLOW, "broker.weights=4/2/1"},
    {"weighted-aging-off", "predictive, 8:3:1, nothing is promoted", SIM_FLOW,
     WEIGHTS "broker.aging_threshold=0"},
    {"oracle", "levels from the true durations", SIM_ORACLE, ""},
    {"oracle-weighted", "true durations, 8:3:1, pausing aging", SIM_ORACLE, WEIGHTS},
    {"oracle-aging-off", "true durations, nothing is promoted", SIM_ORACLE,
     "broker.aging_threshold=0"},
    {"queues", "a queue per key with equal shares of worker time", SIM_QUEUES, ""},
    {"split", "two FIFO queues with their own workers, for short and long keys", SIM_SPLIT, ""},
    {"mean", "predictive by each key's mean", SIM_FLOW, "predictor.summary=mean"},
    {"p75", "predictive by each key's 75th percentile", SIM_FLOW, "predictor.summary=p75"},
    {"no-decay", "predictive, nothing fades", SIM_FLOW,
     "predictor.decay=1 predictor.time_half_life=0"},
    {"no-spread", "predictive, no check of the spread", SIM_FLOW, "predictor.max_spread_ratio=0"},
    {"no-stale", "predictive, keys are never stale", SIM_FLOW, "predictor.stale_after=0"},
    {"no-minimum", "predictive from a key's first duration on", SIM_FLOW,
     "predictor.min_samples=1"},
    {"sept", "the shortest expected work first by keys, with an overtake budget", SIM_FLOW,
     "policy=sept"},
    {"sept-fast", "the same with a larger budget", SIM_FLOW,
     "policy=sept sept.work_ratio=3 sept.patience=0.5"},
    {"sept-reserve", "the same as sept, with slots kept for short jobs", SIM_FLOW,
     "policy=sept sept.reserve=auto"},
    {"sept-fair", "the same as sept, with the workers shared fairly between tenants", SIM_FLOW,
     "policy=sept fair=true"},
    {"sept-early", "the same, a message weighed when it comes", SIM_FLOW,
     "policy=sept levels=64 broker.order=levels"},
    {"sept-levels", "the same with strict levels", SIM_FLOW,
     "policy=sept levels=5 broker.order=levels"},
    {"sept-priorities", "priorities as RabbitMQ has them, two thirds of the work in the last",
     SIM_FLOW,
     "policy=sept levels=5 broker.order=priorities sept.work_ratio=1.5 sept.min_dial=0.5"},
    {"sept-chain", "sept with estimates by the chain of producer, kind and size", SIM_FLOW,
     "policy=sept key.chain=true size_bins=true"},
    {"size-bins", "predictive, keys carry the size's bin", SIM_FLOW, "size_bins=true"},
    {NULL, NULL, SIM_FLOW, NULL},
};

/* ---- options by name ---- */

enum setting_type {
    T_BOOL,
    T_U32,
    T_U64,
    T_SIZE,
    T_DOUBLE,
    T_DURATION,
    T_DURATION_MS,
    T_WORD,
    T_POLICY,
    T_ORDER,
    T_WEIGHTS,
    T_RESERVE
};

struct sim_setting {
    const char *name;
    enum setting_type type;
    size_t offset;
    const char *const *words; /* T_WORD: of an enum from 0 on, NULL behind the last */
};

static const char *const pause_words[] = {"auto", "always", "never", NULL};
static const char *const summary_words[] = {
#define SUMMARY_WORD(name, word) word,
    HB_SUMMARY_MAP(SUMMARY_WORD)
#undef SUMMARY_WORD
        NULL};

static const char *const rule_words[] = {
#define RULE_WORD(name, word) word,
    HB_RULE_MAP(RULE_WORD)
#undef RULE_WORD
        NULL};
static const char *const restart_words[] = {
#define RESTART_WORD(name, word) word,
    SIM_RESTART_MAP(RESTART_WORD)
#undef RESTART_WORD
        NULL};
static const char *const queue_words[] = {"classic", "quorum", NULL};
static const char *const fields_words[] = {"auto", "off", NULL};
static const char *const order_words[] = {"auto", "levels", "fifo", "priorities", NULL};

#define PREDICTOR(field) offsetof(struct sim_options, predictor.field)
#define BROKER(field)    offsetof(struct sim_options, broker.field)

static const struct sim_setting settings[] = {
    {"workers_later", T_U32, offsetof(struct sim_options, workers_later), NULL},
    {"restart", T_WORD, offsetof(struct sim_options, restart), restart_words},
    {"window", T_U64, offsetof(struct sim_options, window), NULL},
    {"prefetch", T_U32, offsetof(struct sim_options, prefetch), NULL},
    {"queue_type", T_WORD, offsetof(struct sim_options, intake.queue_type), queue_words},
    {"body_bytes", T_SIZE, offsetof(struct sim_options, intake.body_bytes), NULL},
    {"warm", T_BOOL, offsetof(struct sim_options, warm), NULL},
    {"size_bins", T_BOOL, offsetof(struct sim_options, size_bins), NULL},
    {"levels", T_U32, PREDICTOR(levels), NULL},
    {"default_level", T_U32, PREDICTOR(default_level), NULL},
    {"broker.aging_threshold", T_DURATION, BROKER(aging_threshold_ns), NULL},
    {"broker.aging_interval", T_DURATION, BROKER(aging_interval_ns), NULL},
    {"broker.weights", T_WEIGHTS, BROKER(weights), NULL},
    {"broker.pause_when_behind", T_WORD, BROKER(pause), pause_words},
    {"policy", T_POLICY, PREDICTOR(rule), rule_words},
    {"sept.work_ratio", T_DOUBLE, PREDICTOR(work_ratio), NULL},
    {"sept.min_dial", T_DOUBLE, PREDICTOR(min_dial), NULL},
    {"sept.patience", T_DOUBLE, BROKER(patience), NULL},
    {"sept.own_share", T_DOUBLE, BROKER(own_share), NULL},
    {"sept.grace", T_DURATION, BROKER(grace_ns), NULL},
    {"sept.workers", T_U32, BROKER(workers), NULL},
    {"sept.overrun", T_DOUBLE, PREDICTOR(overrun), NULL},
    {"broker.lease", T_DURATION, BROKER(lease_ns), NULL},
    {"broker.order", T_ORDER, BROKER(order), order_words},
    {"predictor.summary", T_WORD, PREDICTOR(summary), summary_words},
    {"predictor.min_samples", T_U32, PREDICTOR(min_samples), NULL},
    {"predictor.boundary_refresh_every", T_U32, PREDICTOR(boundary_every), NULL},
    {"predictor.global_min_samples", T_U32, PREDICTOR(pooled_min_samples), NULL},
    {"predictor.spread_quantile", T_DOUBLE, PREDICTOR(spread_quantile), NULL},
    {"predictor.max_spread_ratio", T_DOUBLE, PREDICTOR(max_spread_ratio), NULL},
    {"predictor.decay", T_DOUBLE, PREDICTOR(decay), NULL},
    {"predictor.global_decay", T_DOUBLE, PREDICTOR(pooled_decay), NULL},
    {"predictor.time_half_life", T_DURATION, PREDICTOR(half_life_ns), NULL},
    {"predictor.stale_after", T_DURATION, PREDICTOR(stale_after_ns), NULL},
    {"predictor.idle_eviction", T_DURATION, PREDICTOR(idle_eviction_ns), NULL},
    {"predictor.cold_eviction_grace", T_DURATION, PREDICTOR(cold_eviction_ns), NULL},
    {"predictor.histogram_bins", T_U32, PREDICTOR(bins), NULL},
    {"predictor.min", T_DURATION_MS, PREDICTOR(min_ms), NULL},
    {"predictor.max", T_DURATION_MS, PREDICTOR(max_ms), NULL},
    {"predictor.max_keys", T_U32, PREDICTOR(max_keys), NULL},
    {"predictor.hysteresis", T_DOUBLE, PREDICTOR(hysteresis), NULL},
    {"key.fields", T_WORD, offsetof(struct sim_options, fields), fields_words},
    {"key.chain", T_BOOL, offsetof(struct sim_options, chain), NULL},
    {"sept.reserve", T_RESERVE, offsetof(struct sim_options, reserve), NULL},
    {"split.workers", T_U32, offsetof(struct sim_options, split_workers), NULL},
    {"split.below", T_DURATION, offsetof(struct sim_options, split_below), NULL},
    {"fair", T_BOOL, offsetof(struct sim_options, fair), NULL},
};

const char *sim_option_name(size_t i)
{
    return i < ARRAY_SIZE(settings) ? settings[i].name : NULL;
}

static bool take_word(const struct sim_setting *s, struct text value, void *field)
{
    for (int i = 0; s->words[i] != NULL; i++)
        if (text_is(value, s->words[i])) {
            *(int *)field = i;
            return true;
        }
    return false;
}

static bool take_bool(struct text value, bool *field)
{
    *field = text_is(value, "true");
    return *field || text_is(value, "false");
}

static bool take_u32(struct text value, uint32_t *field)
{
    uint64_t n;
    if (num_parse_u64(value.p, value.n, &n) < 0 || n > INT32_MAX)
        return false;
    *field = (uint32_t)n;
    return true;
}

static bool take_reserve(struct text value, int *field)
{
    uint32_t n = 0;
    bool is_auto = text_is(value, "auto");
    if (!is_auto && !take_u32(value, &n))
        return false;
    *field = is_auto ? SIM_RESERVE_AUTO : (int)n;
    return true;
}

static bool take_ms(struct text value, double *field)
{
    mono_t ns;
    if (num_parse_duration(value.p, value.n, &ns) < 0)
        return false;
    *field = mono_to_ms(ns);
    return true;
}

/* A policy brings its own defaults along, and its order. */
static bool take_policy(const struct sim_setting *s, struct text value, struct sim_options *o)
{
    if (!take_word(s, value, &o->predictor.rule))
        return false;
    if (o->predictor.rule == HB_RULE_SEPT)
        hb_predictor_options_sept(&o->predictor);
    o->broker.order = o->predictor.rule == HB_RULE_SEPT ? HB_ORDER_SEPT : HB_ORDER_PAPER;
    return true;
}

/* As the configuration has it, once the policy is known; and a priority queue: nothing but levels. */
static bool take_order(const struct sim_setting *s, struct text value, struct sim_options *o)
{
    bool sept = o->predictor.rule == HB_RULE_SEPT;
    int word;
    if (!take_word(s, value, &word))
        return false;
    o->by_priorities = text_is(value, "priorities");
    switch (word) {
    case 0: o->broker.order = sept ? HB_ORDER_SEPT : HB_ORDER_PAPER; break;
    case 1: o->broker.order = sept ? HB_ORDER_SEPT_LEVELS : HB_ORDER_PAPER; break;
    case 2: o->broker.order = HB_ORDER_FIFO; break;
    default: o->broker.order = HB_ORDER_PAPER; o->broker.aging_threshold_ns = 0;
    }
    return true;
}

/* "8/3/1"; nothing: none. */
static bool take_weights(struct text value, struct sim_options *o)
{
    uint16_t weights[HB_LEVELS_MAX];
    unsigned n = 0;
    while (value.n > 0 && n < HB_LEVELS_MAX) {
        struct text part = text_cut(&value, '/');
        uint64_t weight;
        if (num_parse_u64(part.p, part.n, &weight) < 0 || weight < 1 || weight > 1000)
            return false;
        weights[n++] = (uint16_t)weight;
    }
    for (unsigned i = 0; n > 0 && i < HB_LEVELS_MAX; i++)
        o->broker.weights[i] = i < n ? weights[i] : 1;
    o->broker.weighted = n > 0;
    return true;
}

static bool take_value(const struct sim_setting *s, struct text value, struct sim_options *o)
{
    void *field = (char *)o + s->offset;
    switch (s->type) {
    case T_BOOL: return take_bool(value, field);
    case T_U32: return take_u32(value, field);
    case T_U64: return num_parse_u64(value.p, value.n, field) == 0;
    case T_SIZE: return num_parse_size(value.p, value.n, field) == 0;
    case T_DOUBLE: return num_parse_double(value.p, value.n, field) == 0;
    case T_DURATION: return num_parse_duration(value.p, value.n, field) == 0;
    case T_DURATION_MS: return take_ms(value, field);
    case T_WORD: return take_word(s, value, field);
    case T_POLICY: return take_policy(s, value, o);
    case T_ORDER: return take_order(s, value, o);
    case T_WEIGHTS: return take_weights(value, o);
    case T_RESERVE: return take_reserve(value, field);
    }
    return false;
}

/* ---- the nearest name ---- */

enum { NAME_MAX_BYTES = 48 };

struct nearest {
    struct text wanted;
    const char *name;
    size_t distance;
};

static void consider(struct nearest *x, const char *name, const char *compared)
{
    size_t d = text_distance(x->wanted, compared);
    if (x->name == NULL || d < x->distance) {
        x->name = name;
        x->distance = d;
    }
}

static int no_such(const char *what, struct nearest *x, struct err *e)
{
    return err_set(e, ERR_INVALID, "there is no %s '%.*s'; the nearest one is '%s'", what,
                   (int)minimum(x->wanted.n, NAME_MAX_BYTES), x->wanted.p, x->name);
}

/* ---- setting ---- */

/* What follows the dot, or all. */
static const char *short_name(const char *name)
{
    const char *dot = strchr(name, '.');
    return dot != NULL ? dot + 1 : name;
}

int sim_option_set(struct sim_options *o, struct text name, struct text value, struct err *e)
{
    struct nearest nearest = {.wanted = name};
    for (const struct sim_setting *s = settings; s < settings + ARRAY_SIZE(settings); s++) {
        if (!text_is(name, s->name) && !text_is(name, short_name(s->name))) {
            consider(&nearest, s->name, s->name);
            consider(&nearest, s->name, short_name(s->name));
            continue;
        }
        struct sim_options changed = *o;
        if (!take_value(s, value, &changed))
            return err_set(e, ERR_INVALID, "%s: '%.*s' is not a value of it", s->name,
                           (int)minimum(value.n, NAME_MAX_BYTES), value.p);
        *o = changed;
        return 0;
    }
    return no_such("option", &nearest, e);
}

int sim_option_assign(struct sim_options *o, struct text setting, struct err *e)
{
    struct text value = setting, name = text_cut(&value, '=');
    if (value.p == NULL)
        return err_set(e, ERR_INVALID, "'%.*s' is not of the form NAME=VALUE",
                       (int)minimum(setting.n, NAME_MAX_BYTES), setting.p);
    return sim_option_set(o, name, value, e);
}

/* Each NAME=VALUE of `list`, which `separator` parts. */
static int set_all(struct sim_options *o, struct text list, char separator, struct err *e)
{
    while (list.n > 0) {
        struct text one = text_cut(&list, separator);
        if (one.n > 0 && sim_option_assign(o, one, e) < 0)
            return e->code;
    }
    return 0;
}

int sim_arm_apply(struct sim_options *o, const char *spec, struct err *e)
{
    struct text name = {spec, strcspn(spec, ":")};
    struct nearest nearest = {.wanted = name};
    struct err ignored = {0};
    e = e != NULL ? e : &ignored;
    for (const struct sim_arm *arm = sim_arms; arm->name != NULL; arm++) {
        if (!text_is(name, arm->name)) {
            consider(&nearest, arm->name, arm->name);
            continue;
        }
        o->router = arm->router;
        if (set_all(o, text_of(arm->settings), ' ', e) < 0 ||
            set_all(o, text_of(spec + name.n), ':', e) < 0)
            return err_prefix(e, "arm %s", arm->name);
        return 0;
    }
    return no_such("arm", &nearest, e);
}
