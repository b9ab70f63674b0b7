/* What the listeners ask of the proxy (struct job_source). Each `ctx` is the proxy. */
#include "proxy/proxy_internal.h"

static void on_returned(void *ctx)
{
    struct proxy *p = ctx;
    if (p->queue.intake != NULL)
        intake_suspend_awaited(p->queue.intake);
}

static void on_used(void *ctx)
{
    struct proxy *p = ctx;
    held_start_ticking(p);
    on_returned(p);
    held_review_retries(p);
    steering_used(p);
}

static uint64_t spilled(void *ctx)
{
    const struct proxy *p = ctx;
    return p->backlog.spilled;
}

static bool expects_more(void *ctx)
{
    struct proxy *p = ctx;
    p->source.get_was_empty = true;
    return p->queue.intake != NULL && (intake_view(p->queue.intake).expects_more ||
                                       (!p->held.draining && p->backlog.spilled > 0));
}

static uint64_t purge(void *ctx)
{
    struct proxy *p = ctx;
    if (p->queue.intake == NULL)
        return 0;
    size_t n = intake_end_queued(p->queue.intake, END_PURGED);
    n += spill_purge(p->spill);
    n += held_end_waiting(p, END_PURGED);
    return n;
}

static void on_deleted(void *ctx)
{
    struct proxy *p = ctx;
    (void)spill_purge(p->spill);
    queue_doubt(&p->queue, true);
}

static void on_declared(void *ctx, struct text arguments)
{
    const struct proxy *p = ctx;
    queue_check_declared(p->queue.check, arguments);
}

static bool has_startable(const struct proxy *p)
{
    struct hb_broker_stats s;
    hb_broker_stats(broker_of(p), &s);
    return s.waiting > s.held;
}

static void describe(void *ctx, struct proxy_intake *out)
{
    const struct proxy *p = ctx;
    const struct queue_facts *facts = facts_of(&p->queue);
    struct intake_view view = {0};
    if (p->queue.intake != NULL)
        view = intake_view(p->queue.intake);
    *out = (struct proxy_intake){
        .passes = p->steering.hold.decision.passes_through,
        .leaves_next =
            view.leaves_returns && !scheduler_has_limits(p->scheduler) && !has_startable(p),
        .restricts = scheduler_has_limits(p->scheduler),
        .is_quorum = facts->type == TOPOLOGY_QUORUM,
        .may_be_quorum = facts->type == TOPOLOGY_UNKNOWN,
        .single_active = facts->single_active,
        .own_consumers = view.subscriptions,
        .ack_timeout = p->steering.consumer_timeout,
        .assumed_timeout = p->conf->intake.delivery_timeout,
        .times_consumers = server_version_at_least(version_of(&p->queue), 4, 3),
    };
}

static void hold(void *ctx, struct rpc_hold *out)
{
    const struct proxy *p = ctx;
    const struct steering *s = &p->steering;
    struct problems problems;
    queue_list_problems(&p->queue, &problems);
    *out = (struct rpc_hold){hold_state_name(s->hold.decision.state),
                             hold_obstacle_name(s->hold.decision.obstacle), s->reason,
                             queue_summarize(&p->queue, &problems).state};
}

/* Where the queue's order counts, no job may overtake one that a worker has just returned. */
static bool must_wait(void *ctx)
{
    struct proxy *p = ctx;
    bool awaits = p->queue.intake != NULL && intake_expects_return(p->queue.intake) &&
                  held_retry_rules(p).in_order;
    p->held.owes_notice = p->held.owes_notice || awaits;
    return awaits;
}

int proxy_serve(struct proxy *p, struct err *err)
{
    p->source = (struct job_source){.conf = p->conf,
                                    .log = p->log,
                                    .facts = facts_of(&p->queue),
                                    .scheduler = p->scheduler,
                                    .publish = p->queue.options.publish,
                                    .used = on_used,
                                    .returned = on_returned,
                                    .expects_more = expects_more,
                                    .purge = purge,
                                    .park = held_park_passed,
                                    .hold = hold,
                                    .spilled = spilled,
                                    .deleted = on_deleted,
                                    .declared = on_declared,
                                    .describe = describe,
                                    .confirms_timeout = steering_confirms_timeout,
                                    .retries_here = held_retries_here,
                                    .pass_on = held_pass_on,
                                    .must_wait = must_wait,
                                    .ctx = p};
    return listeners_serve(p->listeners, &p->source, err);
}
