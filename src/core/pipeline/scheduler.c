#include "core/pipeline/scheduler.h"

#include "base/num.h"
#include "core/broker/owner.h"
#include "core/predict/instant_acks.h"

#include <stdlib.h>

struct scheduler {
    struct scheduler_options options;
    struct hb_broker *broker;
    struct notifier available;
    struct instant_acks instant_acks;
    const struct hb_settlement *timed; /* the ack that scheduler_ack_timed is handling, or NULL */
    uint32_t value_hash; /* of the job whose fate the broker told last; its lesson comes next */
};

static unsigned level_of(const struct scheduler *s, const struct decision *decision)
{
    if (!decision->keep_priority)
        return (unsigned)maximum(decision->level, s->options.first_level);
    unsigned lowest = s->options.broker.levels - 1;
    return decision->priority < lowest ? lowest - decision->priority : 0;
}

static struct hb_submission submission_of(const struct scheduler *s, const struct decision *d)
{
    return (struct hb_submission){
        .key = {d->key.raw, d->key.n},
        .n_parent = d->key.n_parent,
        .level = level_of(s, d),
        .estimate_ms = d->estimate_ms,
        .predicted = d->is_scored,
        .predicted_level = d->prediction.level,
        .predicted_ms = d->prediction.estimate_ms,
    };
}

static bool is_guess(const struct decision *d)
{
    return d->estimate_ms >= 0 && (d->prediction.is_guess || d->prediction.from_parent);
}

/* Tells the pipeline what the sidecar learns by counting its work queue. */
static void note_if_empty(struct scheduler *s)
{
    struct hb_broker_stats stats;
    hb_broker_stats(s->broker, &stats);
    if (stats.waiting == 0)
        pipeline_drained(s->options.pipeline, 0);
}

int scheduler_submit(struct scheduler *s, struct scheduler_message *m, mono_t now)
{
    struct decision decision;
    char scratch[JOB_SCRATCH_BYTES];
    note_if_empty(s);
    pipeline_decide(s->options.pipeline, m->job, now, &decision);
    decision.has_arrived_before = m->waited_for > 0;
    m->level = level_of(s, &decision);
    m->reason = decision.reason;
    m->estimate_ms = decision.estimate_ms;
    struct hb_submission submission = submission_of(s, &decision);
    submission.payload = m->payload;
    submission.headers = m->headers;
    submission.owner = m->owner;
    submission.ttl_ns = m->ttl_ns;
    struct broker_extras extras = {
        .waited_for = m->waited_for,
        .rank = m->rank,
        .is_guess = is_guess(&decision),
    };
    if (pipeline_tiers(s->options.pipeline) != NULL)
        extras.rank = (uint8_t)minimum(m->rank * (unsigned)N_TIERS + decision.fair.tier, UINT8_MAX);
    else
        extras.tenant = pipeline_tenant(s->options.pipeline, m->job, scratch);
    int r = broker_submit_with(s->broker, &submission, extras, now, &m->id, &m->message);
    if (r != HB_BROKER_OK)
        return r;
    pipeline_commit(s->options.pipeline, &decision, now);
    pipeline_tell_arrival(s->options.pipeline, m->id, m->job, &decision, now - m->waited_for);
    return r;
}

struct hb_message *scheduler_change_key(struct scheduler *s, struct hb_message *m,
                                        const struct job *job, mono_t now)
{
    struct decision d;
    struct hb_key old = broker_job_of(m).key;
    pipeline_decide(s->options.pipeline, job, now, &d);
    if (text_equal((struct text){old.p, old.n}, (struct text){d.key.raw, d.key.n}))
        return m;
    return broker_change_key(s->broker, m, submission_of(s, &d), is_guess(&d));
}

void scheduler_pass(struct scheduler *s, const struct job *job, mono_t waited_for, mono_t now,
                    struct scheduler_passed *out)
{
    struct decision *d = &out->decision;
    pipeline_decide(s->options.pipeline, job, now, d);
    d->has_arrived_before = waited_for > 0;
    d->is_passed = true;
    out->id = broker_skip_id(s->broker);
    out->lesson = (struct hb_lesson){
        .key = {d->key.raw, d->key.n},
        .parent = {d->key.n_parent > 0 ? d->key.raw : NULL, d->key.n_parent},
        .predicted = d->is_scored,
        .level = d->prediction.level,
        .estimate_ms = d->prediction.estimate_ms,
    };
    pipeline_commit(s->options.pipeline, d, now);
    pipeline_tell_arrival(s->options.pipeline, out->id, job, d, now - waited_for);
}

/* The budget and the listeners get every duration, because the worker really was busy for only that long. */
static void learn_timed(struct scheduler *s, const struct hb_lesson *lesson, mono_t now)
{
    if (instant_acks_admit(&s->instant_acks, pipeline_predictor(s->options.pipeline), lesson, now))
        pipeline_learn(s->options.pipeline, lesson, now);
}

int scheduler_ack_timed(struct scheduler *s, const struct hb_settlement *ack, mono_t now)
{
    s->timed = ack;
    int r = hb_broker_ack(s->broker, ack, now);
    s->timed = NULL;
    return r;
}

void scheduler_end_passed(struct scheduler *s, uint64_t id, enum job_listener_outcome outcome,
                          const struct hb_lesson *lesson, mono_t now)
{
    struct pipeline *pipeline = s->options.pipeline;
    struct key key;
    uint32_t hash = pipeline_tell_outcome(pipeline, id, outcome, lesson->duration_ms, now);
    struct hb_lesson valued = pipeline_lesson_of_value(pipeline, lesson, hash, &key);
    if (lesson->duration_ms >= 0 && outcome == JOB_LISTENER_OK)
        learn_timed(s, &valued, now);
    else if (lesson->duration_ms >= 0 && outcome == JOB_LISTENER_ERROR)
        pipeline_learn_failure(pipeline, lesson, now);
}

void scheduler_set_backlog_elsewhere(struct scheduler *s, uint64_t n_unknown, double known_work_ms)
{
    broker_set_backlog_elsewhere(s->broker, n_unknown, known_work_ms);
}

void scheduler_set_reserve(struct scheduler *s, int wanted, uint32_t slots)
{
    broker_set_reserve(s->broker, wanted == SCHEDULER_RESERVE_AUTO ? BROKER_RESERVE_AUTO : wanted,
                       slots);
}

struct text scheduler_kind_of(struct hb_key key)
{
    struct text rest = {key.p, key.n};
    (void)key_cut_part(&rest);
    return key_cut_part(&rest);
}

int scheduler_set_limits(struct scheduler *s, const struct kind_limit *limits, size_t n)
{
    return broker_set_limits(s->broker, limits, n, scheduler_kind_of) == HB_BROKER_OK ? 0
                                                                                      : ERR_NOMEM;
}

bool scheduler_has_limits(const struct scheduler *s)
{
    struct kind_usage first;
    return broker_limit_at(s->broker, 0, &first);
}

bool scheduler_has_tenants_or_limits(const struct scheduler *s)
{
    return pipeline_has_tenants(s->options.pipeline) || scheduler_has_limits(s);
}

void scheduler_pause(struct scheduler *s, bool is_paused)
{
    broker_pause(s->broker, is_paused);
}

/* ---- the broker's events ---- */

static void learn(void *ctx, const struct hb_lesson *lesson, int64_t now)
{
    struct scheduler *s = ctx;
    struct key key;
    struct hb_lesson valued =
        pipeline_lesson_of_value(s->options.pipeline, lesson, s->value_hash, &key);
    if (s->timed != NULL)
        learn_timed(s, &valued, now);
    else
        pipeline_learn(s->options.pipeline, &valued, now);
}

static void failed(void *ctx, const struct hb_lesson *lesson, int64_t now)
{
    const struct scheduler *s = ctx;
    pipeline_learn_failure(s->options.pipeline, lesson, now);
}

static void censor(void *ctx, struct hb_key key, struct hb_key parent, double lease_ms, int64_t now)
{
    const struct scheduler *s = ctx;
    pipeline_censor(s->options.pipeline, key, parent, lease_ms, now);
}

static void ended(void *ctx, void *owner, const struct hb_end *end, int64_t now)
{
    const struct scheduler *s = ctx;
    if (s->options.ended != NULL)
        s->options.ended(s->options.ctx, owner, end, now);
}

static void tell_fate(void *ctx, uint64_t id, unsigned predicted_level, enum broker_fate fate,
                      double duration_ms, int64_t now)
{
    static const enum job_listener_outcome outcomes[] = {[BROKER_ACKED] = JOB_LISTENER_OK,
                                                         [BROKER_FAILED] = JOB_LISTENER_ERROR,
                                                         [BROKER_OVERRAN] = JOB_LISTENER_TIMEOUT,
                                                         [BROKER_DIED] = JOB_LISTENER_DEAD,
                                                         [BROKER_WITHDRAWN] =
                                                             JOB_LISTENER_WITHDRAWN};
    struct scheduler *s = ctx;
    struct id printed = {pipeline_instance(s->options.pipeline), id, predicted_level};
    pipeline_watch_floods(s->options.pipeline, &printed, duration_ms, now);
    s->value_hash =
        pipeline_tell_outcome(s->options.pipeline, id, outcomes[fate], duration_ms, now);
}

static double estimate(void *ctx, struct hb_key key, struct hb_key parent)
{
    const struct scheduler *s = ctx;
    return pipeline_estimate(s->options.pipeline, key, parent);
}

static void available(void *ctx)
{
    struct scheduler *s = ctx;
    notifier_notify(&s->available);
}

/* ---- life cycle ---- */

struct scheduler *scheduler_new(const struct scheduler_options *o, struct err *err)
{
    char why[160];
    if (!hb_broker_options_valid(&o->broker, why, sizeof why)) {
        err_set(err, ERR_INVALID, "broker: %s", why);
        return NULL;
    }
    bool has_budget = o->broker.order != HB_ORDER_PAPER || pipeline_bound_waits(o->pipeline) == 0;
    struct scheduler *s = has_budget ? calloc(1, sizeof *s) : NULL;
    if (s != NULL) {
        struct hb_broker_events events = {learn, failed, censor, ended, estimate, available, s};
        notifier_init(&s->available);
        s->options = *o;
        s->options.broker.workload = hb_predictor_workload(pipeline_predictor(o->pipeline));
        s->broker = hb_broker_new(&s->options.broker, &events);
    }
    if (s != NULL && s->broker != NULL) {
        broker_on_fate(s->broker, tell_fate);
        return s;
    }
    free(s);
    err_set(err, ERR_NOMEM, "no memory for the broker");
    return NULL;
}

void scheduler_free(struct scheduler *s)
{
    if (s == NULL)
        return;
    notifier_fini(&s->available);
    hb_broker_free(s->broker);
    free(s);
}

struct hb_broker *scheduler_broker(struct scheduler *s)
{
    return s->broker;
}

struct pipeline *scheduler_pipeline(struct scheduler *s)
{
    return s->options.pipeline;
}

bool scheduler_reorders(const struct scheduler *s)
{
    return (s->options.broker.order != HB_ORDER_FIFO &&
            pipeline_tells_kinds_apart(s->options.pipeline)) ||
           scheduler_has_tenants_or_limits(s);
}

struct notifier *scheduler_available(struct scheduler *s)
{
    return &s->available;
}
