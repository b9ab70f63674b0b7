/*
 * A copy must neither lose a job nor repeat many. The first is simple: the caller keeps the original until the
 * confirm. Repeats come from refusals, because RabbitMQ refuses a publish by closing the channel, and the other
 * unconfirmed copies may then have arrived or not.
 *
 * AMQP cannot ask beforehand whether an exchange or a user_id is permitted. So the first copy that takes an untested
 * way travels *alone*. If it is refused, no other copy is in doubt, and the copier steps down to the next way: from
 * the fanout exchange to the default one, and from keeping a user_id over vouching for it to dropping it. If it is
 * confirmed, the way is proved and the window opens.
 */
#include "io/amqp/copier.h"

#include "io/amqp/canary.h"
#include "io/amqp/channel.h"
#include "io/amqp/header_names.h"
#include "io/amqp/lib.h"
#include "io/amqp/publisher.h"
#include "io/os/clock.h"
#include "io/os/random.h"
#include "io/os/timer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WATCH_EVERY  (100 * MONO_MS)
#define RETRY_AFTER  (2 * MONO_S)  /* a refusal */
#define PATIENCE     (5 * MONO_S)  /* for any answer; then the jobs go back to the caller */
#define FALLBACK_FOR (60 * MONO_S) /* then the exchange is tried again */

/* With keeps_route, so many confirms widen the window by one. A full queue then refuses one copy, and one more for
 * so many that it has taken. See `a_full_queue_refuses_a_copy` in the suite `peer` (RabbitMQ 3.10 to 4.3). */
enum { CONFIRMS_TO_WIDEN = 64 };

/* The fanout exchange. A refused publish closes the channel and leaves the fate of all unconfirmed copies
 * open, so the first copy travels alone. */
enum exchange_state { EXCHANGE_UNKNOWN, EXCHANGE_DECLARING, EXCHANGE_UNTRIED, EXCHANGE_WORKS };

struct entry {
    struct list link;
    struct copier_item item;
    uint64_t number; /* in the order of copier_put */
    bool via_exchange;
    bool is_doubted; /* its confirm proves nothing; see on_returned */
};

struct copier {
    struct copier_options o;
    struct copier_events events;
    struct publisher *publisher;
    struct canary *canary;
    struct event *timer;
    struct list unsent, sent; /* struct entry */
    size_t n_pending;
    uint64_t n_put;
    uint64_t n_confirmed; /* since the latest pause or problem */
    struct buf props;

    char exchange[256];    /* "": the queue's name is too long to derive one */
    struct channel *setup; /* declares the exchange */
    enum exchange_state exchange_state;
    mono_t fallback_until; /* the exchange is not used before */
    enum copy_user user;
    bool user_works;    /* RabbitMQ has taken a user_id in that way */
    struct entry *lone; /* the copy that travels alone, or NULL */

    mono_t waiting_since; /* the latest answer, or the start of the work */
    mono_t retry_at;
    struct copier_stats stats;
    char problem_text[480];
};

static bool serves_command(const struct copier *c)
{
    return c->o.command_window > 0;
}

/* ---- the jobs ---- */

static struct entry *first_of(struct list *list)
{
    struct list *node = list_first(list);
    return node != NULL ? LIST_ENTRY(node, struct entry, link) : NULL;
}

static void *release(struct entry *e)
{
    void *cookie = e->item.cookie;
    list_remove(&e->link);
    free(e);
    return cookie;
}

static void hand_back(struct copier *c, struct entry *e, enum copier_result result)
{
    c->n_pending--;
    c->events.done(c->events.ctx, release(e), result);
}

/* The job gets its old place among those that wait. */
static void send_again(struct copier *c, struct entry *e)
{
    struct list *next = c->unsent.next;
    while (next != &c->unsent && LIST_ENTRY(next, struct entry, link)->number < e->number)
        next = next->next;
    list_remove(&e->link);
    list_insert_before(next, &e->link);
}

/* ---- problems ---- */

static bool is_of_queue(enum copier_cause cause)
{
    return cause >= COPIER_SILENCE;
}

static void set_problem(struct copier *c, enum copier_cause cause, const char *text)
{
    bool is_new = strcmp(c->problem_text, text) != 0;
    snprintf(c->problem_text, sizeof c->problem_text, "%s", text);
    c->stats.cause = cause;
    if (is_new && c->events.changed != NULL)
        c->events.changed(c->events.ctx);
}

/* All jobs that were not sent go back to the caller. */
static void meet_problem(struct copier *c, enum copier_cause cause, const char *text)
{
    c->retry_at = cause == COPIER_LINK ? 0 : clock_now() + RETRY_AFTER;
    c->n_confirmed = 0;
    set_problem(c, cause, text);
    for (struct entry *e; (e = first_of(&c->unsent)) != NULL;)
        hand_back(c, e, COPIER_FAILED);
}

static void meet_refusal(struct copier *c, const struct loss *why)
{
    char words[320], text[sizeof c->problem_text];
    bool is_forbidden = why->code == AMQP_ACCESS_REFUSED;
    loss_format(why, words, sizeof words);
    snprintf(text, sizeof text, "%s%s", words,
             is_forbidden ? "; grant Harbinger's user write permission on amq.default" : "");
    meet_problem(c, is_forbidden ? COPIER_PERMISSION : COPIER_REFUSAL,
                 serves_command(c) && why->text[0] != '\0' ? why->text : text);
}

static bool needs_canary(const struct copier *c)
{
    return c->stats.cause != COPIER_NO_PROBLEM && !is_of_queue(c->stats.cause);
}

/* A copy that was under way may still be confirmed, and a job may still be put. Neither starts the copying again. */
static bool has_stopped(const struct copier *c)
{
    return c->o.keeps_route && c->stats.cause >= COPIER_REFUSAL && clock_now() < c->retry_at;
}

/* ---- the fanout exchange, through which a copy keeps its routing key, and which proves the route that it names ---- */

/* Whatever the answer was, an administrator may have made the exchange. The first copy will show. */
static void end_setup(struct copier *c)
{
    channel_free(c->setup);
    c->setup = NULL;
    c->exchange_state = EXCHANGE_UNTRIED;
    timer_in(c->timer, 0);
}

static void on_bound(void *ctx, const amqp_method_t *reply)
{
    end_setup(ctx);
}

static void on_setup_closed(void *ctx, const struct loss *why)
{
    struct copier *c = ctx;
    end_setup(c);
    if (why->kind != LOSS_CHANNEL)
        c->exchange_state = EXCHANGE_UNKNOWN;
}

/* The exchange is auto-delete, so it disappears with the queue. */
static void declare_exchange(struct copier *c)
{
    struct channel_options options = {.on_closed = on_setup_closed, .ctx = c};
    amqp_exchange_declare_t declare = {
        .exchange = lib_string(c->exchange),
        .type = lib_string("fanout"),
        .durable = true,
        .auto_delete = true,
    };
    amqp_queue_bind_t bind = {.queue = lib_string(c->o.queue), .exchange = declare.exchange};
    c->exchange_state = EXCHANGE_DECLARING;
    if (!c->o.may_declare || channel_new(link_conn(c->o.link), &options, &c->setup) < 0 ||
        channel_call(c->setup, AMQP_EXCHANGE_DECLARE_METHOD, &declare, NULL) < 0 ||
        channel_call(c->setup, AMQP_QUEUE_BIND_METHOD, &bind, on_bound) < 0)
        end_setup(c);
}

static void fall_back(struct copier *c, const char *why)
{
    c->fallback_until = clock_now() + FALLBACK_FOR;
    log_event(
        link_log(c->o.link), LOG_WARN, "intake.copies_misrouted",
        "queue=" LOG_Q " exchange=" LOG_Q " reason=" LOG_Q " effect=" LOG_Q " fix=" LOG_Q,
        c->o.queue, c->exchange, why,
        c->o.keeps_route ? "jobs that go back to the queue are marked as redelivered"
                         : "copies have the queue's name as their routing key; one that a worker "
                           "rejects is also parked",
        "bind this fanout exchange to the queue and let Harbinger write to it; see harbingerd(8)");
}

/* RabbitMQ has refused or returned a copy that went through the exchange. One that has worked may have been deleted,
 * and is declared again at once. */
static void exchange_failed(struct copier *c, const char *why)
{
    if (c->exchange_state == EXCHANGE_UNTRIED)
        fall_back(c, why);
    if (c->exchange_state != EXCHANGE_DECLARING)
        c->exchange_state = EXCHANGE_UNKNOWN;
}

/* ---- publishing ---- */

static bool is_verbatim(const struct entry *e)
{
    return e->item.to.exchange.p != NULL;
}

static bool has_own_route(const struct copier *c, const struct entry *e)
{
    return c->o.spill_window == 0 && !is_verbatim(e) &&
           copy_changes_route(e->item.message, text_of(c->o.queue));
}

/* A copy through the default exchange names its job's route in headers, and only a signature can prove them
 * (copy.h). */
static bool needs_signature(const struct copier *c, const struct entry *e)
{
    return !e->via_exchange && has_own_route(c, e) && !serves_command(c);
}

static struct text user_id_of(const struct entry *e)
{
    struct props props = message_props(e->item.message);
    return props_text(&props, PROP_USER_ID);
}

/* Our own user_id needs no header. A bare copy has none for it, and a command's copy may reach a worker directly. */
static bool keeps_own_user(const struct copier *c, const struct entry *e)
{
    return (e->item.is_bare || serves_command(c)) && text_is(user_id_of(e), c->o.login);
}

static bool loses_user(const struct copier *c, const struct entry *e)
{
    return user_id_of(e).p != NULL && c->user != COPY_USER_KEEP && !keeps_own_user(c, e);
}

static bool loses_key(const struct copier *c, const struct entry *e)
{
    return !e->via_exchange && !text_is(message_routing_key(e->item.message), c->o.queue);
}

/* Whether RabbitMQ may refuse the copy for the way in which it treats the user_id, and there is another way. */
static bool tests_user(const struct copier *c, const struct entry *e)
{
    return c->user != COPY_USER_DROP && !keeps_own_user(c, e) && !is_verbatim(e) &&
           (user_id_of(e).p != NULL || needs_signature(c, e));
}

static bool would_differ(const struct copier *c, const struct entry *e)
{
    if (e->item.is_bare)
        return has_own_route(c, e) || loses_user(c, e);
    return !e->item.is_last_resort && needs_signature(c, e) &&
           (c->user == COPY_USER_DROP || loses_key(c, e));
}

static struct message_address address_of(const struct copier *c, const struct entry *e)
{
    if (is_verbatim(e))
        return e->item.to;
    if (e->via_exchange)
        return (struct message_address){text_of(c->exchange), message_routing_key(e->item.message)};
    return (struct message_address){text_of(""), text_of(c->o.queue)};
}

/* Leaves the properties in c->props. Returns as copy_props. */
static int make_props(struct copier *c, const struct entry *e)
{
    struct props props = message_props(e->item.message);
    struct copy_request request = {
        .history = e->item.history,
        .is_stored = c->o.spill_window > 0,
        .is_signed = needs_signature(c, e),
        .now_ms = clock_unix_ms(),
        .queue_ttl_ms = e->item.queue_ttl_ms,
        .user = keeps_own_user(c, e) ? COPY_USER_KEEP : c->user,
        .login = text_of(c->o.login),
        .bare = e->item.is_bare,
        .persist = e->item.persist,
        .is_marked = e->item.is_marked,
        .carries_deaths =
            !serves_command(c) && server_version_at_least(link_server_version(c->o.link), 4, 0),
    };
    if (serves_command(c) && request.history.received_ms == 0) {
        request.history.received_ms = request.now_ms;
        /* The job has no past. If nothing proves its route either, headers would restore nothing. */
        request.bare = request.bare || !e->via_exchange;
    }
    buf_reset(&c->props);
    if (is_verbatim(e) || (props.opaque && serves_command(c)))
        return buf_append(&c->props, props.raw, props.n_raw);
    return copy_props(e->item.message, &request, &c->props);
}

static int publish_copy(struct copier *c, struct entry *e)
{
    int r = make_props(c, e);
    struct message_address to = address_of(c, e);
    struct publish what = {
        .exchange = to.exchange,
        .routing_key = to.routing_key,
        .props = {c->props.p, c->props.n},
        .body = message_body(e->item.message),
        .cookie = e,
    };
    if (r == 0)
        r = publisher_publish(c->publisher, &what);
    return r == ERR_INVALID ? PUBLISHER_TOO_BIG : r;
}

static bool has_room(const struct copier *c, bool alone)
{
    uint32_t n_sent = publisher_pending(c->publisher);
    if (c->lone != NULL || (alone && n_sent > 0))
        return false;
    return !c->o.keeps_route || n_sent <= c->n_confirmed / CONFIRMS_TO_WIDEN;
}

static bool is_wanted(const struct copier *c, const struct entry *e)
{
    return (c->events.is_wanted == NULL || c->events.is_wanted(c->events.ctx, e->item.cookie)) &&
           !(c->o.keeps_route && would_differ(c, e));
}

static bool needs_exchange(const struct copier *c, const struct entry *e, mono_t now)
{
    return c->exchange[0] != '\0' && now >= c->fallback_until && has_own_route(c, e);
}

/* Returns false if nothing more can be sent now. */
static bool send_next(struct copier *c, struct entry *e, mono_t now)
{
    e->via_exchange = needs_exchange(c, e, now);
    if (has_stopped(c) || !is_wanted(c, e)) {
        hand_back(c, e, COPIER_FAILED);
        return true;
    }
    if (e->via_exchange && c->exchange_state == EXCHANGE_UNKNOWN)
        declare_exchange(c);
    if (e->via_exchange && c->exchange_state == EXCHANGE_DECLARING)
        return false;
    bool alone = (e->via_exchange && c->exchange_state != EXCHANGE_WORKS) ||
                 (tests_user(c, e) && !c->user_works);
    if (!has_room(c, alone))
        return false;
    int r = publish_copy(c, e);
    if (r == 0) {
        list_move_back(&c->sent, &e->link);
        c->lone = alone ? e : NULL;
        e->is_doubted = false;
    } else if (r != PUBLISHER_TOO_BIG) {
        return false;
    } else if (c->o.spill_window > 0 || c->o.keeps_route) {
        hand_back(c, e, COPIER_TOO_BIG);
    } else if (!e->item.is_bare) {
        e->item.is_bare = true;
    } else {
        meet_problem(c, COPIER_FRAME,
                     "a job's headers do not fit into a frame; raise amqp.frame_max");
    }
    return true;
}

/* Sends the canary or the copies that are due. */
static void send_due(void *ctx)
{
    struct copier *c = ctx;
    mono_t now = clock_now();
    struct loss refusal;
    if (list_empty(&c->unsent) && !(needs_canary(c) && now >= c->retry_at))
        return;
    /* A crash would drop such a job until its copy is there, so the exchange does not wait for the canary. */
    const struct entry *first = first_of(&c->unsent);
    if (first != NULL && first->item.is_last_resort && c->exchange_state == EXCHANGE_UNKNOWN &&
        link_is_up(c->o.link) && needs_exchange(c, first, now))
        declare_exchange(c);
    bool is_clear =
        serves_command(c) || canary_is_clear(c->canary, text_of(""), text_of(c->o.queue));
    if (!is_clear || !publisher_is_up(c->publisher))
        return;
    if (canary_take_refusal(c->canary, &refusal)) {
        meet_refusal(c, &refusal);
        return;
    }
    if (needs_canary(c))
        set_problem(c, COPIER_NO_PROBLEM, "");
    for (struct entry *e; (e = first_of(&c->unsent)) != NULL && send_next(c, e, now);)
        continue;
}

/* ---- RabbitMQ's answers ---- */

static void answered(struct copier *c)
{
    c->waiting_since = clock_now();
    c->lone = NULL;
    timer_in(c->timer, 0);
}

static bool look_alike(const struct copier *c, const struct entry *a, const struct entry *b)
{
    return text_equal(address_of(c, a).routing_key, address_of(c, b).routing_key) &&
           text_equal(message_body(a->item.message), message_body(b->item.message));
}

/* The publisher knows a returned message by its address and body. So the one that was really returned may be a later
 * job that looks alike, whose confirm is still to come. */
static void on_returned(void *ctx, void *cookie, uint16_t code, struct text why)
{
    struct copier *c = ctx;
    struct entry *e = cookie;
    answered(c);
    send_again(c, e);
    for (struct list *node = c->sent.next; node != &c->sent; node = node->next) {
        struct entry *other = LIST_ENTRY(node, struct entry, link);
        other->is_doubted = other->is_doubted || look_alike(c, e, other);
    }
    if (e->via_exchange)
        exchange_failed(c, "the exchange is not bound to the queue");
    else
        meet_problem(c, COPIER_NO_QUEUE, "the queue does not exist");
}

static void on_confirmed(void *ctx, void *cookie)
{
    struct copier *c = ctx;
    struct entry *e = cookie;
    if (e->is_doubted) {
        on_returned(c, e, AMQP_NO_ROUTE, text_of(""));
        return;
    }
    answered(c);
    canary_note_confirm(c->canary);
    /* A signature says nothing about the right to keep another user's id. */
    bool shows_way = c->user != COPY_USER_KEEP || !needs_signature(c, e);
    c->user_works = c->user_works || (tests_user(c, e) && shows_way);
    c->stats.n_misrouted += has_own_route(c, e) && loses_key(c, e);
    c->stats.n_other_user += loses_user(c, e);
    if (e->via_exchange)
        c->exchange_state = EXCHANGE_WORKS;
    if (!has_stopped(c)) {
        c->n_confirmed++;
        set_problem(c, COPIER_NO_PROBLEM, "");
    }
    hand_back(c, e, COPIER_COPIED);
}

static void on_nacked(void *ctx, void *cookie)
{
    struct copier *c = ctx;
    answered(c);
    send_again(c, cookie);
    meet_problem(c, COPIER_FULL,
                 "the queue is full and rejects publishes; add workers or raise its length limit");
}

/* The copy may have arrived. Sending it again risks a duplicate, and giving up would risk the same. */
static void on_lost(void *ctx, void *cookie, const struct loss *why)
{
    struct copier *c = ctx;
    struct entry *e = cookie;
    bool was_alone = e == c->lone;
    answered(c);
    if (c->o.spill_window > 0 && c->stats.cause != COPIER_NO_PROBLEM) {
        hand_back(c, e, COPIER_FAILED); /* it can run from the window instead */
        return;
    }
    send_again(c, e);
    if (why->kind != LOSS_CHANNEL && !loss_blames_message(why) && !serves_command(c))
        return;
    if (e->via_exchange && (why->code == AMQP_ACCESS_REFUSED || why->code == AMQP_NOT_FOUND))
        exchange_failed(c, why->text);
    else if (was_alone && tests_user(c, e) && why->code == AMQP_PRECONDITION_FAILED)
        c->user = c->user == COPY_USER_KEEP ? COPY_USER_VOUCH : COPY_USER_DROP;
    else
        meet_refusal(c, why);
}

static int open_publisher(struct copier *c)
{
    uint32_t window = serves_command(c) ? c->o.command_window : c->o.spill_window;
    struct publisher_options options = {
        .name = c->o.spill_window > 0 ? "spill" : "copies",
        .window_messages = window > 0 ? window : COPIER_WINDOW,
        .window_bytes = c->o.window_bytes,
        .confirm_timeout_for = c->o.confirm_timeout_for,
        .backoff_max_for = RETRY_AFTER,
        .seed = random_seed(),
        .on_confirmed = on_confirmed,
        .on_returned = on_returned,
        .on_nacked = on_nacked,
        .on_lost = on_lost,
        .on_up = send_due,
        .ctx = c,
    };
    return publisher_new(c->o.link, &options, &c->publisher);
}

/* ---- the loop ---- */

static void watch(struct copier *c)
{
    bool is_late = clock_now() - c->waiting_since >= PATIENCE;
    if (link_is_blocked(c->o.link))
        meet_problem(c, COPIER_LINK,
                     "RabbitMQ has blocked publishing; clear its memory or disk alarm");
    else if (!is_late || (c->stats.cause != COPIER_NO_PROBLEM && list_empty(&c->unsent)))
        return;
    else if (!link_is_up(c->o.link))
        meet_problem(c, COPIER_LINK, "the publishing connection is down");
    else
        meet_problem(c, list_empty(&c->sent) ? COPIER_LINK : COPIER_SILENCE,
                     "RabbitMQ does not confirm publishes");
}

static void on_timer(evutil_socket_t fd, short what, void *ctx)
{
    struct copier *c = ctx;
    if (c->n_pending > 0 && !serves_command(c))
        watch(c);
    send_due(c);
    if ((c->n_pending > 0 || needs_canary(c)) && !evtimer_pending(c->timer, NULL))
        timer_in(c->timer, WATCH_EVERY);
}

/* ---- for the owner ---- */

int copier_new(const struct copier_options *o, const struct copier_events *events,
               struct copier **out)
{
    struct copier *c = calloc(1, sizeof *c);
    if (c == NULL)
        return ERR_NOMEM;
    c->o = *o;
    c->events = *events;
    c->user = o->impersonate ? COPY_USER_KEEP : COPY_USER_VOUCH;
    list_init(&c->unsent);
    list_init(&c->sent);
    if (!copies_exchange_name(o->queue, c->exchange, sizeof c->exchange))
        c->exchange[0] = '\0';
    c->timer = timer_new(link_base(o->link), on_timer, c);
    if (c->timer == NULL || canary_new(o->link, send_due, c, &c->canary) < 0) {
        copier_free(c, NULL);
        return ERR_NOMEM;
    }
    *out = c;
    return 0;
}

void copier_free(struct copier *c, void (*drop)(void *cookie))
{
    if (c == NULL)
        return;
    publisher_free(c->publisher);
    canary_free(c->canary);
    channel_free(c->setup);
    timer_free(c->timer);
    for (struct entry *e; (e = first_of(&c->sent)) != NULL || (e = first_of(&c->unsent)) != NULL;) {
        void *cookie = release(e);
        if (drop != NULL)
            drop(cookie);
    }
    buf_fini(&c->props);
    free(c);
}

int copier_put(struct copier *c, const struct copier_item *item)
{
    if (c->publisher == NULL && open_publisher(c) < 0)
        return ERR_NOMEM;
    struct entry *e = malloc(sizeof *e);
    if (e == NULL)
        return ERR_NOMEM;
    *e = (struct entry){.item = *item, .number = c->n_put++};
    list_push_back(&c->unsent, &e->link);
    if (c->n_pending++ == 0) {
        c->waiting_since = clock_now();
        c->n_confirmed = 0;
    }
    timer_in(c->timer, 0);
    return 0;
}

bool copier_accepts(const struct copier *c)
{
    return c->stats.cause == COPIER_NO_PROBLEM ||
           (is_of_queue(c->stats.cause) && c->n_pending == 0 && clock_now() >= c->retry_at);
}

size_t copier_pending(const struct copier *c)
{
    return c->n_pending;
}

size_t copier_stuck(const struct copier *c)
{
    return clock_now() - c->waiting_since >= MONO_S ? c->n_pending : 0;
}

const char *copier_problem(const struct copier *c)
{
    return c->problem_text;
}

void copier_forget_refusal(struct copier *c)
{
    if (is_of_queue(c->stats.cause) && c->n_pending == 0)
        set_problem(c, COPIER_NO_PROBLEM, "");
}

struct copier_stats copier_stats(const struct copier *c)
{
    return c->stats;
}
