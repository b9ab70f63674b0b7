#include "daemon/backend/embedded_internal.h"
#include "io/amqp/link.h"

#include <event2/event.h>

#include <stdio.h>
#include <stdlib.h>

/* ---- parking ---- */

/* A job on its way to the parked queue. */
struct dead_letter {
    struct list all;
    struct delivery *delivery;
    struct parking_job job;
    enum delivery_outcome once_parked;
};

static void dead_letter_free(struct dead_letter *letter)
{
    parking_forget(&letter->job);
    list_remove(&letter->all);
    free(letter);
}

static void dead_letter_settle(struct dead_letter *letter, enum delivery_outcome how)
{
    struct delivery *d = letter->delivery;
    dead_letter_free(letter);
    delivery_settle(d, how);
}

static void on_parked(void *ctx, struct parking_job *job)
{
    struct dead_letter *letter = LIST_ENTRY(job, struct dead_letter, job);
    dead_letter_settle(letter, letter->once_parked);
}

static bool is_useless(void *ctx, struct parking_job *job)
{
    const struct embedded *b = ctx;
    if (b->draining)
        dead_letter_settle(LIST_ENTRY(job, struct dead_letter, job), DELIVERY_REQUEUE);
    return b->draining;
}

bool embedded_park(struct embedded *b, struct delivery *d, const char *why,
                   enum delivery_outcome once_parked)
{
    struct dead_letter *letter = malloc(sizeof *letter);
    if (letter == NULL)
        return false;
    *letter =
        (struct dead_letter){.delivery = d, .job = {.delivery = d}, .once_parked = once_parked};
    list_init(&letter->job.lane);
    list_push_back(&b->dead_letters, &letter->all);
    parking_put(b->parking, &letter->job, why);
    return true;
}

static void park_dead(struct embedded *b, struct delivery *d, const struct hb_end *end)
{
    char why[1400];
    snprintf(why, sizeof why, "%s: %s", hb_dead_reason_name(end->reason), end->details);
    if (!embedded_park(b, d, why, DELIVERY_ACK))
        delivery_settle(d, DELIVERY_REQUEUE);
}

/* A dead-letter exchange may find no route for a copy that has lost its routing key, and would drop it. */
void embedded_reject(struct embedded *b, struct delivery *d)
{
    static const char why[] = "rejected by its worker, and dead-lettered with the queue's name in "
                              "place of its routing key";
    if (!d->misrouted)
        delivery_settle(d, DELIVERY_DISCARD);
    else if (!embedded_park(b, d, why, DELIVERY_DISCARD))
        delivery_settle(d, DELIVERY_REQUEUE);
}

int embedded_start_parking(struct embedded *b)
{
    const struct backend_context *c = &b->context;
    struct parking_options parking = {
        .conf = c->conf, .intake = c->facts, .done = on_parked, .useless = is_useless, .ctx = b};
    return parking_new(c->publish, c->log, &parking, &b->parking);
}

void embedded_stop_parking(struct embedded *b)
{
    parking_free(b->parking);
    b->parking = NULL;
    while (!list_empty(&b->dead_letters))
        dead_letter_settle(LIST_ENTRY(list_first(&b->dead_letters), struct dead_letter, all),
                           DELIVERY_REQUEUE);
}

/* ---- the end of a job ---- */

/* broker.ttl parks a job. RabbitMQ's own limits expire it. */
static bool has_outlived_broker_ttl(const struct embedded *b, const struct delivery *d, mono_t now)
{
    mono_t ttl = b->context.conf->broker.ttl;
    if (delivery_lives_for(d, now) == MONO_NEVER)
        return true;
    return ttl > 0 && !delivery_has_expiration(d) && now - d->received_at >= ttl &&
           !delivery_is_expired(d, now);
}

void embedded_on_ended(void *ctx, void *owner, const struct hb_end *end, int64_t now)
{
    struct embedded *b = ctx;
    struct delivery *d = owner;
    retries_forget(d);
    d->cookie = NULL;
    b->n_deliveries--;
    delivery_set_in_hand(d, false);
    if (b->refused)
        event_active(b->room, EV_TIMEOUT, 0);
    if (end->how == HB_ENDED_ACKED) {
        b->succeeded = true;
        delivery_settle(d, DELIVERY_ACK);
    } else if (end->how == HB_ENDED_REJECTED) {
        embedded_reject(b, d);
    } else if (end->reason == HB_DEAD_TTL_EXPIRED && !has_outlived_broker_ttl(b, d, now)) {
        b->n_expired++;
        delivery_expire(d);
    } else {
        park_dead(b, d, end);
    }
}

/* ---- retries ---- */

struct retry_rules embedded_retry_rules(const struct embedded *b)
{
    return retry_rules_of(b->context.conf, b->context.facts,
                          link_server_version(b->context.consume));
}

struct broker_retry embedded_judge(void *ctx, void *owner, bool failed)
{
    struct embedded *b = ctx;
    struct retry_rules rules = embedded_retry_rules(b);
    /* A success in the same turn has ended the streak, although the review is still to come. */
    if (b->succeeded)
        retries_note_success(&b->retries, &b->all);
    b->succeeded = false;
    delivery_set_in_hand(owner, false);
    return retries_judge(&b->retries, &rules, owner, failed);
}

/* RabbitMQ would dead-letter or drop the job. Unless it is certain to arrive somewhere, a copy is parked first. */
static void end_exhausted(struct embedded *b, struct delivery *d)
{
    char why[120];
    snprintf(why, sizeof why, "delivery_limit: workers have returned it %u times", d->returns);
    if (!embedded_withdraw(&b->backend, d))
        return;
    if (b->context.facts->has_dead_letters && !d->misrouted)
        delivery_settle(d, DELIVERY_DISCARD);
    else if (!embedded_park(b, d, why, DELIVERY_DISCARD))
        delivery_settle(d, DELIVERY_REQUEUE);
    if (b->refused)
        event_active(b->room, EV_TIMEOUT, 0);
}

static void end_all_exhausted(struct embedded *b)
{
    struct list *apart = &b->retries.streak;
    b->retries.has_exhausted = false;
    for (struct list *node = apart->next, *next; node != apart; node = next) {
        struct delivery *d = LIST_ENTRY(node, struct delivery, link);
        next = node->next;
        if (d->exhausted)
            end_exhausted(b, d);
    }
}

static void release_deferred(struct embedded *b)
{
    struct list *apart = &b->retries.streak;
    for (struct list *node = apart->next; node != apart; node = node->next) {
        struct delivery *d = LIST_ENTRY(node, struct delivery, link);
        if (d->deferred && !delivery_is_suspended(d))
            hb_broker_release(broker_of(b), d->cookie);
        d->deferred = false;
    }
    retries_released(&b->retries, &b->all);
}

void embedded_review_retries(struct embedded *b)
{
    struct retries *r = &b->retries;
    if (r->has_exhausted)
        end_all_exhausted(b);
    if (b->succeeded)
        retries_note_success(r, &b->all);
    b->succeeded = false;
    if (!r->has_deferred)
        return;
    struct hb_broker_stats s;
    hb_broker_stats(broker_of(b), &s);
    if (r->may_release || s.waiting == s.held)
        release_deferred(b);
}
