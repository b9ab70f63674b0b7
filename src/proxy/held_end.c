#include "proxy/proxy_internal.h"
#include "queue/intake/message_job.h"
#include "io/amqp/link.h"
#include "io/os/clock.h"
#include "io/os/timer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- parking ---- */

/* A job on its way to the parked queue. */
struct dead_letter {
    struct list all;
    struct delivery *delivery;
    struct parking_job job;
    enum delivery_reason once_parked;
    char key[];
};

/* Writes the job's key as the header x-harbinger-key has it, and returns its length. */
static size_t print_key(const struct proxy *p, const struct delivery *d, char out[KEY_PRINT_BYTES])
{
    const struct conf *c = p->conf;
    struct job job = message_job(&d->message, c->intake.queue, c->work.queue);
    struct key key = pipeline_key(p->queue.pipeline, &job, clock_now());
    return key_print(&key, out);
}

static void dead_letter_free(struct dead_letter *letter)
{
    parking_forget(&letter->job);
    list_remove(&letter->all);
    free(letter);
}

static void dead_letter_settle(struct dead_letter *letter, enum delivery_reason why)
{
    struct delivery *d = letter->delivery;
    dead_letter_free(letter);
    if (d->channel != NULL)
        delivery_end(d, why);
    else
        message_free(&d->message); /* of held_park_passed */
}

static void on_parked(void *ctx, struct parking_job *job)
{
    struct dead_letter *letter = LIST_ENTRY(job, struct dead_letter, job);
    dead_letter_settle(letter, letter->once_parked);
}

static bool is_useless(void *ctx, struct parking_job *job)
{
    const struct proxy *p = ctx;
    bool can_go_back = p->held.draining && job->delivery->channel != NULL;
    if (can_go_back)
        dead_letter_settle(LIST_ENTRY(job, struct dead_letter, job), END_GIVEN_BACK);
    return can_go_back;
}

bool held_park(struct proxy *p, struct delivery *d, const char *why,
               enum delivery_reason once_parked)
{
    char key[KEY_PRINT_BYTES];
    size_t n_key = print_key(p, d, key);
    struct dead_letter *letter = malloc(sizeof *letter + n_key);
    if (letter == NULL)
        return false;
    *letter =
        (struct dead_letter){.delivery = d, .job = {.delivery = d}, .once_parked = once_parked};
    memcpy(letter->key, key, n_key);
    letter->job.key = (struct text){letter->key, n_key};
    list_init(&letter->job.node);
    list_push_back(&p->held.dead_letters, &letter->all);
    parking_put(p->queue.parking, &letter->job, why);
    return true;
}

/* If memory is short, the job stays with RabbitMQ. */
static void park_or_abandon(struct proxy *p, struct delivery *d, const char *why,
                            enum delivery_reason once_parked)
{
    if (!held_park(p, d, why, once_parked))
        delivery_end(d, END_ABANDONED);
}

static void park_dead(struct proxy *p, struct delivery *d, const struct hb_end *end)
{
    char why[1400];
    snprintf(why, sizeof why, "%s: %s", hb_dead_reason_name(end->reason), end->details);
    park_or_abandon(p, d, why, END_DONE);
}

/* RabbitMQ would dead-letter or drop the job. Unless it is certain to arrive somewhere, a copy is parked first. */
static void end_at_delivery_limit(struct proxy *p, struct delivery *d)
{
    char why[120];
    snprintf(why, sizeof why, "delivery_limit: workers have returned it %u times", d->returns);
    if (facts_of(&p->queue)->has_dead_letters && !d->misrouted)
        delivery_end(d, END_REJECTED);
    else
        park_or_abandon(p, d, why, END_REJECTED);
}

/* A dead-letter exchange may find no route for a copy that has lost its routing key, and would drop it. */
static const char rejected_misrouted[] =
    "rejected by its worker, and dead-lettered with the queue's name in "
    "place of its routing key";

void held_reject(struct proxy *p, struct delivery *d)
{
    if (!d->misrouted)
        delivery_end(d, END_REJECTED);
    else
        park_or_abandon(p, d, rejected_misrouted, END_REJECTED);
}

/* RabbitMQ has the worker's reject already, so there is no delivery to settle, and no prefetch that would bound these jobs. */
void held_park_passed(void *ctx, const struct message *m)
{
    enum { MOST_UNPARKED = 100 };
    struct proxy *p = ctx;
    if (p->queue.parking == NULL || parking_stats(p->queue.parking).n_stuck >= MOST_UNPARKED)
        return;
    struct message_address address = {message_exchange(m), message_routing_key(m)};
    struct props props = message_props(m);

    struct message *own = message_with_body(offsetof(struct delivery, message), &address,
                                            props_raw(&props), message_body(m));
    if (own == NULL)
        return;
    if (!held_park(p, delivery_of(own), rejected_misrouted, END_REJECTED))
        message_free(own);
}

int held_start_parking(struct proxy *p)
{
    struct parking_options parking = {.conf = p->conf,
                                      .intake = facts_of(&p->queue),
                                      .done = on_parked,
                                      .useless = is_useless,
                                      .ctx = p};
    return parking_new(p->queue.options.publish, p->log, &parking, &p->queue.parking);
}

void held_stop_parking(struct proxy *p)
{
    parking_free(p->queue.parking);
    p->queue.parking = NULL;
    while (!list_empty(&p->held.dead_letters))
        dead_letter_settle(LIST_ENTRY(list_first(&p->held.dead_letters), struct dead_letter, all),
                           END_ABANDONED);
}

/* ---- the end of a job ---- */

/* broker.ttl parks a job. RabbitMQ's own limits expire it. */
static bool has_outlived_broker_ttl(const struct proxy *p, const struct delivery *d, mono_t now)
{
    mono_t ttl = p->conf->broker.ttl;
    if (delivery_lives_for(d, now) == MONO_NEVER)
        return true;
    return ttl > 0 && !delivery_has_expiration(d) && now - d->received_at >= ttl &&
           !delivery_is_expired(d, now);
}

/* The broker has let go of the job. */
static void take_out(struct proxy *p, struct delivery *d)
{
    retries_forget(d);
    d->cookie = NULL;
    p->held.n_deliveries--;
    delivery_move(d, PLACE_BACKEND);
    if (p->held.refused)
        timer_soon(p->held.room);
}

void held_on_ended(void *ctx, void *owner, const struct hb_end *end, int64_t now)
{
    struct proxy *p = ctx;
    struct delivery *d = owner;
    take_out(p, d);
    if (end->how == HB_ENDED_ACKED) {
        p->held.succeeded = true;
        delivery_end(d, END_DONE);
    } else if (end->how == HB_ENDED_REJECTED) {
        held_reject(p, d);
    } else if (end->reason == HB_DEAD_TTL_EXPIRED && !has_outlived_broker_ttl(p, d, now)) {
        p->held.n_expired++;
        delivery_end(d, END_EXPIRED);
    } else if (end->reason == HB_DEAD_MAX_RETRIES && held_retry_rules(p).is_delivery_limit) {
        end_at_delivery_limit(p, d);
    } else {
        park_dead(p, d, end);
    }
}

/* ---- retries that RabbitMQ judges ---- */

enum { MANY_RETURNS = 5 };

#define WARN_EVERY (60 * MONO_S)

static void warn_if_it_keeps_coming_back(struct proxy *p, const struct delivery *d)
{
    char key[KEY_PRINT_BYTES];
    mono_t now = clock_now();
    if (d->returns + 1 < MANY_RETURNS || now < p->held.may_warn_at ||
        delivery_limit_of(&p->queue).kind == DELIVERY_LIMIT_EXPLICIT)
        return;
    p->held.may_warn_at = now + WARN_EVERY;
    log_event(p->log, LOG_WARN, "job.keeps_returning",
              "queue=" LOG_Q " key=%.*s returns=%u fix=" LOG_Q, p->conf->intake.queue,
              (int)print_key(p, d, key), key, d->returns + 1u,
              "if the job cannot succeed, set broker.max_attempts to park it, or give the queue a "
              "delivery limit");
}

void held_pass_on(void *ctx, struct delivery *d, bool by_nack)
{
    struct proxy *p = ctx;
    take_out(p, d);
    warn_if_it_keeps_coming_back(p, d);
    delivery_end(d, by_nack ? END_NACKED : END_RETURNED);
}

/* At its delivery limit, RabbitMQ would dead-letter a misrouted copy with the wrong routing key. */
bool held_retries_here(void *ctx, const struct delivery *d)
{
    const struct proxy *p = ctx;
    return !conf_forwards_retries(p->conf) ||
           (d->misrouted && held_retry_rules(p).is_delivery_limit);
}

/* ---- retries that Harbinger counts ---- */

struct retry_rules held_retry_rules(const struct proxy *p)
{
    return retry_rules_of(p->conf, facts_of(&p->queue), version_of(&p->queue));
}

struct broker_retry held_judge(void *ctx, void *owner, bool failed)
{
    struct proxy *p = ctx;
    struct retry_rules rules = held_retry_rules(p);
    /* A success in the same turn has ended the streak, although the review is still to come. */
    if (p->held.succeeded)
        retries_note_success(&p->held.retries, &p->held.all);
    p->held.succeeded = false;
    delivery_move(owner, PLACE_BACKEND);
    return retries_judge(&p->held.retries, &rules, owner, failed);
}

static void release_deferred(struct proxy *p)
{
    struct list *apart = &p->held.retries.streak;
    for (struct list *node = apart->next; node != apart; node = node->next) {
        struct delivery *d = LIST_ENTRY(node, struct delivery, link);
        if (d->deferred && !delivery_is_suspended(d))
            hb_broker_release(broker_of(p), d->cookie);
        d->deferred = false;
    }
    retries_released(&p->held.retries, &p->held.all);
}

void held_review_retries(struct proxy *p)
{
    struct retries *r = &p->held.retries;
    if (p->held.succeeded)
        retries_note_success(r, &p->held.all);
    p->held.succeeded = false;
    if (!r->has_deferred)
        return;
    struct hb_broker_stats s;
    hb_broker_stats(broker_of(p), &s);
    if (r->may_release || s.waiting == s.held)
        release_deferred(p);
}
