#include "daemon/intake/copier.h"

#include "io/amqp/channel.h"
#include "io/amqp/header_names.h"
#include "io/amqp/knock.h"
#include "io/amqp/lib.h"
#include "io/amqp/publisher.h"
#include "io/os/clock.h"
#include "io/os/random.h"

#include <event2/event.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WATCH_EVERY  (100 * MONO_MS)
#define PROOF_LASTS  (1 * MONO_S) /* an alarm may have begun since */
#define PATIENCE     (5 * MONO_S) /* for any answer; then the jobs go to workers instead */
#define RETRY_AFTER  (2 * MONO_S)
#define FALLBACK_FOR (60 * MONO_S) /* then the exchange is tried again */
#define KNOCK_EVERY  (500 * MONO_MS)
#define DRAIN_TAKES  (10 * MONO_S) /* at most; an operator can also close the listeners for good */

/* The fanout exchange. A refused publish closes the channel and leaves the fate of all unconfirmed copies
 * open, so the first copy travels alone. */
enum exchange_state { EXCHANGE_UNKNOWN, EXCHANGE_DECLARING, EXCHANGE_UNTRIED, EXCHANGE_WORKS };

struct copier {
    struct copier_options o;
    struct copier_events events;
    char login[256];
    char exchange[256]; /* "": the queue's name is too long to derive one */
    struct publisher *publisher;
    struct channel *setup; /* declares the exchange */
    struct event *timer;
    struct list deferred, unsent, sent; /* struct delivery */
    mono_t deferred_until;
    const struct link *source;
    struct knock *knock;
    mono_t
        closed_since; /* the source's node accepts no connections; 0 if it did at the latest knock */
    size_t n_pending;
    struct queue_number ttl_ms;
    struct buf props;

    enum exchange_state exchange_state;
    mono_t fallback_until; /* the exchange is not used before */
    enum copy_user user;
    bool user_works;        /* RabbitMQ has taken a user_id in that way */
    struct delivery *trial; /* the copy that travels alone, or NULL */

    bool keep_proven, probing;
    mono_t proven_at;     /* 0: not on this channel */
    mono_t waiting_since; /* the latest answer, or the start of the work */
    mono_t retry_at;
    bool queue_refuses; /* the obstacle is the queue's, so no probe can show its end */
    char obstacle[480];
};

static void run_in(struct copier *r, mono_t for_ns)
{
    struct timeval tv = mono_timeval(for_ns);
    evtimer_add(r->timer, &tv);
}

static void hand_back(struct copier *r, struct delivery *d, bool copied)
{
    list_remove(&d->link);
    r->n_pending--;
    r->events.done(r->events.ctx, d, copied);
}

static struct delivery *first_of(struct list *list)
{
    struct list *node = list_first(list);
    return node != NULL ? LIST_ENTRY(node, struct delivery, link) : NULL;
}

/* ---- obstacles ---- */

static bool has_obstacle(const struct copier *r)
{
    return r->obstacle[0] != '\0';
}

static void clear_obstacle(struct copier *r)
{
    if (!has_obstacle(r))
        return;
    r->obstacle[0] = '\0';
    r->queue_refuses = false;
    r->events.changed(r->events.ctx);
}

/* All jobs that were not sent go back to the caller. */
static void meet_obstacle(struct copier *r, bool of_queue, const char *why)
{
    bool is_new = strcmp(r->obstacle, why) != 0;
    snprintf(r->obstacle, sizeof r->obstacle, "%s", why);
    r->queue_refuses = of_queue;
    r->retry_at = clock_now() + RETRY_AFTER;
    if (is_new)
        r->events.changed(r->events.ctx);
    for (struct delivery *d; (d = first_of(&r->unsent)) != NULL;)
        hand_back(r, d, false);
}

static void meet_refusal(struct copier *r, bool of_queue, const struct loss *why)
{
    char words[320], text[sizeof r->obstacle];
    loss_format(why, words, sizeof words);
    snprintf(text, sizeof text, "%s%s", words,
             why->code == 403 ? "; grant Harbinger's user write permission on amq.default" : "");
    meet_obstacle(r, of_queue, text);
}

/* ---- the exchange ---- */

static bool uses_exchange(const struct copier *r, const struct delivery *d, mono_t now)
{
    return r->exchange[0] != '\0' && now >= r->fallback_until &&
           !text_equal(message_routing_key(&d->message), text_of(r->o.queue));
}

/* Whatever the answer was, an administrator may have made the exchange. The first copy will show. */
static void end_setup(struct copier *r)
{
    channel_free(r->setup);
    r->setup = NULL;
    r->exchange_state = EXCHANGE_UNTRIED;
    run_in(r, 0);
}

static void on_bound(void *ctx, const amqp_method_t *reply)
{
    end_setup(ctx);
}

static void on_setup_closed(void *ctx, const struct loss *why)
{
    struct copier *r = ctx;
    end_setup(r);
    if (why->kind != LOSS_CHANNEL)
        r->exchange_state = EXCHANGE_UNKNOWN;
}

/* The exchange is auto-delete, so it disappears with the queue. */
static void declare_exchange(struct copier *r)
{
    struct channel_options options = {.on_closed = on_setup_closed, .ctx = r};
    amqp_exchange_declare_t declare = {
        .exchange = lib_bytes(text_of(r->exchange)),
        .type = lib_bytes(text_of("fanout")),
        .durable = true,
        .auto_delete = true,
    };
    amqp_queue_bind_t bind = {.queue = lib_bytes(text_of(r->o.queue)),
                              .exchange = declare.exchange};
    r->exchange_state = EXCHANGE_DECLARING;
    if (!r->o.may_declare || channel_new(link_conn(r->o.link), &options, &r->setup) < 0 ||
        channel_call(r->setup, AMQP_EXCHANGE_DECLARE_METHOD, &declare, NULL) < 0 ||
        channel_call(r->setup, AMQP_QUEUE_BIND_METHOD, &bind, on_bound) < 0)
        end_setup(r);
}

static void fall_back(struct copier *r, const char *why)
{
    r->fallback_until = clock_now() + FALLBACK_FOR;
    r->exchange_state = EXCHANGE_UNKNOWN;
    log_event(
        link_log(r->o.link), LOG_WARN, "intake.copies_misrouted",
        "queue=" LOG_Q " exchange=" LOG_Q " reason=" LOG_Q " effect=" LOG_Q " fix=" LOG_Q,
        r->o.queue, r->exchange, why,
        "copies have the queue's name as their routing key; one that a worker rejects is also "
        "parked",
        "bind this fanout exchange to the queue and let Harbinger write to it; see harbingerd(8)");
}

/* ---- publishing ---- */

static bool has_user_id(const struct copier *r, const struct delivery *d)
{
    struct props props = message_props(&d->message);
    return r->user != COPY_USER_DROP && props_text(&props, PROP_USER_ID).p != NULL;
}

static int publish_copy(struct copier *r, struct delivery *d, bool bare, mono_t now)
{
    int64_t now_ms = clock_unix_ms();
    struct copy_request request = {
        .history = {.received_ms = now_ms - (now - d->received_at) / MONO_MS,
                    .failures = d->failures,
                    .generation = copy_next_generation(d->generation),
                    .is_fresh = d->spilling && !d->redelivered,
                    .is_rejected = d->rejected},
        .is_stored = d->spilling,
        .now_ms = now_ms,
        .queue_ttl_ms = r->ttl_ms,
        .user = r->user,
        .login = text_of(r->login),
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

/* False: nothing more can be sent now. */
static bool send_next(struct copier *r, struct delivery *d, mono_t now)
{
    d->via_exchange = uses_exchange(r, d, now);
    if (d->via_exchange && r->exchange_state == EXCHANGE_UNKNOWN)
        declare_exchange(r);
    if (d->via_exchange && r->exchange_state == EXCHANGE_DECLARING)
        return false;
    bool alone = (d->via_exchange && r->exchange_state != EXCHANGE_WORKS) ||
                 (has_user_id(r, d) && !r->user_works);
    if (r->trial != NULL || (alone && !list_empty(&r->sent)))
        return false;
    int result = publish_copy(r, d, false, now);
    if (d->spilling && (result == PUBLISHER_TOO_BIG || result == ERR_INVALID)) {
        d->unspillable = true;
        hand_back(r, d, false);
        return true;
    }
    if (result == PUBLISHER_TOO_BIG)
        result = publish_copy(r, d, true, now);
    if (result == PUBLISHER_TOO_BIG || result == ERR_INVALID)
        meet_obstacle(r, true, "a job's headers do not fit into a frame; raise amqp.frame_max");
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

static void answered(struct copier *r, const struct delivery *d)
{
    r->waiting_since = clock_now();
    r->probing = r->probing && d != NULL;
    if (d == r->trial)
        r->trial = NULL;
    run_in(r, 0);
}

static void queue_for_sending(struct copier *r, struct delivery *d)
{
    list_remove(&d->link);
    list_push_back(&r->unsent, &d->link);
}

static void probe_came_back(struct copier *r)
{
    bool is_first = r->proven_at == 0;
    r->proven_at = clock_now();
    if (has_obstacle(r) && !r->queue_refuses)
        clear_obstacle(r);
    else if (is_first)
        r->events.changed(r->events.ctx);
}

static void on_confirmed(void *ctx, void *cookie)
{
    struct copier *r = ctx;
    struct delivery *d = cookie;
    answered(r, d);
    if (d == NULL) {
        probe_came_back(r);
        return;
    }
    r->proven_at = clock_now();
    r->user_works = r->user_works || has_user_id(r, d);
    if (d->via_exchange)
        r->exchange_state = EXCHANGE_WORKS;
    clear_obstacle(r);
    hand_back(r, d, true);
}

static void exchange_failed(struct copier *r, const char *why)
{
    if (r->exchange_state == EXCHANGE_WORKS)
        r->exchange_state = EXCHANGE_UNKNOWN; /* it may have been deleted: declare it again */
    else if (r->exchange_state == EXCHANGE_UNTRIED)
        fall_back(r, why);
}

static void on_returned(void *ctx, void *cookie, uint16_t code, struct text why)
{
    struct copier *r = ctx;
    struct delivery *d = cookie;
    answered(r, d);
    if (d == NULL) {
        probe_came_back(r);
        return;
    }
    queue_for_sending(r, d);
    if (d->via_exchange)
        exchange_failed(r, "the exchange is not bound to the queue");
    else
        meet_obstacle(r, true, "the queue does not exist");
}

static void on_nacked(void *ctx, void *cookie)
{
    struct copier *r = ctx;
    answered(r, cookie);
    if (cookie != NULL)
        queue_for_sending(r, cookie);
    meet_obstacle(r, true,
                  "the queue is full and rejects publishes; add workers or raise its length limit");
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
        exchange_failed(r, why->text);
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
    r->events.changed(r->events.ctx);
    run_in(r, 0);
}

/* ---- deferred jobs ---- */

void copier_stop_deferring(struct copier *r)
{
    knock_free(r->knock);
    r->knock = NULL;
    r->deferred_until = r->closed_since = 0;
    for (struct delivery *d; (d = first_of(&r->deferred)) != NULL;)
        queue_for_sending(r, d);
    run_in(r, 0);
}

static void on_knocked(void *ctx, bool accepted)
{
    struct copier *r = ctx;
    mono_t now = clock_now();
    r->knock = NULL;
    if (list_empty(&r->unsent) && list_empty(&r->sent) && !r->probing)
        r->waiting_since = now; /* RabbitMQ owes no answer */
    if (!accepted && r->closed_since == 0) {
        r->closed_since = now;
        log_event(link_log(r->o.link), LOG_INFO, "intake.copies_wait",
                  "queue=" LOG_Q " reason=" LOG_Q, r->o.queue,
                  "the node accepts no connections, so it may be about to close ours");
    }
    if (!accepted && now - r->closed_since < DRAIN_TAKES)
        r->deferred_until = now + KNOCK_EVERY;
    else if (now >= r->deferred_until)
        copier_stop_deferring(r);
}

static void review_deferred(struct copier *r, mono_t now)
{
    if (list_empty(&r->deferred) || now < r->deferred_until || r->knock != NULL)
        return;
    r->knock = knock_new(r->source, on_knocked, r);
    if (r->knock == NULL)
        copier_stop_deferring(r);
}

/* ---- the loop ---- */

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

static bool awaits_rabbitmq(const struct copier *r)
{
    return r->n_pending > 0 || r->probing || (r->keep_proven && r->proven_at == 0);
}

static void watch(struct copier *r, mono_t now)
{
    if (!awaits_rabbitmq(r))
        r->waiting_since = now;
    else if (link_is_blocked(r->o.link))
        meet_obstacle(r, false, "RabbitMQ has blocked publishing; clear its memory or disk alarm");
    else if (now - r->waiting_since < PATIENCE || (has_obstacle(r) && list_empty(&r->unsent)))
        return;
    else if (!link_is_up(r->o.link))
        meet_obstacle(r, false, "the publishing connection is down");
    else
        meet_obstacle(r, !list_empty(&r->sent), "RabbitMQ does not confirm publishes");
}

static void on_timer(evutil_socket_t fd, short what, void *ctx)
{
    struct copier *r = ctx;
    mono_t now = clock_now();
    review_deferred(r, now);
    watch(r, now);
    if (r->publisher != NULL || open_publisher(r) == 0)
        send_due(r, now);
    bool busy = awaits_rabbitmq(r) || (has_obstacle(r) && !r->queue_refuses);
    if (busy && !evtimer_pending(r->timer, NULL))
        run_in(r, WATCH_EVERY);
}

/* ---- for the owner ---- */

int copier_new(const struct copier_options *o, const struct link *source,
               const struct copier_events *events, struct copier **out)
{
    struct copier *r = calloc(1, sizeof *r);
    if (r == NULL)
        return ERR_NOMEM;
    r->timer = evtimer_new(link_base(o->link), on_timer, r);
    if (r->timer == NULL) {
        free(r);
        return ERR_NOMEM;
    }
    r->o = *o;
    r->source = source;
    r->events = *events;
    r->user = o->impersonate ? COPY_USER_KEEP : COPY_USER_VOUCH;
    list_init(&r->deferred);
    list_init(&r->unsent);
    list_init(&r->sent);
    snprintf(r->login, sizeof r->login, "%s", o->login);
    if (o->spill_window > 0 ||
        snprintf(r->exchange, sizeof r->exchange, COPIES_EXCHANGE_PREFIX "%s", o->queue) >=
            (int)sizeof r->exchange)
        r->exchange[0] = '\0';
    *out = r;
    return 0;
}

static void drop_all(struct list *list, void (*drop)(struct delivery *d))
{
    for (struct delivery *d; (d = first_of(list)) != NULL;) {
        list_remove(&d->link);
        drop(d);
    }
}

void copier_free(struct copier *r, void (*drop)(struct delivery *d))
{
    if (r == NULL)
        return;
    publisher_free(r->publisher);
    channel_free(r->setup);
    knock_free(r->knock);
    event_free(r->timer);
    drop_all(&r->deferred, drop);
    drop_all(&r->unsent, drop);
    drop_all(&r->sent, drop);
    buf_fini(&r->props);
    free(r);
}

static void begin_work(struct copier *r)
{
    if (!awaits_rabbitmq(r))
        r->waiting_since = clock_now();
    run_in(r, 0);
}

void copier_put(struct copier *r, struct delivery *d, mono_t not_before)
{
    begin_work(r);
    if (not_before > r->deferred_until)
        r->deferred_until = not_before;
    bool waits = not_before > clock_now() || (not_before > 0 && !list_empty(&r->deferred));
    list_push_back(waits ? &r->deferred : &r->unsent, &d->link);
    r->n_pending++;
}

void copier_set_ttl(struct copier *r, struct queue_number ttl_ms)
{
    r->ttl_ms = ttl_ms;
}

bool copier_accepts(const struct copier *r)
{
    return !has_obstacle(r) ||
           (r->queue_refuses && r->n_pending == 0 && clock_now() >= r->retry_at);
}

size_t copier_pending(const struct copier *r)
{
    return r->n_pending;
}

size_t copier_stuck(const struct copier *r)
{
    return clock_now() - r->waiting_since >= MONO_S ? r->n_pending : 0;
}

const char *copier_obstacle(const struct copier *r)
{
    return r->obstacle;
}

void copier_forget_refusal(struct copier *r)
{
    if (r->queue_refuses && r->n_pending == 0)
        clear_obstacle(r);
}

void copier_keep_proven(struct copier *r)
{
    if (!r->keep_proven)
        begin_work(r);
    r->keep_proven = true;
}

bool copier_is_proven(const struct copier *r)
{
    return r->proven_at != 0 && !link_is_blocked(r->o.link);
}

struct copy_route copier_route(const struct copier *r)
{
    return (struct copy_route){text_of(r->o.queue), text_of(r->exchange), text_of(r->login)};
}
