#include "lab/sim/router.h"

#include "base/num.h"
#include "core/pipeline/key_name.h"

#include <assert.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define SIZE_HEADER   "size"
#define TENANT_HEADER "tenant"

enum { ROUTER_NEW = 0xffff, GROUP_SHIFT = 8, KEY_LEVEL_MASK = 0xff };

static bool uses_flow(enum sim_router r)
{
    return r == SIM_FLOW || r == SIM_SHADOW;
}

static const char *sim_router_name(enum sim_router r)
{
    static const char *const names[] = {
#define SIM_ROUTER_WORD(name, word) word,
        SIM_ROUTER_MAP(SIM_ROUTER_WORD)
#undef SIM_ROUTER_WORD
    };
    return (unsigned)r < ARRAY_SIZE(names) ? names[r] : "unknown";
}

/* ---- the core for it ---- */

/* A level per key, all with the same share: what is charged is the level's running average. If there are more
 * keys than levels, several keys share a level. */
static void adjust_queues(const struct sim_plan *plan, struct sim_options *o)
{
    uint32_t n = minimum(plan->info.n_keys, HB_LEVELS_MAX);
    o->predictor.levels = n;
    o->predictor.default_level = 0;
    o->broker.aging_threshold_ns = 0;
    o->broker.weighted = true;
    for (uint32_t i = 0; i < n; i++)
        o->broker.weights[i] = 1;
}

int router_adjust(const struct sim_plan *plan, struct sim_options *o, struct err *e)
{
    char why[160];
    if (o->router == SIM_QUEUES)
        adjust_queues(plan, o);
    if (o->router == SIM_FIFO || o->router == SIM_SPLIT)
        o->broker.order = HB_ORDER_FIFO;
    if (o->router == SIM_MAP && o->map == NULL)
        return err_set(e, ERR_INVALID, "there is no map from keys to levels");
    o->fair = o->fair && o->router == SIM_FLOW && plan->info.n_tenants > 0;
    if (o->router != SIM_FLOW)
        o->n_limits = 0;
    o->broker.levels = o->predictor.levels;
    if (!hb_predictor_options_valid(&o->predictor, why, sizeof why))
        return err_set(e, ERR_INVALID, "predictor: %s", why);
    if (!hb_broker_options_valid(&o->broker, why, sizeof why))
        return err_set(e, ERR_INVALID, "broker: %s", why);
    return 0;
}

/* ---- the pipeline's view of a job ---- */

struct text router_tenant(const struct sim_job *job, char scratch[JOB_SCRATCH_BYTES])
{
    int n = snprintf(scratch, JOB_SCRATCH_BYTES, "%lu", (unsigned long)job->tenant);
    return (struct text){scratch, (size_t)n};
}

static struct text header_of(const void *message, const char *name, char scratch[JOB_SCRATCH_BYTES])
{
    const struct sim_job *job = ((const struct router *)message)->shown;
    if (strcmp(name, TENANT_HEADER) == 0)
        return router_tenant(job, scratch);
    if (job->size == SIM_NO_SIZE || strcmp(name, SIZE_HEADER) != 0)
        return (struct text){NULL, 0};
    int n = snprintf(scratch, JOB_SCRATCH_BYTES, "%llu", (unsigned long long)job->size);
    return (struct text){scratch, (size_t)n};
}

/* The pipeline sees a job's fields as its headers. */
static bool next_header(const void *message, size_t *at, struct text *name, struct text *value)
{
    const struct router *r = message;
    struct text row = r->source->fields(r->source->ctx, r->shown->fields);
    struct text rest = {row.p + *at, row.n - *at};
    do {
        *name = text_cut(&rest, '\t');
        *value = text_cut(&rest, '\t');
    } while (value->n == 0 && rest.n > 0);
    *at = row.n - rest.n;
    return value->n > 0;
}

/* The producer is the application, the key its label. The view is valid until the next one. */
static struct job job_of(struct router *r, const struct sim_job *job)
{
    const struct sim_source *s = r->source;
    struct job out = {
        .type = s->key(s->ctx, job->key),
        .message = r,
        .header = header_of,
        .next_header = job->fields != 0 ? next_header : NULL,
    };
    r->shown = job;
    if (job->producer != SIM_NO_PRODUCER && s->producer != NULL)
        out.app_id = s->producer(s->ctx, job->producer);
    return out;
}

static struct pipeline_rules rules_of(const struct sim_plan *plan, const struct sim_options *o)
{
    struct pipeline_rules rules = {
        .mode = o->router == SIM_SHADOW ? PIPELINE_SHADOW : PIPELINE_PREDICTIVE,
        .key = {.producer = {{KEY_APP_ID, NULL}},
                .n_producer = 1,
                .label = {{KEY_TYPE, NULL}},
                .n_label = 1},
        .max_duration_ms = (double)INFINITY,
    };
    rules.key.families = o->predictor.rule == HB_RULE_SEPT;
    rules.key.fields = o->fields == SIM_FIELDS_AUTO && rules.key.families && !o->size_bins &&
                       plan->info.n_with_fields > 0;
    rules.key.chain = o->chain;
    if (o->size_bins)
        rules.key.size = (struct key_source){KEY_HEADER, SIZE_HEADER};
    if (o->fair)
        rules.tenant[rules.n_tenant++] = (struct key_source){KEY_HEADER, TENANT_HEADER};
    return rules;
}

static int set_limits(struct scheduler *scheduler, const struct sim_options *o)
{
    if (o->n_limits == 0)
        return 0;
    struct kind_limit *limits = calloc(o->n_limits, sizeof *limits);
    if (limits == NULL)
        return ERR_NOMEM;
    size_t n = 0;
    for (size_t i = 0; i < o->n_limits; i++) {
        limits[n].most = o->limit(o->ctx, i, &limits[n].kind);
        n += limits[n].most > 0;
    }
    int done = scheduler_set_limits(scheduler, limits, n);
    free(limits);
    return done;
}

static void ended(void *ctx, void *owner, const struct hb_end *end, int64_t now)
{
    const struct router *r = ctx;
    if (end->how == HB_ENDED_DEAD)
        r->died(r->ctx, owner);
}

int router_init(struct router *r, const struct sim_plan *plan, const struct sim_source *source,
                const struct sim_options *o, struct err *e)
{
    r->plan = plan;
    r->source = source;
    r->options = o;
    struct pipeline_options pipeline = {.rules = rules_of(plan, o), .predictor = o->predictor};
    r->pipeline = pipeline_new(&pipeline, e);
    if (r->pipeline == NULL)
        return e->code;
    if (pipeline_allow_tiers(r->pipeline, o->by_priorities) < 0)
        return err_set(e, ERR_NOMEM, "no memory for fair share");
    r->scheduler = scheduler_new(
        &(struct scheduler_options){
            .pipeline = r->pipeline, .broker = o->broker, .ended = ended, .ctx = r},
        e);
    if (r->scheduler == NULL)
        return e->code;
    r->by_key = malloc(plan->info.n_keys * sizeof r->by_key[0]);
    if (r->by_key == NULL)
        return err_set(e, ERR_NOMEM, "no memory for %lu keys", (unsigned long)plan->info.n_keys);
    for (uint32_t i = 0; i < plan->info.n_keys; i++)
        r->by_key[i] = ROUTER_NEW;
    if (set_limits(r->scheduler, o) < 0)
        return err_set(e, ERR_NOMEM, "no memory for the limits of max_running");
    return 0;
}

void router_fini(struct router *r)
{
    scheduler_free(r->scheduler);
    pipeline_free(r->pipeline);
    free(r->by_key);
    *r = (struct router){0};
}

static int by_explained(const void *a, const void *b)
{
    return num_compare_doubles(&((const struct sim_choice *)b)->explains,
                               &((const struct sim_choice *)a)->explains);
}

/* The body's length is constant, so each choice is a header. */
int router_list_choices(struct router *r, struct sim_choices *out)
{
    const struct fields *fields = pipeline_fields(r->pipeline);
    struct field_info info;
    out->v = calloc(fields_stats(fields).n_split + 1, sizeof *out->v);
    if (out->v == NULL)
        return ERR_NOMEM;
    for (size_t at = 0; fields_next_choice(fields, &at, &info); out->n++) {
        struct sim_choice *c = &out->v[out->n];
        const char *path = strstr(info.name, FIELD_HEADER);
        key_name_print(&info.kind, c->kind);
        snprintf(c->column, sizeof c->column, "%s", path + strlen(FIELD_HEADER));
        snprintf(c->name, sizeof c->name, "%.*s%s", (int)(path - info.name), info.name, c->column);
        c->explains = info.explains;
    }
    qsort(out->v, out->n, sizeof *out->v, by_explained);
    return 0;
}

void router_teach(struct router *r, const struct sim_job *job, mono_t at)
{
    if (!uses_flow(r->options->router) || !r->options->warm)
        return;
    struct job view = job_of(r, job);
    pipeline_learn_history(r->pipeline, &view, (double)job->duration_us / 1000, at);
}

/* ---- levels that hang on the key alone ---- */

static unsigned drawn_level(const struct router *r, struct text key)
{
    const struct hash_seed seed = {r->options->seed, 0};
    return (unsigned)(hash_bytes(&seed, key.p, key.n) % r->options->predictor.levels);
}

static unsigned level_by_key(const struct router *r, uint32_t i, struct text key)
{
    const struct sim_options *o = r->options;
    int by_hand = -1;
    switch (o->router) {
    case SIM_RANDOM: return drawn_level(r, key);
    case SIM_QUEUES: return i % HB_LEVELS_MAX;
    case SIM_HISTORY:
        if (r->plan->median_us[i] >= 0)
            return plan_level(r->plan, o->predictor.levels, r->plan->median_us[i]);
        break;
    case SIM_MAP: by_hand = o->map(o->ctx, key); break;
    default: return 0;
    }
    return by_hand >= 0 ? (unsigned)by_hand : o->predictor.default_level;
}

static uint16_t look_at_key(const struct router *r, uint32_t i)
{
    const struct sim_options *o = r->options;
    struct text key = r->source->key(r->source->ctx, i);
    unsigned level = minimum(level_by_key(r, i, key), o->predictor.levels - 1);
    unsigned group = o->group != NULL ? o->group(o->ctx, key) % SIM_GROUPS : 0;

    return (uint16_t)(group << GROUP_SHIFT | level);
}

/* ---- in ---- */

static int submit_by_hand(struct router *r, struct routed_job *to, mono_t now)
{
    to->reason = sim_router_name(r->options->router);
    to->estimate_ms = -1;
    return hb_broker_submit(
        scheduler_broker(r->scheduler),
        &(struct hb_submission){.owner = to, .level = to->level, .estimate_ms = -1}, now, NULL,
        &to->message);
}

/* The sidecar asks for its work queue's length once a second. */
static void count_for_tiers(struct router *r, mono_t now)
{
    struct tiers *tiers = pipeline_tiers(r->pipeline);
    struct hb_broker_stats stats;
    if (tiers == NULL || now < r->counts_at)
        return;
    hb_broker_stats(scheduler_broker(r->scheduler), &stats);
    tiers_counted(tiers, stats.waiting, 0);
    r->counts_at = mono_add(now, MONO_S);
}

static int submit_to_flow(struct router *r, struct routed_job *to, mono_t waited_for, mono_t now)
{
    struct job view = job_of(r, &to->job);
    struct scheduler_message m = {.job = &view, .owner = to, .waited_for = waited_for};
    count_for_tiers(r, now);
    int result = scheduler_submit(r->scheduler, &m, now);
    to->level = (uint8_t)m.level;
    to->reason = m.reason;
    to->estimate_ms = m.estimate_ms;
    to->message = m.message;
    return result;
}

int router_submit(struct router *r, struct routed_job *to, mono_t waited_for, mono_t now)
{
    const struct sim_job *job = &to->job;
    if (r->by_key[job->key] == ROUTER_NEW)
        r->by_key[job->key] = look_at_key(r, job->key);
    to->level = (uint8_t)(r->by_key[job->key] & KEY_LEVEL_MASK);
    to->group = (uint8_t)(r->by_key[job->key] >> GROUP_SHIFT);
    to->class = (uint8_t)plan_level(r->plan, SIM_CLASSES, job->duration_us);
    if (uses_flow(r->options->router))
        return submit_to_flow(r, to, waited_for, now);
    if (r->options->router == SIM_ORACLE)
        to->level = (uint8_t)plan_level(r->plan, r->options->predictor.levels, job->duration_us);
    return submit_by_hand(r, to, now);
}

void router_withdraw(struct router *r, struct routed_job *job)
{
    int outcome = hb_broker_withdraw(scheduler_broker(r->scheduler), job->message);
    assert(outcome == HB_BROKER_OK);
    (void)outcome;
}

double router_own_estimate(struct router *r, const struct routed_job *job, mono_t now)
{
    if (!uses_flow(r->options->router))
        return -1;
    struct job view = job_of(r, &job->job);
    struct decision decision;
    pipeline_decide(r->pipeline, &view, now, &decision);
    bool is_own = decision.prediction.has_estimate && decision.prediction.reason != HB_FAMILY;
    return is_own ? decision.estimate_ms : -1;
}

void router_note_arrival(struct router *r, const struct routed_job *job, mono_t now)
{
    if (!uses_flow(r->options->router))
        return;
    struct job view = job_of(r, &job->job);
    struct decision decision;
    pipeline_decide(r->pipeline, &view, now, &decision);
    pipeline_note_arrival(r->pipeline, &decision);
}
