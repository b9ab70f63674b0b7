/* Publishes the probe and the copies, and takes RabbitMQ's answers. */
#include "daemon/intake/copier_internal.h"
#include "io/os/random.h"

#include <inttypes.h>
#include <stdio.h>

#define PROOF_LASTS (1 * MONO_S) /* an alarm may have begun since */

/* ---- publishing ---- */

/* Nothing else would prove the route that its copy names. */
static bool needs_signature(const struct copier *r, const struct delivery *d)
{
    return !d->via_exchange && !d->spilling && copy_changes_route(&d->message, text_of(r->o.queue));
}

static bool has_user_id(const struct copier *r, const struct delivery *d)
{
    struct props props = message_props(&d->message);
    return r->user != COPY_USER_DROP &&
           (props_text(&props, PROP_USER_ID).p != NULL || needs_signature(r, d));
}

static int publish_copy(struct copier *r, struct delivery *d, bool bare, mono_t now)
{
    int64_t now_ms = clock_unix_ms();
    struct copy_request request = {
        .history = {.received_ms = now_ms - (now - d->received_at) / MONO_MS,
                    .failures = d->is_assumed ? d->failures : delivery_attempts(d),
                    .generation = copy_next_generation(d->generation),
                    .is_fresh = delivery_is_unseen(d),
                    .is_rejected = d->rejected},
        .is_stored = d->spilling,
        .is_signed = needs_signature(r, d),
        .now_ms = now_ms,
        .queue_ttl_ms = r->ttl_ms,
        .user = r->user,
        .login = text_of(r->o.login),
        .bare = bare,
        .carries_deaths = server_version_at_least(link_server_version(r->o.link), 4, 0),
    };
    buf_reset(&r->props);
    int result = copy_props(&d->message, &request, &r->props);
    if (result < 0)
        return result;
    struct publish what = {
        .exchange = text_of(d->via_exchange ? r->exchange : ""),
        .routing_key = d->via_exchange ? message_routing_key(&d->message) : text_of(r->o.queue),
        .props = {r->props.p, r->props.n},
        .body = message_body(&d->message),
        .cookie = d,
    };
    return publisher_publish(r->publisher, &what);
}

static bool would_lose_route(const struct copier *r, const struct delivery *d)
{
    return needs_signature(r, d) &&
           (r->user == COPY_USER_DROP ||
            !text_equal(message_routing_key(&d->message), text_of(r->o.queue)));
}

/* False: nothing more can be sent now. */
static bool send_next(struct copier *r, struct delivery *d, mono_t now)
{
    d->via_exchange = copier_uses_exchange(r, d, now);
    if (r->o.keeps_route && would_lose_route(r, d)) {
        hand_back(r, d, false);
        return true;
    }
    if (d->via_exchange && r->exchange_state == EXCHANGE_UNKNOWN)
        copier_declare_exchange(r);
    if (d->via_exchange && r->exchange_state == EXCHANGE_DECLARING)
        return false;
    bool alone = (d->via_exchange && r->exchange_state != EXCHANGE_WORKS) ||
                 (has_user_id(r, d) && !r->user_works);
    if (r->trial != NULL || (alone && !list_empty(&r->sent)))
        return false;
    int result = publish_copy(r, d, false, now);
    if ((d->spilling || r->o.keeps_route) &&
        (result == PUBLISHER_TOO_BIG || result == ERR_INVALID)) {
        d->unspillable = true;
        hand_back(r, d, false);
        return true;
    }
    if (result == PUBLISHER_TOO_BIG)
        result = publish_copy(r, d, true, now);
    if (result == PUBLISHER_TOO_BIG || result == ERR_INVALID)
        copier_meet_obstacle(r, true,
                             "a job's headers do not fit into a frame; raise amqp.frame_max");
    if (result != 0)
        return false;
    list_remove(&d->link);
    list_push_back(&r->sent, &d->link);
    r->trial = alone ? d : NULL;
    return true;
}

/* The body is not empty, because an alarm stops a message only after its header frame. */
static void send_probe(struct copier *r)
{
    static const char no_properties[2];
    char nowhere[48];
    snprintf(nowhere, sizeof nowhere, "harbinger.probe.%016" PRIx64, random_seed());
    struct publish probe = {
        .exchange = text_of(""),
        .routing_key = text_of(nowhere),
        .props = {no_properties, sizeof no_properties},
        .body = text_of("probe"),
    };
    r->probing = publisher_publish(r->publisher, &probe) == 0;
}

static bool wants_proof(const struct copier *r, mono_t now)
{
    if (has_obstacle(r) && !r->queue_refuses)
        return now >= r->retry_at;
    if (r->proven_at == 0)
        return r->keep_proven || !list_empty(&r->unsent);
    return !list_empty(&r->unsent) && now - r->proven_at >= PROOF_LASTS;
}

static void send_due(struct copier *r, mono_t now)
{
    if (r->probing || !publisher_is_up(r->publisher))
        return;
    if (wants_proof(r, now)) {
        send_probe(r);
        return;
    }
    for (struct delivery *d; (d = first_of(&r->unsent)) != NULL;) {
        if (d->awaits_redelivery || delivery_is_stale(d))
            hand_back(r, d, false);
        else if (!send_next(r, d, now))
            return;
    }
}

/* ---- RabbitMQ's answers; the probe's cookie is NULL ---- */

static void meet_refusal(struct copier *r, bool of_queue, const struct loss *why)
{
    char words[320], text[sizeof r->obstacle];
    loss_format(why, words, sizeof words);
    snprintf(text, sizeof text, "%s%s", words,
             why->code == 403 ? "; grant Harbinger's user write permission on amq.default" : "");
    copier_meet_obstacle(r, of_queue, text);
}

static void answered(struct copier *r, const struct delivery *d)
{
    r->waiting_since = clock_now();
    r->probing = r->probing && d != NULL;
    if (d == r->trial)
        r->trial = NULL;
    run_in(r, 0);
}

/* The probe may be confirmed or returned. Returns false if the answer is about a copy. */
static bool ends_probe(struct copier *r, const struct delivery *d)
{
    answered(r, d);
    if (d != NULL)
        return false;
    bool is_first = r->proven_at == 0;
    r->proven_at = clock_now();
    if (has_obstacle(r) && !r->queue_refuses)
        copier_clear_obstacle(r);
    else if (is_first)
        tell_changed(r);
    return true;
}

static void on_confirmed(void *ctx, void *cookie)
{
    struct copier *r = ctx;
    struct delivery *d = cookie;
    if (ends_probe(r, d))
        return;
    r->proven_at = clock_now();
    /* A signature says nothing about the right to keep another user's id. */
    bool shows_way = r->user != COPY_USER_KEEP || !needs_signature(r, d);
    r->user_works = r->user_works || (has_user_id(r, d) && shows_way);
    if (d->via_exchange)
        r->exchange_state = EXCHANGE_WORKS;
    copier_clear_obstacle(r);
    hand_back(r, d, true);
}

static void on_returned(void *ctx, void *cookie, uint16_t code, struct text why)
{
    struct copier *r = ctx;
    struct delivery *d = cookie;
    if (ends_probe(r, d))
        return;
    queue_for_sending(r, d);
    if (d->via_exchange)
        copier_exchange_failed(r, "the exchange is not bound to the queue");
    else
        copier_meet_obstacle(r, true, "the queue does not exist");
}

static void on_nacked(void *ctx, void *cookie)
{
    struct copier *r = ctx;
    answered(r, cookie);
    if (cookie != NULL)
        queue_for_sending(r, cookie);
    copier_meet_obstacle(
        r, true, "the queue is full and rejects publishes; add workers or raise its length limit");
}

/* The copy may have arrived. Sending it again risks a duplicate, and giving up would risk the same. */
static void on_lost(void *ctx, void *cookie, const struct loss *why)
{
    struct copier *r = ctx;
    struct delivery *d = cookie;
    bool was_alone = d != NULL && d == r->trial;
    answered(r, d);
    r->proven_at = 0;
    if (d != NULL && d->spilling && has_obstacle(r)) { /* it can run from the window instead */
        hand_back(r, d, false);
        return;
    }
    if (d != NULL)
        queue_for_sending(r, d);
    if (why->kind != LOSS_CHANNEL && !loss_blames_message(why))
        return;
    if (d == NULL)
        meet_refusal(r, false, why);
    else if (d->via_exchange && (why->code == 403 || why->code == 404))
        copier_exchange_failed(r, why->text);
    else if (was_alone && has_user_id(r, d) && why->code == 406)
        r->user = r->user == COPY_USER_KEEP ? COPY_USER_VOUCH : COPY_USER_DROP;
    else
        meet_refusal(r, why->code != 403, why);
}

static void on_up(void *ctx)
{
    run_in(ctx, 0);
}

static void on_down(void *ctx, const struct loss *why)
{
    struct copier *r = ctx;
    r->proven_at = 0;
    tell_changed(r);
    run_in(r, 0);
}

/* ---- the channel ---- */

static int open_publisher(struct copier *r)
{
    struct publisher_options options = {
        .name = r->o.spill_window > 0 ? "spill" : "copies",
        .window_messages = r->o.spill_window > 0 ? r->o.spill_window : COPIER_WINDOW,
        .window_bytes = r->o.window_bytes,
        .confirm_timeout_for = r->o.confirm_timeout_for,
        .backoff_max_for = RETRY_AFTER,
        .seed = random_seed(),
        .on_confirmed = on_confirmed,
        .on_returned = on_returned,
        .on_nacked = on_nacked,
        .on_lost = on_lost,
        .on_up = on_up,
        .on_down = on_down,
        .ctx = r,
    };
    return publisher_new(r->o.link, &options, &r->publisher);
}

void copier_send_due(struct copier *r, mono_t now)
{
    if (r->publisher != NULL || open_publisher(r) == 0)
        send_due(r, now);
}
