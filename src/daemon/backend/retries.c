#include "daemon/backend/retries.h"

enum { MOST_STREAK_FAILURES = 3 }; /* what the field can hold */

enum { DEFAULT_DELIVERY_LIMIT = 20 }; /* of quorum queues, from RabbitMQ 4.0 on */

struct retry_rules retry_rules_of(const struct conf *c, const struct queue_facts *facts,
                                  struct server_version v)
{
    /* A delivery cannot count further, and would never reach a higher limit. */
    uint64_t attempts = c->broker.max_attempts < UINT16_MAX ? c->broker.max_attempts : UINT16_MAX;
    struct retry_rules rules = {.max_attempts = (uint32_t)attempts,
                                .in_order = c->mode == CONF_MODE_SHADOW || facts->single_active};
    bool from_4 = server_version_at_least(v, 4, 0);
    if (rules.max_attempts > 0)
        return rules;
    if (facts->has_delivery_limit && (facts->delivery_limit >= 0 || !from_4)) {
        int64_t limit = facts->delivery_limit > 0 ? facts->delivery_limit : 0;
        rules.has_delivery_limit = true;
        rules.delivery_limit = limit < UINT32_MAX ? (uint32_t)limit : UINT32_MAX;
    } else if (!facts->has_delivery_limit && facts->type == TOPOLOGY_QUORUM && from_4) {
        rules.has_delivery_limit = true;
        rules.delivery_limit = DEFAULT_DELIVERY_LIMIT;
        /* A policy may have raised the limit, so that the jobs would survive an outage. */
        rules.spares_outages = !facts->policies_known && !rules.in_order;
    } else if (c->mode != CONF_MODE_SHADOW) {
        rules.max_attempts = CONF_USUAL_ATTEMPTS;
        rules.spares_outages = true;
    }
    return rules;
}

void retries_init(struct retries *r)
{
    *r = (struct retries){0};
    list_init(&r->streak);
}

bool retries_is_outage(const struct retries *r)
{
    return r->n_failing >= OUTAGE_JOBS;
}

static void keep_apart(struct retries *r, struct delivery *d)
{
    list_remove(&d->link);
    list_push_back(&r->streak, &d->link);
}

static void forgive_streak(struct retries *r)
{
    for (struct list *node = r->streak.next; node != &r->streak; node = node->next) {
        struct delivery *d = LIST_ENTRY(node, struct delivery, link);
        d->failures -= d->streak_failures;
        d->streak_failures = 0;
        d->failed_here = d->failed_here && d->failures > 0;
    }
}

static void join_streak(struct retries *r, struct delivery *d)
{
    if (d->in_streak)
        return;
    d->in_streak = true;
    keep_apart(r, d);
    if (r->n_failing < OUTAGE_JOBS && ++r->n_failing == OUTAGE_JOBS)
        forgive_streak(r);
}

/* Returns whether the failure counts. */
static bool count_failure(struct retries *r, const struct retry_rules *rules, struct delivery *d)
{
    bool is_to_blame = d->outlived_streak || !rules->spares_outages;
    d->outlived_streak = false;
    if (rules->spares_outages)
        join_streak(r, d);
    if (!is_to_blame && retries_is_outage(r))
        return false;
    d->failures += d->failures < UINT16_MAX;
    d->failed_here = true;
    if (!is_to_blame && d->streak_failures < MOST_STREAK_FAILURES)
        d->streak_failures++;
    return true;
}

/* A job that was returned without having been started may have been in a worker's prefetch only because Harbinger
 * changed the order. Such a return ends no job. */
static bool exceeds_limit(const struct retry_rules *rules, const struct delivery *d, bool counted)
{
    return (counted || rules->in_order) && d->returns > rules->delivery_limit;
}

struct broker_retry retries_judge(struct retries *r, const struct retry_rules *rules,
                                  struct delivery *d, bool failed)
{
    bool has_limit = rules->has_delivery_limit || rules->max_attempts > 0;
    bool counted = failed && has_limit && count_failure(r, rules, d);
    if (d->returns < d->failures) /* gRPC workers' failures are counted only here */
        d->returns = d->failures;
    struct broker_retry retry = {.failures = d->failures, .keeps_place = rules->in_order};
    if (rules->has_delivery_limit && exceeds_limit(rules, d, counted)) {
        d->exhausted = r->has_exhausted = retry.held = true;
        keep_apart(r, d);
        return retry;
    }
    bool by_attempts = counted && !rules->has_delivery_limit;
    retry.dies = by_attempts && d->failures >= rules->max_attempts;
    bool is_last = by_attempts && d->failures + 1u == rules->max_attempts && d->streak_failures > 0;
    bool repeats = rules->has_delivery_limit && d->streak_failures >= CONF_USUAL_ATTEMPTS - 1;
    if (failed && !retry.dies && rules->spares_outages &&
        (is_last || repeats || retries_is_outage(r)))
        d->deferred = r->has_deferred = retry.held = true;
    return retry;
}

/* Moves the jobs to `to` that need not be kept apart any more. */
static void let_go(struct retries *r, struct list *to)
{
    for (struct list *node = r->streak.next, *next; node != &r->streak; node = next) {
        struct delivery *d = LIST_ENTRY(node, struct delivery, link);
        next = node->next;
        if (!d->in_streak && !d->deferred && !d->exhausted) {
            list_remove(node);
            list_push_back(to, node);
        }
    }
}

void retries_note_success(struct retries *r, struct list *to)
{
    if (r->n_failing == 0)
        return;
    r->n_failing = 0;
    r->may_release = r->has_deferred;
    for (struct list *node = r->streak.next; node != &r->streak; node = node->next) {
        struct delivery *d = LIST_ENTRY(node, struct delivery, link);
        d->outlived_streak = d->outlived_streak || d->in_streak;
        d->in_streak = false;
        d->streak_failures = 0;
    }
    let_go(r, to);
}

void retries_released(struct retries *r, struct list *to)
{
    r->has_deferred = r->may_release = false;
    let_go(r, to);
}

void retries_forget(struct delivery *d)
{
    list_remove(&d->link);
    d->in_streak = d->deferred = d->exhausted = false;
    d->streak_failures = 0;
}
