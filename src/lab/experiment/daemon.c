#include "lab/experiment/daemon.h"

#include "config/conf_table.h"
#include "config/queues.h"
#include "lab/sim/arms.h"

#include <stdlib.h>
#include <string.h>

bool daemon_arm_is(const char *spec)
{
    return text_is((struct text){spec, strcspn(spec, ":")}, DAEMON_ARM);
}

bool daemon_arm_knows(struct text name)
{
    return conf_table_find(name.p, name.n) >= 0;
}

/* ---- from the configuration to the simulator's options ---- */

static enum sim_router router_of(enum conf_mode mode)
{
    switch (mode) {
    case CONF_MODE_STATIC: return SIM_MAP;
    case CONF_MODE_SHADOW: return SIM_SHADOW;
    case CONF_MODE_PREDICTIVE: break;
    }
    return SIM_FLOW;
}

/* Only the order is taken over. Simulated jobs neither fail nor expire. */
static void take_order(struct hb_broker_options *to, const struct conf *c)
{
    struct hb_broker_options from;
    conf_broker_options(c, &from);
    bool by_priorities = c->backend == CONF_BACKEND_SIDECAR;
    to->order = by_priorities ? HB_ORDER_PAPER : from.order;
    to->aging_threshold_ns = by_priorities ? 0 : from.aging_threshold_ns;
    to->aging_interval_ns = from.aging_interval_ns;
    to->weighted = from.weighted && !by_priorities;
    if (to->weighted)
        memcpy(to->weights, from.weights, sizeof to->weights);
    to->pause = from.pause;
    to->patience = from.patience;
    to->own_share = from.own_share;
    to->grace_ns = from.grace_ns;
}

static void take_conf(struct sim_options *o, const struct conf *c)
{
    o->router = router_of(c->mode);
    o->size_bins = c->key.size.kind != CONF_SOURCE_NONE;
    o->fields = c->key.fields == CONF_FIELDS_AUTO ? SIM_FIELDS_AUTO : SIM_FIELDS_OFF;
    o->chain = c->key.chain && c->policy == CONF_POLICY_SEPT;
    o->fair = c->fair.tenant.n > 0;
    o->by_priorities = c->backend == CONF_BACKEND_SIDECAR;
    o->reserve = c->sept.reserve == CONF_RESERVE_AUTO ? SIM_RESERVE_AUTO : c->sept.reserve;
    conf_predictor_options(c, &o->predictor);
    take_order(&o->broker, c);
}

/* `backend: sidecar` republishes every job at once and never sees the workers, so it has none of these limits. */
static void take_limits(struct sim_options *o, const struct conf *c)
{
    if (c->backend == CONF_BACKEND_SIDECAR)
        return;
    bool is_quorum = o->intake.queue_type == SIM_QUORUM;
    o->intake.window = is_quorum ? conf_intake_window(c) : conf_deep_window(c);
    o->intake.bytes = c->intake.window_bytes;
    o->intake.spills = c->spill.enabled && c->mode == CONF_MODE_PREDICTIVE;
    if (o->intake.window == conf_intake_window(c) && !c->spill.enabled && c->intake.idle_after > 0)
        o->intake.per_worker = c->intake.per_worker;
    o->intake.lane_window = c->spill.window;
    if (c->proxy.max_window > 0 && c->proxy.max_window < o->prefetch)
        o->prefetch = c->proxy.max_window;
    else if (c->proxy.max_window == 0 && c->proxy.narrow_windows)
        o->prefetch = 1;
}

/* ---- settings ---- */

enum { SETTINGS_MAX = 512 };

struct daemon_arm_settings {
    struct conf *conf;
    struct text later[SETTINGS_MAX]; /* the simulator's own, which override the configuration */
    size_t n_later;
};

static int first_error(const struct conf_errors *errors, int code, struct err *e)
{
    return err_set(e, code, "%s", errors->n > 0 ? errors->line[0] : err_name(code));
}

static int set_in_conf(struct conf *c, struct text setting, struct err *e)
{
    struct conf_errors errors = {0};
    char *assignment = strndup(setting.p, setting.n);
    int code = assignment != NULL ? conf_set(c, assignment, &errors) : ERR_NOMEM;
    free(assignment);
    return code < 0 ? first_error(&errors, code, e) : 0;
}

/* The simulator writes weights without commas, and its lease cuts off every job and not only those over gRPC. */
static bool is_for_simulator(struct text name)
{
    return !daemon_arm_knows(name) || text_is(name, "broker.weights") ||
           text_is(name, "broker.lease");
}

static int take_list(struct daemon_arm_settings *s, struct text list, char separator, struct err *e)
{
    while (list.n > 0) {
        struct text setting = text_cut(&list, separator), value = setting;
        if (setting.n == 0)
            continue;
        if (s->n_later == SETTINGS_MAX)
            return err_set(e, ERR_INVALID, "more than %d options", SETTINGS_MAX);
        if (is_for_simulator(text_cut(&value, '=')))
            s->later[s->n_later++] = setting;
        else if (set_in_conf(s->conf, setting, e) < 0)
            return e->code;
    }
    return 0;
}

static int apply(struct sim_options *o, struct conf *c, const char *settings, const char *spec,
                 struct err *e)
{
    struct daemon_arm_settings s = {.conf = c};
    struct conf_errors errors = {0};
    if (take_list(&s, text_of(settings), ',', e) < 0 ||
        take_list(&s, text_of(spec + strlen(DAEMON_ARM)), ':', e) < 0)
        return e->code;
    int code = conf_check(c, &errors);
    if (code < 0)
        return first_error(&errors, code, e);
    take_conf(o, c);
    for (size_t i = 0; i < s.n_later; i++)
        if (sim_option_assign(o, s.later[i], e) < 0)
            return e->code;
    if (o->by_priorities && conf_obstacle_to_tiers(c) != NULL)
        o->fair = false;
    take_limits(o, c);
    return 0;
}

struct conf *daemon_arm_apply(struct sim_options *o, const struct conf *conf, const char *settings,
                              const char *spec, struct err *e)
{
    struct conf_errors errors = {0};
    struct conf *c = calloc(1, sizeof *c);
    int code = ERR_NOMEM;
    if (c != NULL)
        code = conf != NULL ? conf_copy(conf, c) : conf_init_defaults(c);
    code = code < 0 ? first_error(&errors, code, e) : apply(o, c, settings, spec, e);
    if (code == 0)
        return c;
    daemon_arm_free(c);
    err_prefix(e, "arm " DAEMON_ARM);
    return NULL;
}

void daemon_arm_free(struct conf *c)
{
    if (c != NULL)
        conf_fini(c);
    free(c);
}
