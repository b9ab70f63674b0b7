/* Gathers the facts for core/pipeline/deadlines.h and core/forward/leaving.c, and tells the operator when deadlines hold the order back. */
#include "base/num.h"
#include "config/work_queue.h"
#include "core/predict/hindsight.h"
#include "queue/intake/message_job.h"
#include "sidecar/sidecar_internal.h"

#include <math.h>

/* A queue whose backlog hovers at the bound would otherwise fill the log. */
#define LOGS_EVERY (600 * MONO_S)

static mono_t ttl_of_intake(const struct sidecar *s)
{
    struct queue_number ms = queue_ttl_ms(facts_of(&s->queue));
    return ms.is_set && ms.value < MONO_NEVER / MONO_MS ? (mono_t)ms.value * MONO_MS : MONO_NEVER;
}

static mono_t patience_of_work_queue(const struct sidecar *s)
{
    const struct work_view *v = &s->rules.view;
    int64_t limit = work_delivery_limit(v->work, v->version);
    bool drops_requeued_jobs =
        limit != WORK_NO_LIMIT && !work_queue_sends_back(v) && sidecar_may_reprieve(s);
    return drops_requeued_jobs ? reprieve_patience((uint64_t)limit + 1) : 0;
}

void sidecar_gather_deadlines(const struct sidecar *s, struct forward_backlog *b, mono_t now)
{
    const struct sidecar_deadlines *o = &s->deadlines;
    b->ttl = ttl_of_intake(s);
    b->has_ttl = b->ttl != MONO_NEVER;
    b->longest_ms = o->longest_ms;
    b->has_deadlines = deadlines_are_pending(&o->rule, now) || !s->decision.pass.has_counted;
    b->may_expire = deadlines_may_drop_jobs(&o->rule, now);
    b->is_tight = deadlines_are_surely_tight(&o->rule, HUGE_VAL, now);
    struct queue_depth_value depth = {0};
    (void)headroom_depth(s->headroom, &depth);
    b->is_exposed = deadlines_are_exposed(&o->rule, depth.waiting + headroom_unseen(s->headroom),
                                          o->longest_ms, now);
    b->has_met_old_job = o->has_met_old_job;
}

void sidecar_follow_deadlines(struct sidecar *s, mono_t now)
{
    struct forward_replicas peers = replica_queue_sidecars(s->queue.replicas);
    struct queue_depth_value depth = {0};
    (void)headroom_depth(s->headroom, &depth);
    if (peers.are_unheard && s->decision.obstacle == FORWARD_INTAKE_WORKERS && depth.waiting > 0)
        deadlines_lose_sight(&s->deadlines.rule);
    struct deadlines_facts facts = {
        .slots = (uint32_t)maximum(s->sorting.registry.slots, depth.consumers),
        .queue_ttl = ttl_of_intake(s),
        .patience = patience_of_work_queue(s),
        .has_inherited = s->decision.pass.n_inherited > 0 || peers.are_unheard,
        .n_peers = peers.n,
        .peers = peers.deadlines};
    deadlines_follow(&s->deadlines.rule, &facts, now);
}

bool sidecar_awaits_confirms(struct sidecar *s, const struct delivery *d, mono_t now)
{
    struct sidecar_deadlines *o = &s->deadlines;
    if (sidecar_n_unconfirmed(s) == 0)
        o->unconfirmed_ms = 0;
    return deadlines_await_confirms(&o->rule, delivery_lives_for(d, now), o->unconfirmed_ms);
}

bool sidecar_meets_old_job(struct sidecar *s, const struct delivery *d, mono_t now)
{
    mono_t safe_life =
        d->redelivered ? s->decision.safe_life_if_redelivered : s->decision.safe_life;
    if (safe_life == 0 || !delivery_has_expiration(d) || delivery_lives_for(d, now) >= safe_life ||
        message_deadline_is_checked(&d->message))
        return false;
    s->deadlines.has_met_old_job = true;
    return true;
}

static const char *why_in_order(const struct sidecar *s, mono_t now)
{
    if (s->conf->mode != CONF_MODE_PREDICTIVE || !s->deadlines.has_held_back)
        return NULL;
    if (deadlines_are_unseen(&s->deadlines.rule))
        return "jobs that an earlier daemon has forwarded still wait, and may have deadlines";
    if (!deadlines_are_tight(&s->deadlines.rule, now))
        return NULL;
    return deadlines_are_pending(&s->deadlines.rule, now)
               ? "waiting jobs could expire if others overtook them"
               : "a job that overtook this backlog and was then requeued could reach the delivery "
                 "limit";
}

void sidecar_tick_deadlines(struct sidecar *s, mono_t now)
{
    struct sidecar_deadlines *o = &s->deadlines;
    o->longest_ms = hindsight_quantile_ms(pipeline_predictor(s->queue.pipeline), 1);
    o->why = why_in_order(s, now);
    o->has_held_back = o->why != NULL;
    if (o->why == NULL || now < o->may_log_at)
        return;
    o->may_log_at = now + LOGS_EVERY;
    log_event(s->log, LOG_INFO, "work.in_order", "queue=" LOG_Q " reason=" LOG_Q,
              s->conf->work.queue, o->why);
}
