/* Do the options agree with each other? Each rule names both options and the place of the one to
 * change. */
#include "config/conf_internal.h"

#include "base/err.h"
#include "config/queues.h"
#include "io/net/hostport.h"

#include <harbinger/broker.h>
#include <harbinger/predictor.h>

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
        return conf_errors_add(errors, ERR_CONFIG, "%s:%u:%u: %s", c->name, at->line, at->column,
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

/* The place is the first of the two keys that an entry sets, or else that is not a default. Where the value of one was refused
 * there is an error already, and this one may come of it. */
static void disagree(const struct conf *c, struct conf_errors *errors, const char *key,
                     const char *other, const char *text)
{
    const struct conf_place *at = conf_place_of(c, key), *other_at = conf_place_of(c, other);
    bool blames_other = at->by == CONF_BY_DEFAULT || (other_at->in_entry && !at->in_entry);
    if (!at->wrong && !other_at->wrong)
        (void)conf_refuse(c, blames_other ? other : key, text, errors);
}

static bool check_levels(const struct conf *c, struct conf_errors *errors)
{
    char text[256];
    bool fine = true;
    if (c->default_level != CONF_LEVEL_AUTO && (unsigned)c->default_level >= c->levels) {
        snprintf(text, sizeof text,
                 "default_level: '%d' is not below levels (%u); expected auto or 0 to %u",
                 c->default_level, c->levels, c->levels - 1);
        disagree(c, errors, "default_level", "levels", text);
        fine = false;
    }
    if (c->work.priorities.n > 0 && c->work.priorities.n != c->levels) {
        snprintf(text, sizeof text,
                 "work.priorities: %zu priorities for %u levels; expected one for each, or []",
                 c->work.priorities.n, c->levels);
        disagree(c, errors, "work.priorities", "levels", text);
        fine = false;
    }
    for (size_t i = 0; i < c->static_levels.n; i++) {
        const struct conf_label *l = &c->static_levels.v[i];
        if (l->level < c->levels)
            continue;
        snprintf(text, sizeof text, "static.%.128s: level %u is not below levels (%u)", l->label,
                 l->level, c->levels);
        disagree(c, errors, "static", "levels", text);
        fine = false;
    }
    return fine;
}

static bool check_durations(const struct conf *c, struct conf_errors *errors)
{
    bool fine = true;
    if (c->amqp.reconnect_min > c->amqp.reconnect_max) {
        disagree(c, errors, "amqp.reconnect_min", "amqp.reconnect_max",
                 "amqp.reconnect_min: must not be above amqp.reconnect_max");
        fine = false;
    }
    if (c->amqp.heartbeat % MONO_S != 0) {
        disagree(c, errors, "amqp.heartbeat", "amqp.heartbeat",
                 "amqp.heartbeat: must be whole seconds; example: heartbeat: 20s");
        fine = false;
    }
    if (c->predictor.min >= c->predictor.max) {
        disagree(c, errors, "predictor.min", "predictor.max",
                 "predictor.min: must be below predictor.max");
        fine = false;
    }
    return fine;
}

/* The predictor's own rules are stricter than the ranges of single options. */
static bool check_predictor(const struct conf *c, struct conf_errors *errors)
{
    char why[160], text[256];
    struct hb_predictor_options o;
    conf_predictor_options(c, &o);
    if (c->predictor.min >= c->predictor.max || conf_default_level(c) >= c->levels ||
        hb_predictor_options_valid(&o, why, sizeof why))
        return true;
    snprintf(text, sizeof text, "predictor: %s", why);
    disagree(c, errors, "predictor.max", "predictor.min", text);
    return false;
}

/* The broker's own rules are stricter than the ranges of single options. */
static bool check_broker(const struct conf *c, struct conf_errors *errors)
{
    char why[160], text[256];
    struct hb_broker_options o;
    conf_broker_options(c, &o);
    if (c->broker.weights.n > 0 && c->broker.weights.n != c->levels) {
        snprintf(text, sizeof text,
                 "broker.weights: %zu weights for %u levels; expected one for each, or []",
                 c->broker.weights.n, c->levels);
        disagree(c, errors, "broker.weights", "levels", text);
        return false;
    }
    if (hb_broker_options_valid(&o, why, sizeof why))
        return true;
    snprintf(text, sizeof text, "broker: %s", why);
    disagree(c, errors, "broker.dead_overflow", "broker.max_dead", text);
    return false;
}

/* The option that has made a queue order by keys: an entry may have set either. */
static const char *cause_of_order(const struct conf *c)
{
    return conf_place_of(c, "backend")->in_entry ? "backend" : "policy";
}

/* By keys nobody looks at a level, whoever set it; and the budget counts with estimates. */
static bool check_levels_by_hand(const struct conf *c, struct conf_errors *errors)
{
    bool fine = true;
    if (c->policy != CONF_POLICY_SEPT || c->backend != CONF_BACKEND_HARBINGER ||
        c->broker.order == CONF_ORDER_FIFO)
        return true;
    if (c->mode == CONF_MODE_STATIC) {
        disagree(c, errors, "mode", cause_of_order(c),
                 "mode: static gives no estimates, which policy: sept needs; set policy: paper, or "
                 "mode: shadow or predictive");
        fine = false;
    }
    if (c->broker.order == CONF_ORDER_AUTO && c->work.respect_priority != CONF_RESPECT_NEVER &&
        c->work.respect_priority != CONF_RESPECT_AUTO) {
        disagree(c, errors, "work.respect_priority", cause_of_order(c),
                 "work.respect_priority: priorities set levels, which policy sept uses only with "
                 "broker.order: levels");
        fine = false;
    }
    return fine;
}

/* Options that policy sept has its own answer to. */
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
static bool check_sept(const struct conf *c, const struct conf *presets, struct conf_errors *errors)
{
    struct conf_change changes[CONF_MAX_OPTIONS];
    bool fine = check_levels_by_hand(c, errors);
    size_t n = c->policy == CONF_POLICY_SEPT ? conf_diff(c, presets, changes) : 0;
    for (size_t i = 0; i < n; i++) {
        char text[160];
        if (!is_of_the_paper(changes[i].key))
            continue;
        /* A listed queue may inherit a value that is meant for the other queues. */
        if (c->is_listed && !conf_place_of(c, changes[i].key)->in_entry)
            continue;
        snprintf(text, sizeof text,
                 "%s: has no meaning with policy: sept; set policy: paper, or remove it",
                 changes[i].key);
        disagree(c, errors, changes[i].key, "policy", text);
        fine = false;
    }
    return fine;
}

static bool check_chain(const struct conf *c, struct conf_errors *errors)
{
    /* A listed queue may inherit a value that is meant for the other queues. */
    bool inherited = c->is_listed && !conf_place_of(c, "key.chain")->in_entry;
    if (!c->key.chain || c->policy == CONF_POLICY_SEPT || inherited)
        return true;
    disagree(c, errors, "key.chain", "policy",
             "key.chain: has no meaning with policy: paper; set policy: sept, or remove it");
    return false;
}

static bool check_needs_broker(const struct conf *c, struct conf_errors *errors, const char *key,
                               bool is_set)
{
    char text[200];
    if (!is_set || (c->is_listed && !conf_place_of(c, key)->in_entry) ||
        conf_uses_backend(c, CONF_BACKEND_HARBINGER))
        return true;
    snprintf(text, sizeof text,
             "%s: needs backend: harbinger; with backend: rabbitmq, RabbitMQ chooses each worker's "
             "next job",
             key);
    disagree(c, errors, key, "backend", text);
    return false;
}

/* Only the order by keys can leave a slot idle. A listed queue may inherit a value that is meant for the other queues. */
static bool check_reserve(const struct conf *c, struct conf_errors *errors)
{
    if (c->sept.reserve == 0 || (c->is_listed && !conf_place_of(c, "sept.reserve")->in_entry))
        return true;
    if (!conf_uses_backend(c, CONF_BACKEND_HARBINGER))
        disagree(c, errors, "sept.reserve", "backend",
                 "sept.reserve: needs backend: harbinger; with backend: rabbitmq, RabbitMQ gives "
                 "the next job to any free worker");
    else if (c->policy != CONF_POLICY_SEPT)
        disagree(c, errors, "sept.reserve", "policy",
                 "sept.reserve: has no meaning with policy: paper; set policy: sept, or remove it");
    else if (c->broker.order != CONF_ORDER_AUTO)
        disagree(c, errors, "sept.reserve", "broker.order",
                 "sept.reserve: needs the order by keys; set broker.order: auto, or remove it");
    else
        return true;
    return false;
}

/* One is of no use without the other. */
static bool check_rpc(const struct conf *c, struct conf_errors *errors)
{
    bool certificate = c->rpc.certificate[0] != '\0', key = c->rpc.key[0] != '\0';
    if (certificate == key)
        return true;
    disagree(c, errors, certificate ? "rpc.certificate" : "rpc.key",
             certificate ? "rpc.key" : "rpc.certificate",
             certificate ? "rpc.certificate: needs rpc.key" : "rpc.key: needs rpc.certificate");
    return false;
}

static bool check_http(const struct conf *c, struct conf_errors *errors)
{
    if (c->http.key[0] == '\0' || c->http.certificate[0] != '\0')
        return true;
    disagree(c, errors, "http.key", "http.certificate", "http.key: needs http.certificate");
    return false;
}

static bool check_proxy(const struct conf *c, struct conf_errors *errors)
{
    struct hostport at;
    bool fine = true;
    if (c->proxy.listen[0] != '\0' && !c->is_listed &&
        !conf_uses_backend(c, CONF_BACKEND_HARBINGER)) {
        disagree(c, errors, "proxy.listen", "backend",
                 "proxy.listen: needs backend: harbinger; with backend: rabbitmq, workers connect "
                 "directly to RabbitMQ");
        fine = false;
    }
    if (c->proxy.listen[0] != '\0' && strcmp(c->proxy.listen, c->rpc.listen) == 0 &&
        hostport_split(c->proxy.listen, &at) && strcmp(at.port, "0") != 0) {
        disagree(c, errors, "proxy.listen", "rpc.listen",
                 "proxy.listen: is the same as rpc.listen; give each its own address");
        fine = false;
    }
    if (c->proxy.key[0] != '\0' && c->proxy.certificate[0] == '\0') {
        disagree(c, errors, "proxy.key", "proxy.certificate", "proxy.key: needs proxy.certificate");
        fine = false;
    }
    if (c->proxy.upstream_tls && c->proxy.upstream[0] == '\0') {
        disagree(c, errors, "proxy.upstream_tls", "proxy.upstream",
                 "proxy.upstream_tls: needs proxy.upstream; an address of amqp.uri has TLS when it "
                 "begins with amqps://");
        fine = false;
    }
    return fine;
}

/* Who names authorities believes that the connection is secure. */
static bool check_tls(const struct conf *c, struct conf_errors *errors)
{
    const struct {
        const char *key, *value;
    } options[] = {
        {"amqp.ca_file", c->amqp.ca_file},
        {"amqp.server_name", c->amqp.server_name},
        {"amqp.certificate", c->amqp.certificate},
    };
    bool fine = true, has_tls = conf_has_tls(c) || c->proxy.upstream_tls ||
                                strncmp(c->management.uri, "https://", 8) == 0;
    for (size_t i = 0; i < ARRAY_SIZE(options) && !has_tls; i++) {
        char text[128];
        if (options[i].value[0] == '\0')
            continue;
        snprintf(text, sizeof text, "%s: there is no TLS without amqps:// in amqp.uri",
                 options[i].key);
        disagree(c, errors, options[i].key, "amqp.uri", text);
        fine = false;
    }
    if (c->amqp.key[0] != '\0' && c->amqp.certificate[0] == '\0') {
        disagree(c, errors, "amqp.key", "amqp.certificate", "amqp.key: needs amqp.certificate");
        fine = false;
    }
    return fine;
}

/* A queue with two roles would feed Harbinger its own output. */
static bool check_queues(const struct conf *c, struct conf_errors *errors)
{
    const struct {
        const char *key, *queue;
    } queues[] = {
        {"intake.queue", c->intake.queue},
        {"work.queue", c->work.queue},
        {"parked.queue", c->parked.queue},
        {"reports.queue", c->reports.queue},
    };
    bool fine = true;
    for (size_t i = 0; i < ARRAY_SIZE(queues); i++) {
        for (size_t k = 0; k < i; k++) {
            if (strcmp(queues[i].queue, queues[k].queue) != 0)
                continue;
            char text[384];
            snprintf(text, sizeof text, "%s: '%s' is also %s; give each its own queue",
                     queues[i].key, queues[i].queue, queues[k].key);
            disagree(c, errors, queues[i].key, queues[k].key, text);
            fine = false;
        }
    }
    return fine;
}

/* Each held message takes room in tables that are made at the start. */
static bool check_window(const struct conf *c, struct conf_errors *errors)
{
    char text[160];
    if (conf_intake_window(c) <= CONF_MAX_WINDOW)
        return true;
    snprintf(text, sizeof text,
             "intake.window: %u channels of %u messages are more than %u together",
             conf_intake_channels(c), conf_channel_window(c), CONF_MAX_WINDOW);
    disagree(c, errors, "intake.window", "intake.channels", text);
    return false;
}

bool conf_queue_options_agree(const struct conf *c, const struct conf *presets,
                              struct conf_errors *errors)
{
    bool levels = check_levels(c, errors);
    bool durations = check_durations(c, errors);
    bool window = check_window(c, errors);
    bool broker = check_broker(c, errors);
    bool predictor = check_predictor(c, errors);
    bool sept = check_sept(c, presets, errors);
    bool chain = check_chain(c, errors);
    bool reserve = check_reserve(c, errors);
    bool fair = check_needs_broker(c, errors, "fair.tenant", c->fair.tenant.n > 0);
    bool limits = check_needs_broker(c, errors, "max_running", c->max_running.n > 0);
    return levels && durations && window && broker && predictor && chain && sept && reserve &&
           fair && limits;
}

int conf_check(const struct conf *c, struct conf_errors *errors)
{
    struct conf presets;
    if (conf_init_defaults(&presets) < 0)
        return conf_fail_memory(errors);
    bool options = conf_queue_options_agree(c, &presets, errors);
    bool queues = check_queues(c, errors);
    bool rpc = check_rpc(c, errors);
    bool proxy = check_proxy(c, errors);
    bool http = check_http(c, errors);
    bool tls = check_tls(c, errors);
    int list = conf_has_queues(c) ? conf_check_list(c, &presets, options && queues, errors) : 0;
    conf_fini(&presets);
    if (list < 0)
        return list;
    return options && queues && rpc && proxy && http && tls ? 0 : ERR_CONFIG;
}
