#include "daemon/backend/embedded_internal.h"
#include "io/amqp/link.h"

static void on_returned(void *ctx)
{
    struct embedded *b = ctx;
    if (b->intake != NULL)
        intake_suspend_awaited(b->intake);
    if (b->retries.has_exhausted)
        embedded_review_retries(b);
}

static void on_used(void *ctx)
{
    struct embedded *b = ctx;
    embedded_start_ticking(b);
    on_returned(b);
    embedded_review_retries(b);
    if (b->intake != NULL && !b->draining && intake_limit_now(b->intake) == 0)
        embedded_size_intake(&b->backend, b->intake);
}

static uint64_t spilled(void *ctx)
{
    const struct embedded *b = ctx;
    return b->context.backlog != NULL ? b->context.backlog->spilled : 0;
}

static bool expects_more(void *ctx)
{
    struct embedded *b = ctx;
    b->get_was_empty = true;
    return b->intake != NULL &&
           (intake_expects_more(b->intake) || (!b->draining && spilled(b) > 0));
}

static uint64_t purge(void *ctx)
{
    struct embedded *b = ctx;
    if (b->intake == NULL)
        return 0;
    size_t n = intake_purge(b->intake);
    if (b->context.on_purge != NULL)
        n += b->context.on_purge(b->context.ctx);
    n += embedded_end_waiting(b, true, delivery_purge);
    return n;
}

static void on_deleted(void *ctx)
{
    const struct embedded *b = ctx;
    if (b->context.on_deleted != NULL)
        b->context.on_deleted(b->context.ctx);
}

static void describe(void *ctx, struct proxy_intake *out)
{
    const struct embedded *b = ctx;
    struct subscriptions_count own = {0};
    if (b->intake != NULL)
        own = intake_subscription_bounds(b->intake);
    *out = (struct proxy_intake){
        .passes = b->context.standing->passes,
        .is_quorum = b->context.facts->type == TOPOLOGY_QUORUM,
        .own_consumers = own,
        .ack_timeout = b->context.standing->consumer_timeout,
    };
}

static bool ignores_nacks(void *ctx)
{
    const struct embedded *b = ctx;
    return server_version_at_least(link_server_version(b->context.consume), 4, 3) &&
           embedded_retry_rules(b).has_delivery_limit;
}

void embedded_make_source(struct embedded *b)
{
    b->source = (struct job_source){.conf = b->context.conf,
                                    .log = b->context.log,
                                    .facts = b->context.facts,
                                    .scheduler = b->scheduler,
                                    .publish = b->context.publish,
                                    .used = on_used,
                                    .returned = on_returned,
                                    .expects_more = expects_more,
                                    .purge = purge,
                                    .spilled = spilled,
                                    .deleted = on_deleted,
                                    .describe = describe,
                                    .ignores_nacks = ignores_nacks,
                                    .ctx = b};
    b->backend.source = &b->source;
}
