#include "daemon/queue_internal.h"
#include "daemon/serve/listeners.h"

#include <stdlib.h>
#include <string.h>

#define SUSPENDED                                                                                 \
    "fair.tenant, max_running and paused kinds do not apply, because the workers get their jobs " \
    "from RabbitMQ: remove the obstacle that `harbinger top` shows"
#define OUT_OF_REACH                                                                              \
    "the backlog is deeper than the window, so other tenants and kinds wait behind it, and idle " \
    "workers would be passed to RabbitMQ: set spill.enabled, or see why jobs are not spilled"
#define UNCOUNTED                                                                             \
    "max_running counts a job only until its ack, and some workers ack before the work: let " \
    "them ack after it (task_acks_late in Celery)"
#define SHARED                                                                                \
    "each replica applies fair.tenant and max_running to its own workers alone: divide each " \
    "limit by the number of replicas"

static struct scheduler *scheduler_of(const struct queue *q)
{
    return q->backend->source->scheduler;
}

static struct kind_override *override_of(const struct fairness *f, const char *kind)
{
    for (size_t i = 0; i < f->n_overrides; i++)
        if (strcmp(f->overrides[i].kind, kind) == 0)
            return &f->overrides[i];
    return NULL;
}

static size_t list_limits(const struct queue *q, struct kind_limit *out)
{
    const struct fairness *f = &q->fairness;
    const struct conf_labels *table = &q->options.conf->max_running;
    size_t n = 0;
    for (size_t i = 0; i < table->n; i++) {
        const struct conf_label *row = &table->v[i];
        const struct kind_override *o = override_of(f, row->label);
        if (o == NULL || (!o->is_paused && row->level > 0))
            out[n++] = (struct kind_limit){text_of(row->label), row->level};
    }
    for (size_t i = 0; i < f->n_overrides; i++)
        if (f->overrides[i].is_paused)
            out[n++] = (struct kind_limit){text_of(f->overrides[i].kind), 0};
    return n;
}

void fairness_apply(struct queue *q)
{
    const struct conf *conf = q->options.conf;
    if (!queue_can_hold(q))
        return;
    struct kind_limit *limits =
        calloc(conf->max_running.n + q->fairness.n_overrides + 1, sizeof *limits);
    size_t n = limits != NULL && conf->mode != CONF_MODE_SHADOW && !q->fairness.is_lifted
                   ? list_limits(q, limits)
                   : 0;
    q->fairness.is_stale = limits == NULL || scheduler_set_limits(scheduler_of(q), limits, n) < 0;
    free(limits);
}

/* ---- pause and resume ---- */

static bool is_paused_by_table(const struct conf *conf, const char *kind)
{
    return conf_label_value(&conf->max_running, kind, strlen(kind)) == 0;
}

static bool is_paused(const struct queue *q, const char *kind)
{
    const struct kind_override *o = override_of(&q->fairness, kind);
    return o != NULL ? o->is_paused : is_paused_by_table(q->options.conf, kind);
}

static struct kind_override *add_override(struct fairness *f, const char kind[ROLL_KIND_BYTES])
{
    if (f->n_overrides == FAIRNESS_MAX_OVERRIDES)
        return NULL;
    struct kind_override *more = realloc(f->overrides, (f->n_overrides + 1) * sizeof *more);
    if (more == NULL)
        return NULL;
    f->overrides = more;
    memcpy(more[f->n_overrides].kind, kind, ROLL_KIND_BYTES);
    return &more[f->n_overrides++];
}

/* An override that says the same as the table is dropped, so that the table counts again. */
static void set_paused(struct queue *q, const char kind[ROLL_KIND_BYTES], bool pauses)
{
    struct fairness *f = &q->fairness;
    struct kind_override *o = override_of(f, kind);
    if (o != NULL && pauses == is_paused_by_table(q->options.conf, kind))
        *o = f->overrides[--f->n_overrides];
    else if (o != NULL || (o = add_override(f, kind)) != NULL)
        o->is_paused = pauses;
    else
        return;
    log_event(q->options.log, LOG_INFO, pauses ? "kind.paused" : "kind.resumed",
              "queue=" LOG_Q " kind=" LOG_Q, name_of(q), kind);
    fairness_apply(q);
}

void fairness_obey(struct queue *q, const struct roll_call *call, struct roll_answer *answer)
{
    struct kind_usage usage = {0};
    bool pauses = call->order == ROLL_PAUSES;
    if (!pauses && call->order != ROLL_RESUMES)
        return;
    if (is_paused(q, call->kind) != pauses)
        set_paused(q, call->kind, pauses);
    answer->has_obeyed = is_paused(q, call->kind) == pauses && !q->fairness.is_stale;
    if (broker_limit_of(scheduler_broker(scheduler_of(q)), text_of(call->kind), &usage))
        answer->n_of_kind = usage.n_running;
}

/* ---- when they do not apply ---- */

/* A queue that is idle, starting or stopping has no worker that a limit would keep from its jobs. */
static bool must_be_a_wire(const struct hold_decision *d)
{
    return d->obstacle != HOLD_NO_OBSTACLE && d->obstacle != HOLD_IDLE &&
           d->obstacle != HOLD_UNCHECKED && d->obstacle != HOLD_STOPPING &&
           d->obstacle != HOLD_DRAIN;
}

void fairness_follow_hold(struct queue *q)
{
    bool is_lifted = must_be_a_wire(&q->steering.hold.decision);
    if (is_lifted == q->fairness.is_lifted)
        return;
    q->fairness.is_lifted = is_lifted;
    fairness_apply(q);
}

static bool limits_fill_the_window(const struct queue *q)
{
    struct hb_broker_stats jobs;
    hb_broker_stats(scheduler_broker(scheduler_of(q)), &jobs);
    return queue_holds(q) && q->backlog.in_intake > 0 && jobs.held > 0 &&
           jobs.held == jobs.waiting && intake_view(q->intake).is_full;
}

static const char *find_advice(const struct queue *q)
{
    bool has_limits = scheduler_has_limits(scheduler_of(q));
    if (q->fairness.is_suspended)
        return SUSPENDED;
    if (q->advice.deep_backlog != NULL || (has_limits && limits_fill_the_window(q)))
        return OUT_OF_REACH;
    if (has_limits && job_source_slots(q->backend->source).acks_early)
        return UNCOUNTED;
    return replica_queue_stats(q->replicas).peers > 0 ? SHARED : NULL;
}

void fairness_tick(struct queue *q)
{
    struct fairness *f = &q->fairness;
    const struct conf *conf = q->options.conf;
    const struct hold *h = &q->steering.hold;
    if (!queue_can_hold(q))
        return;
    if (f->is_stale)
        fairness_apply(q);
    bool is_wanted = conf->fair.tenant.n > 0 || conf->max_running.n > 0 || f->n_overrides > 0;
    f->is_suspended =
        is_wanted && (f->is_lifted || h->count.foreign > 0 || conf->mode == CONF_MODE_SHADOW ||
                      (h->decision.passes && q->steering.workers.passed > 0));
    const char *advice = is_wanted ? find_advice(q) : NULL;
    if (advice != NULL && advice != f->advice)
        log_event(q->options.log, LOG_WARN,
                  f->is_suspended ? "fairness.suspended" : "fairness.weak",
                  "queue=" LOG_Q " fix=" LOG_Q, name_of(q), advice);
    f->advice = advice;
}

void fairness_fini(struct fairness *f)
{
    free(f->overrides);
}
