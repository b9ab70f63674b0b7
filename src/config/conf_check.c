/* Do the options agree with each other? Each rule names both options and the place of the one to
 * change. */
#include "config/conf_internal.h"

#include "base/err.h"
#include "config/queues.h"
#include "config/retired.h"
#include "io/net/hostport.h"

#include <harbinger/broker.h>
#include <harbinger/predictor.h>

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

const struct conf_place *conf_place_of(const struct conf *c, const char *key)
{
    return &c->place[conf_table_find(key, strlen(key))];
}

int conf_refuse(const struct conf *c, const char *key, const char *text, struct conf_errors *errors)
{
    const struct conf_place *at = conf_place_of(c, key);
    char variable[CONF_VARIABLE_BYTES];
    conf_variable(key, variable);
    switch (at->by) {
    case CONF_BY_FILE:
        return conf_errors_add(errors, ERR_CONFIG, "%s:%u:%u: %s",
                               at->in_entry ? conf_list_source(c) : c->name, at->line, at->column,
                               text);
    case CONF_BY_ENVIRONMENT: return conf_errors_add(errors, ERR_CONFIG, "%s: %s", variable, text);
    case CONF_BY_SET: return conf_errors_add(errors, ERR_CONFIG, "--set: %s", text);
    case CONF_BY_DEFAULT: break;
    }
    return conf_errors_add(errors, ERR_CONFIG, "defaults: %s", text);
}

void conf_mark_wrong(struct conf *c, const char *key)
{
    int row = conf_table_find(key, strlen(key));
    if (row >= 0) /* a section has no value */
        c->place[row].wrong = true;
}

static void disagree(struct conf_checker *k, const char *key, const char *other, const char *fmt,
                     ...) PRINTF_LIKE(4, 5);

/* The place is the first of the two keys that an entry sets, or else that is not a default. Where the value of one was refused
 * there is an error already, and this one may come of it. */
static void disagree(struct conf_checker *k, const char *key, const char *other, const char *fmt,
                     ...)
{
    const struct conf_place *at = conf_place_of(k->c, key), *other_at = conf_place_of(k->c, other);
    bool blames_other = at->by == CONF_BY_DEFAULT || (other_at->in_entry && !at->in_entry);
    char text[CONF_WHY];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    k->n_failures++;
    if (!at->wrong && !other_at->wrong)
        (void)conf_refuse(k->c, blames_other ? other : key, text, k->errors);
}

/* The first option is of no use without the second. "" means that one is not set. */
static void check_needs(struct conf_checker *k, const char *key, const char *value,
                        const char *other, const char *other_value)
{
    if (value[0] != '\0' && other_value[0] == '\0')
        disagree(k, key, other, "%s: needs %s", key, other);
}

/* A listed queue may inherit a value that is meant for the other queues. */
static bool is_inherited(const struct conf *c, const char *key)
{
    return c->is_listed && !conf_place_of(c, key)->in_entry;
}

static void check_levels(struct conf_checker *k)
{
    const struct conf *c = k->c;
    if (c->default_level != CONF_LEVEL_AUTO && (unsigned)c->default_level >= c->levels)
        disagree(k, "default_level", "levels",
                 "default_level: '%d' is not below levels (%u); expected auto or 0 to %u",
                 c->default_level, c->levels, c->levels - 1);
    if (c->work.priorities.n > 0 && c->work.priorities.n != c->levels)
        disagree(k, "work.priorities", "levels",
                 "work.priorities: %zu priorities for %u levels; expected one for each, or []",
                 c->work.priorities.n, c->levels);
    for (size_t i = 0; i < c->static_levels.n; i++) {
        const struct conf_label *l = &c->static_levels.v[i];
        if (l->level >= c->levels)
            disagree(k, "static", "levels", "static.%.128s: level %u is not below levels (%u)",
                     l->label, l->level, c->levels);
    }
}

static void check_durations(struct conf_checker *k)
{
    const struct conf *c = k->c;
    if (c->amqp.reconnect_min > c->amqp.reconnect_max)
        disagree(k, "amqp.reconnect_min", "amqp.reconnect_max",
                 "amqp.reconnect_min: must not be above amqp.reconnect_max");
    if (c->amqp.heartbeat % MONO_S != 0)
        disagree(k, "amqp.heartbeat", "amqp.heartbeat",
                 "amqp.heartbeat: must be whole seconds; example: heartbeat: 20s");
    if (c->predictor.min >= c->predictor.max)
        disagree(k, "predictor.min", "predictor.max", "predictor.min: must be below predictor.max");
}

/* The predictor's own rules are stricter than the ranges of single options. */
static void check_predictor(struct conf_checker *k)
{
    const struct conf *c = k->c;
    char why[160];
    struct hb_predictor_options o;
    conf_predictor_options(c, &o);
    if (c->predictor.min < c->predictor.max && conf_default_level(c) < c->levels &&
        !hb_predictor_options_valid(&o, why, sizeof why))
        disagree(k, "predictor.max", "predictor.min", "predictor: %s", why);
}

/* The broker's own rules are stricter than the ranges of single options. */
static void check_broker(struct conf_checker *k)
{
    const struct conf *c = k->c;
    char why[160];
    struct hb_broker_options o;
    conf_broker_options(c, &o);
    if (c->broker.weights.n > 0 && c->broker.weights.n != c->levels)
        disagree(k, "broker.weights", "levels",
                 "broker.weights: %zu weights for %u levels; expected one for each, or []",
                 c->broker.weights.n, c->levels);
    else if (!hb_broker_options_valid(&o, why, sizeof why))
        disagree(k, "broker.dead_overflow", "broker.max_dead", "broker: %s", why);
}

/* The option that has made a queue order by keys: an entry may have set either. */
static const char *cause_of_order(const struct conf *c)
{
    return conf_place_of(c, "backend")->in_entry ? "backend" : "policy";
}

/* By keys nobody looks at a level, whoever set it; and the budget counts with estimates. */
static void check_levels_by_hand(struct conf_checker *k)
{
    const struct conf *c = k->c;
    if (c->policy != CONF_POLICY_SEPT || c->backend != CONF_BACKEND_PROXY ||
        c->broker.order == CONF_ORDER_FIFO)
        return;
    if (c->mode == CONF_MODE_STATIC)
        disagree(k, "mode", cause_of_order(c),
                 "mode: static gives no estimates, which policy: sept needs; set policy: paper, or "
                 "mode: shadow or predictive");
    if (c->broker.order == CONF_ORDER_AUTO && c->work.respect_priority != CONF_RESPECT_NEVER &&
        c->work.respect_priority != CONF_RESPECT_AUTO)
        disagree(k, "work.respect_priority", cause_of_order(c),
                 "work.respect_priority: priorities set levels, which policy sept uses only with "
                 "broker.order: levels");
}

/* Options that policy sept has its own answer to. Changing one of them under sept is an error: ignoring it would hide a mistake, and
 * inferring the policy from it would let an unrelated line change the order. */
static bool is_of_the_paper(const char *key)
{
    static const char *const keys[] = {
        "predictor.summary",
        "predictor.min_samples",
        "predictor.boundary_refresh_every",
        "predictor.global_min_samples",
        "predictor.spread_quantile",
        "predictor.max_spread_ratio",
        "predictor.max_censored_fraction",
        "predictor.global_decay",
        "predictor.time_half_life",
        "predictor.stale_after",
        "predictor.histogram_bins",
        "predictor.min",
        "predictor.max",
        "predictor.hysteresis",
        "broker.aging_threshold",
        "broker.aging_interval",
        "broker.weights",
        "broker.pause_when_behind",
    };
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
        if (strcmp(keys[i], key) == 0)
            return true;
    return false;
}

/* A value that would be ignored is refused; one that is the default hurts nobody. */
static void check_sept(struct conf_checker *k, const struct conf *presets)
{
    struct conf_change changes[CONF_MAX_OPTIONS];
    size_t n = k->c->policy == CONF_POLICY_SEPT ? conf_diff(k->c, presets, changes) : 0;
    for (size_t i = 0; i < n; i++) {
        const char *key = changes[i].key;
        if (is_of_the_paper(key) && !is_inherited(k->c, key))
            disagree(k, key, "policy",
                     "%s: has no meaning with policy: sept; set policy: paper, or remove it", key);
    }
}

static void check_chain(struct conf_checker *k)
{
    if (k->c->key.chain && k->c->policy != CONF_POLICY_SEPT && !is_inherited(k->c, "key.chain"))
        disagree(k, "key.chain", "policy",
                 "key.chain: has no meaning with policy: paper; set policy: sept, or remove it");
}

static void check_needs_broker(struct conf_checker *k, const char *key, bool is_set)
{
    if (is_set && !is_inherited(k->c, key) && !conf_uses_backend(k->c, CONF_BACKEND_PROXY))
        disagree(k, key, "backend",
                 "%s: needs backend: proxy; with backend: sidecar, RabbitMQ chooses each worker's "
                 "next job",
                 key);
}

/* If the option may be meant for other queues, the sidecar reports a gap instead (work_queue.h). */
static void check_tenants(struct conf_checker *k)
{
    const char *other = k->c->fair.tenant.n > 0 ? conf_obstacle_to_tiers(k->c) : NULL;
    if (other != NULL && !is_inherited(k->c, "fair.tenant") &&
        !conf_uses_backend(k->c, CONF_BACKEND_PROXY))
        disagree(k, "fair.tenant", other,
                 "fair.tenant: the sidecar must choose its work queue's priorities itself; remove "
                 "%s, or set backend: proxy",
                 other);
}

/* Only the order by keys can leave a slot idle. */
static void check_reserve(struct conf_checker *k)
{
    const struct conf *c = k->c;
    if (c->sept.reserve == 0 || is_inherited(c, "sept.reserve"))
        return;
    if (!conf_uses_backend(c, CONF_BACKEND_PROXY))
        disagree(k, "sept.reserve", "backend",
                 "sept.reserve: needs backend: proxy; with backend: sidecar, RabbitMQ gives "
                 "the next job to any free worker");
    else if (c->policy != CONF_POLICY_SEPT)
        disagree(k, "sept.reserve", "policy",
                 "sept.reserve: has no meaning with policy: paper; set policy: sept, or remove it");
    else if (c->broker.order != CONF_ORDER_AUTO)
        disagree(k, "sept.reserve", "broker.order",
                 "sept.reserve: needs the order by keys; set broker.order: auto, or remove it");
}

static void check_proxy(struct conf_checker *k)
{
    const struct conf *c = k->c;
    struct hostport at;
    if (c->proxy.listen[0] != '\0' && !c->is_listed && !conf_uses_backend(c, CONF_BACKEND_PROXY))
        disagree(k, "proxy.listen", "backend",
                 "proxy.listen: needs backend: proxy; with backend: sidecar, workers connect "
                 "directly to RabbitMQ");
    if (c->proxy.listen[0] != '\0' && strcmp(c->proxy.listen, c->rpc.listen) == 0 &&
        hostport_split(c->proxy.listen, &at) && strcmp(at.port, "0") != 0)
        disagree(k, "proxy.listen", "rpc.listen",
                 "proxy.listen: is the same as rpc.listen; give each its own address");
    check_needs(k, "proxy.key", c->proxy.key, "proxy.certificate", c->proxy.certificate);
    if (c->proxy.upstream_tls && c->proxy.upstream[0] == '\0')
        disagree(k, "proxy.upstream_tls", "proxy.upstream",
                 "proxy.upstream_tls: needs proxy.upstream; an address of amqp.uri has TLS when it "
                 "begins with amqps://");
}

/* An operator who sets a TLS option believes that the connection is secure. */
static void check_tls(struct conf_checker *k)
{
    const struct conf *c = k->c;
    const struct {
        const char *key, *value;
    } options[] = {
        {"amqp.ca_file", c->amqp.ca_file},
        {"amqp.server_name", c->amqp.server_name},
        {"amqp.certificate", c->amqp.certificate},
    };
    bool has_tls =
        conf_has_tls(c) || c->proxy.upstream_tls || strncmp(c->management.uri, "https://", 8) == 0;
    for (size_t i = 0; i < ARRAY_SIZE(options) && !has_tls; i++) {
        if (options[i].value[0] != '\0')
            disagree(k, options[i].key, "amqp.uri",
                     "%s: there is no TLS without amqps:// in amqp.uri", options[i].key);
    }
}

/* A queue with two roles would feed Harbinger its own output. */
static void check_queues(struct conf_checker *k)
{
    const struct conf *c = k->c;
    const struct {
        const char *key, *queue;
    } queues[] = {
        {"intake.queue", c->is_listed ? c->intake.queue : ""},
        {"work.queue", c->work.queue},
        {"parked.queue", c->parked.queue},
        {"reports.queue", c->reports.queue},
    };
    for (size_t i = 0; i < ARRAY_SIZE(queues); i++) {
        for (size_t j = 0; j < i; j++)
            if (strcmp(queues[i].queue, queues[j].queue) == 0)
                disagree(k, queues[i].key, queues[j].key,
                         "%s: '%s' is also %s; give each its own queue", queues[i].key,
                         queues[i].queue, queues[j].key);
    }
}

/* Each held message takes room in tables that are made at the start. */
static void check_window(struct conf_checker *k)
{
    if (conf_intake_window(k->c) > CONF_MAX_WINDOW)
        disagree(k, "intake.window", "intake.channels",
                 "intake.window: %u channels of %u messages are more than %u together",
                 conf_intake_channels(k->c), conf_channel_window(k->c), CONF_MAX_WINDOW);
}

bool conf_queue_options_agree(const struct conf *c, const struct conf *presets,
                              struct conf_errors *errors)
{
    struct conf_checker k = {.c = c, .errors = errors};
    check_levels(&k);
    check_durations(&k);
    check_window(&k);
    check_broker(&k);
    check_predictor(&k);
    check_levels_by_hand(&k);
    check_sept(&k, presets);
    check_chain(&k);
    check_reserve(&k);
    check_tenants(&k);
    check_needs_broker(&k, "max_running", c->max_running.n > 0);
    return k.n_failures == 0;
}

int conf_check(const struct conf *c, struct conf_errors *errors)
{
    struct conf presets;
    struct conf_checker k = {.c = c, .errors = errors};
    if (conf_init_defaults(&presets) < 0)
        return conf_fail_memory(errors);
    if (!conf_queue_options_agree(c, &presets, errors))
        k.n_failures++;
    check_queues(&k);
    bool top_level_agrees = k.n_failures == 0;
    check_needs(&k, "rpc.certificate", c->rpc.certificate, "rpc.key", c->rpc.key);
    check_needs(&k, "rpc.key", c->rpc.key, "rpc.certificate", c->rpc.certificate);
    check_proxy(&k);
    check_needs(&k, "http.key", c->http.key, "http.certificate", c->http.certificate);
    check_tls(&k);
    check_needs(&k, "amqp.key", c->amqp.key, "amqp.certificate", c->amqp.certificate);
    int list = conf_has_queues(c) ? conf_check_list(c, &presets, top_level_agrees, errors) : 0;
    conf_fini(&presets);
    int retired = c->is_listed ? 0 : retired_check_options(c, errors);
    if (list < 0 || retired < 0)
        return list < 0 ? list : retired;
    return k.n_failures > 0 ? ERR_CONFIG : 0;
}
