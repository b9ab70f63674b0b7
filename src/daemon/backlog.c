#include "daemon/backlog.h"

#include "daemon/backend/queue_depth.h"
#include "daemon/queue.h"
#include "io/os/clock.h"

/* Another replica that restarts or reconnects is away for a moment only. */
#define SHARED_FOR (60 * MONO_S)

/* How often a listed queue that holds no jobs asks for the number of its consumers. */
#define IDLE_COUNT_EVERY (15 * MONO_S)

/* The most questions that are asked in a row after a wake, while the intake is still adding subscriptions. */
enum { EARLY_COUNTS = 30 };

/* A backlog must be out of reach for this long before Harbinger gives advice about it. */
#define OUT_OF_REACH_FOR (10 * MONO_S)

/* Longer than Kubernetes waits before it restarts a worker that keeps crashing. */
#define KEEP_FAILED_FOR (600 * MONO_S)

/* Other consumers matter only for the jobs that the intake holds. Asking about hundreds of idle queues every second
 * would cost RabbitMQ more than the queues do, because their processes could never hibernate. */
static bool count_is_due(const struct queue *q, int own, mono_t now)
{
    return !q->options.conf->is_listed || queue_unacked(q) > 0 || own != q->own_consumers ||
           intake_stats(q->intake)->received != q->received_at_count ||
           now - q->counted_at >= IDLE_COUNT_EVERY;
}

/* RabbitMQ's answer belongs to an earlier question, so it counts only if our own consumers have not
 * changed since. A quorum queue is treated as shared without asking. */
static void count_other_consumers(struct queue *q, mono_t now)
{
    struct queue_depth_value depth;
    int own = intake_subscriptions(q->intake);
    if (q->depth == NULL || q->topology.intake_facts->type == TOPOLOGY_QUORUM)
        return;
    if (own > 0 && own == q->own_consumers && queue_depth_value(q->depth, &depth)) {
        q->has_counted = true;
        if (depth.consumers > (uint32_t)own)
            q->shared_until = now + SHARED_FOR;
    }
    if (own > 0 && count_is_due(q, own, now) && queue_depth_look(q->depth, now)) {
        q->counted_at = now;
        q->received_at_count = intake_stats(q->intake)->received;
    }
    q->own_consumers = own;
}

/* An answer counts only if the intake's own subscriptions have not changed since the question. */
bool backlog_take_answer(struct queue *q)
{
    struct queue_depth_value depth;
    int own = intake_subscriptions(q->intake);
    if (q->n_early_counts == 0 || !queue_depth_value(q->depth, &depth))
        return false;
    if (own > 0 && own == q->own_at_early_count) {
        q->n_early_counts = 0;
        q->has_counted = depth.consumers <= (uint32_t)own;
        return q->has_counted;
    }
    q->own_at_early_count = own;
    if (--q->n_early_counts > 0)
        (void)queue_depth_look(q->depth, clock_now());
    return false;
}

void backlog_wake(struct queue *q)
{
    const struct conf *conf = q->options.conf;
    q->has_counted = false;
    if (q->depth == NULL || q->topology.intake_facts->type != TOPOLOGY_CLASSIC ||
        conf_deep_window(conf) == conf_intake_window(conf))
        return;
    q->n_early_counts = EARLY_COUNTS;
    q->own_at_early_count = -1;
    (void)queue_depth_look(q->depth, clock_now());
}

static bool is_nearly_full(const struct queue *q)
{
    const struct intake_stats *s = intake_stats(q->intake);
    return s->prefetch > 0 &&
           (s->unacked >= s->prefetch - s->prefetch / 8 || intake_is_full(q->intake));
}

/* Giving jobs back costs a quorum job a delivery, and other consumers should find jobs in the queue. */
static bool may_grow(const struct queue *q)
{
    return q->topology.intake_facts->type == TOPOLOGY_CLASSIC && q->has_counted &&
           clock_now() >= q->shared_until && !q->standing.passes &&
           q->options.conf->mode != CONF_MODE_SHADOW;
}

void backlog_update(struct queue *q)
{
    const struct conf *conf = q->options.conf;
    struct backlog *b = &q->backlog;
    struct queue_depth_value depth;
    b->in_intake = is_nearly_full(q) && queue_depth_value(q->depth, &depth) ? depth.waiting : 0;
    b->n_unsized = b->in_intake;
    b->sized_work_ms = 0;
    spill_add_work(q->spill, b);
    b->window = may_grow(q) ? conf_deep_window(conf) : conf_intake_window(conf);
}

static void advise(struct queue *q, mono_t now)
{
    const struct conf *conf = q->options.conf;
    bool would_help = q->backlog.in_intake > 0 && !conf->spill.enabled &&
                      conf->mode == CONF_MODE_PREDICTIVE && q->limited[0] == '\0' &&
                      !q->topology.intake_facts->single_active &&
                      pipeline_tells_kinds_apart(q->pipeline);
    if (!would_help || q->out_of_reach_since == 0)
        q->out_of_reach_since = would_help ? now : 0;
    bool had_advice = q->advice.deep_backlog != NULL;
    q->advice.deep_backlog = would_help && now - q->out_of_reach_since >= OUT_OF_REACH_FOR
                                 ? "the backlog is deeper than the window, so short jobs wait "
                                   "behind it in RabbitMQ: set spill.enabled"
                                 : NULL;
    if (q->advice.deep_backlog != NULL && !had_advice)
        log_event(q->options.log, LOG_WARN, "useless.deep_backlog",
                  "queue=" LOG_Q " beyond_window=%llu fix=" LOG_Q, conf->intake.queue,
                  (unsigned long long)q->backlog.in_intake, q->advice.deep_backlog);
}

/* A sleeping intake keeps the jobs that have failed here, so that their attempts still count when the workers return.
 * But the workers may have moved to another replica or to RabbitMQ, where they would never get these jobs. The first
 * answer about consumers may still include the intake's own. Workers that poll are not counted, hence the time limit. */
static void watch_failed_jobs(struct queue *q, mono_t now)
{
    struct queue_depth_value depth;
    q->backlog.must_let_go = q->backlog.looks_empty = false;
    if (intake_limit_now(q->intake) > 0 || queue_unacked(q) == 0) {
        q->holds_asleep_since = 0;
        q->n_counts_asleep = 0;
        return;
    }
    if (q->holds_asleep_since == 0)
        q->holds_asleep_since = now;
    int own = intake_subscriptions(q->intake);
    bool is_counted = q->n_counts_asleep > 1 && queue_depth_value(q->depth, &depth);
    bool others_consume = own >= 0 && is_counted && depth.consumers > (uint32_t)own;
    q->backlog.looks_empty = is_counted && depth.waiting == 0;
    q->backlog.must_let_go = others_consume || now - q->holds_asleep_since >= KEEP_FAILED_FOR;
    q->n_counts_asleep += queue_depth_look(q->depth, now);
}

void backlog_tick(struct queue *q, mono_t now)
{
    if (q->depth == NULL)
        return;
    count_other_consumers(q, now);
    watch_failed_jobs(q, now);
    if (is_nearly_full(q))
        (void)queue_depth_look(q->depth, now);
    advise(q, now);
}
