#include "io/amqp/publisher.h"

#include "base/err.h"
#include "base/hash.h"
#include "base/num.h"
#include "base/sm.h"
#include "io/amqp/backoff.h"
#include "io/amqp/channel.h"
#include "io/amqp/confirms.h"
#include "io/amqp/conn.h"
#include "io/amqp/life.h"
#include "io/os/clock.h"
#include "io/os/timer.h"

#include <event2/event.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/*
 * down      no channel: the link is down, or the backoff timer runs
 * opening   channel.open and confirm.select are under way
 * up        publishing
 */
enum state { DOWN, OPENING, UP };

static const struct sm_state states[] = {
    [DOWN] = {"down", SM_TO(OPENING)},
    [OPENING] = {"opening", SM_TO(UP) | SM_TO(DOWN)},
    [UP] = {"up", SM_TO(DOWN)},
};

enum {
    TICKS = 4,    /* the confirm timeout is seen between 1 and 1 + 1/TICKS of it */
    DOUBLINGS = 4 /* of the confirm timeout at most */
};

struct publisher {
    struct link_user user;
    struct sm sm;
    struct life life;
    struct link *link;
    struct publisher_options o;
    char name[64];
    struct channel *ch;
    struct confirms window;
    struct hash_seed seed;
    struct backoff backoff;
    bool was_nacked;          /* on this channel */
    bool asking;              /* whether RabbitMQ has taken the newest */
    struct event *timer;      /* down: the next attempt; opening: the limit of the answers */
    struct event *watch;      /* looks whether publishes get to RabbitMQ; at the last tick: */
    uint64_t watched_tag;     /* the oldest unconfirmed one */
    uint64_t watched_answers; /* on the link */
    size_t watched_bytes;     /* output that waited */
    unsigned n_late;          /* ticks with the same oldest one, */
    unsigned n_stuck;         /* and those with no progress on the whole link */
    unsigned n_timeouts;      /* in a row, without a confirm in between */
};

/* Leaves the link and the loop at once, because the owner may free the link next. The memory stays until the
 * callbacks on the stack have returned. */
static void shut(struct publisher *p)
{
    link_leave(&p->user);
    channel_free(p->ch);
    p->ch = NULL;
    timer_free(p->timer);
    timer_free(p->watch);
    p->timer = p->watch = NULL;
}

static void release(struct publisher *p)
{
    confirms_fini(&p->window);
    free(p);
}

static void leave(struct publisher *p)
{
    if (life_leave(&p->life))
        release(p);
}

void publisher_free(struct publisher *p)
{
    if (p == NULL)
        return;
    shut(p);
    if (life_end(&p->life))
        release(p);
}

/* Which publish was it? */

/* Messages with the same content and address meet the same fate, so the oldest of them may stand for any that is
 * returned. The token tells apart the publishes that Harbinger has named. It is hashed together with the rest, so a
 * producer's header that repeats a token matches only an identical message. */
static uint64_t key_of(const struct publisher *p, const struct publish *what)
{
    uint64_t parts[5] = {
        hash_bytes(&p->seed, what->exchange.p, what->exchange.n),
        hash_bytes(&p->seed, what->routing_key.p, what->routing_key.n),
        hash_bytes(&p->seed, what->body.p, what->body.n),
        what->token.p != NULL,
        hash_bytes(&p->seed, what->token.p, what->token.n),
    };
    return hash_bytes(&p->seed, parts, sizeof parts);
}

static bool find_returned(struct publisher *p, const struct message *m, struct confirm *out)
{
    struct props props = message_props(m);
    struct publish what = {
        .exchange = message_exchange(m),
        .routing_key = message_routing_key(m),
        .body = message_body(m),
        .token = p->o.token_is_message_id ? props_text(&props, PROP_MESSAGE_ID)
                                          : props_header_text(&props, text_of("x-harbinger-id")),
    };
    if (confirms_take_key(&p->window, key_of(p, &what), out) == 0)
        return true;
    /* That header may be a foreign one, on a publish that we did not name. */
    what.token = (struct text){0};
    return confirms_take_key(&p->window, key_of(p, &what), out) == 0;
}

/* What the broker says. */

static void on_returned(void *ctx, uint16_t code, struct text why, struct message *m)
{
    struct publisher *p = ctx;
    struct confirm c;
    life_enter(&p->life);
    if (find_returned(p, m, &c)) {
        channel_want_flush(p->ch);
        p->o.on_returned(p->o.ctx, c.cookie, code, why);
    } else {
        struct loss lost = {.kind = LOSS_PROTOCOL,
                            .text = "a returned message is none of those under way"};
        channel_abort(p->ch, &lost);
    }
    message_free(m);
    leave(p);
}

static void settle(struct publisher *p, void *cookie, bool ack)
{
    if (ack)
        p->o.on_confirmed(p->o.ctx, cookie);
    else
        p->o.on_nacked(p->o.ctx, cookie);
}

static void got_through(struct publisher *p)
{
    link_count_answer(p->link);
    channel_want_flush(p->ch);
    /* The destination works, so the next refusal starts with the shortest delay. */
    p->backoff.n_failures = 0;
}

static void on_confirm(void *ctx, uint64_t tag, bool multiple, bool ack)
{
    struct publisher *p = ctx;
    struct confirm c;
    if (confirms_is_unknown(&p->window, tag)) {
        struct loss lost = {.kind = LOSS_PROTOCOL,
                            .text = "a confirm for what was never published"};
        channel_abort(p->ch, &lost);
        return;
    }
    life_enter(&p->life);
    got_through(p);
    p->n_timeouts = 0;
    p->was_nacked = p->was_nacked || !ack;
    while (!p->life.dead && p->sm.state == UP &&
           confirms_take(&p->window, tag, multiple, &c) == 0) {
        settle(p, c.cookie, ack);
        if (!multiple)
            break;
    }
    leave(p);
}

static void on_flush(void *ctx)
{
    struct publisher *p = ctx;
    life_enter(&p->life);
    if (p->o.on_room != NULL && publisher_has_room(p, 0))
        p->o.on_room(p->o.ctx);
    leave(p);
}

/* The end of a channel. */

static void lose_window(struct publisher *p, const struct loss *why)
{
    uint64_t answered = p->window.answered;
    struct loss beside = *why;
    struct confirm c;
    if (why->kind == LOSS_CHANNEL || loss_blames_message(why))
        beside.kind = LOSS_BESIDE;
    while (!p->life.dead && confirms_take(&p->window, 0, true, &c) == 0)
        p->o.on_lost(p->o.ctx, c.cookie, c.tag <= answered ? &beside : why);
    confirms_reset(&p->window);
    p->asking = false;
}

static void close_channel(struct publisher *p)
{
    channel_free(p->ch);
    p->ch = NULL;
    sm_move(&p->sm, DOWN);
    evtimer_del(p->watch);
}

static void go_down(struct publisher *p, const struct loss *why)
{
    char words[320];
    loss_format(why, words, sizeof words);
    close_channel(p);
    if (p->o.one_by_one && why->kind == LOSS_CHANNEL && p->window.n_open > 0)
        p->backoff.n_failures =
            0; /* that was about one message, and there may be thousands like it */
    mono_t delay = backoff_down(&p->backoff, clock_now(), link_jitter(p->link));
    log_event(link_log(p->link), loss_level(why), "publisher.down",
              "publisher=%s unconfirmed=%u retry_ms=%.0f reason=" LOG_Q, p->name, p->window.n_open,
              mono_to_ms(delay), words);
    /* If the link is down, on_link_up opens the channel, and the timer does nothing. */
    timer_in(p->timer, delay);
    lose_window(p, why);
    if (!p->life.dead && p->o.on_down != NULL)
        p->o.on_down(p->o.ctx, why);
}

static void on_closed(void *ctx, const struct loss *why)
{
    struct publisher *p = ctx;
    life_enter(&p->life);
    go_down(p, why);
    leave(p);
}

/* Opening. */

static void selected(void *ctx, const amqp_method_t *reply)
{
    struct publisher *p = ctx;
    life_enter(&p->life);
    sm_move(&p->sm, UP);
    evtimer_del(p->timer);
    backoff_up(&p->backoff, clock_now());
    p->was_nacked = false;
    p->watched_tag = 0;
    p->watched_bytes = 0;
    p->n_late = p->n_stuck = 0;
    timer_in(p->watch, p->o.confirm_timeout_for / TICKS);
    log_event(link_log(p->link), LOG_INFO, "publisher.up", "publisher=%s", p->name);
    if (p->o.on_up != NULL)
        p->o.on_up(p->o.ctx);
    leave(p);
}

static void open_channel(struct publisher *p)
{
    struct conn *conn = link_conn(p->link);
    if (conn == NULL || p->sm.state != DOWN)
        return;
    timer_in(p->timer, p->o.confirm_timeout_for);
    struct channel_options options = {
        .max_message_bytes = UINT64_MAX / 2, /* what comes back is what we sent */
        .on_closed = on_closed,
        .on_returned = on_returned,
        .on_confirm = on_confirm,
        .on_flush = on_flush,
        .ctx = p,
    };
    amqp_confirm_select_t select = {0};
    sm_move(&p->sm, OPENING);
    int r = channel_new(conn, &options, &p->ch);
    if (r == 0)
        r = channel_call(p->ch, AMQP_CONFIRM_SELECT_METHOD, &select, selected);
    if (r < 0) {
        struct loss why = channel_refusal(conn, r);
        go_down(p, &why);
    }
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    struct publisher *p = arg;
    life_enter(&p->life);
    if (p->sm.state == DOWN) {
        open_channel(p);
    } else if (link_is_blocked(p->link)) { /* RabbitMQ reads nothing during an alarm */
        timer_in(p->timer, p->o.confirm_timeout_for);
    } else {
        struct loss why = {.kind = LOSS_TIMEOUT, .text = "opening the publisher"};
        channel_abort(p->ch, &why);
    }
    leave(p);
}

/* RabbitMQ handles a channel's frames in order. So the answer to any method shows that it has taken the earlier
 * publishes, even if the queue has not confirmed them yet. */
static void on_taken(void *ctx, const amqp_method_t *reply)
{
    struct publisher *p = ctx;
    p->asking = false;
    p->window.answered = p->window.next - 1;
    got_through(p);
}

static void ask_if_taken(struct publisher *p)
{
    amqp_confirm_select_t again = {0}; /* changes nothing */
    p->asking = true;
    int r = channel_call(p->ch, AMQP_CONFIRM_SELECT_METHOD, &again, on_taken);
    if (r < 0) {
        struct loss why = channel_refusal(channel_conn(p->ch), r);
        channel_abort(p->ch, &why);
    }
}

static void cut_link(struct publisher *p)
{
    struct loss why = {.kind = LOSS_TIMEOUT};
    snprintf(why.text, sizeof why.text, "publisher %s: no confirm for the oldest of %u publishes",
             p->name, p->window.n_open);
    p->n_stuck = 0;
    p->n_timeouts++;
    link_abort(p->link, &why);
}

/* A missing confirm can mean a dead link or one slow queue, and a reconnect for the second would only cause
 * duplicates. So the publisher asks its channel a question, and cuts the link only if nothing moves on it: RabbitMQ answers
 * no publisher, and the output does not shrink. During an alarm nothing is expected to move. */
static void on_watch(evutil_socket_t fd, short what, void *arg)
{
    struct publisher *p = arg;
    uint64_t oldest = confirms_oldest(&p->window), answers = link_answers(p->link);
    size_t waiting = link_pending_bytes(p->link);
    bool waits = oldest != 0 && oldest == p->watched_tag && !link_is_blocked(p->link);
    bool link_moves = answers != p->watched_answers || waiting < p->watched_bytes;
    p->watched_tag = oldest;
    p->watched_answers = answers;
    p->watched_bytes = waiting;
    p->n_late = waits ? p->n_late + 1 : 0;
    p->n_stuck = waits && !link_moves ? p->n_stuck + 1 : 0;
    /* A path that is merely slower than the limit must get through some time. */
    unsigned doublings = minimum(p->n_timeouts, DOUBLINGS);
    if (p->n_stuck >= (unsigned)TICKS << doublings) {
        cut_link(p);
        return;
    }
    if (waits && !p->asking)
        ask_if_taken(p);
    if (p->n_late == TICKS)
        log_event(link_log(p->link), LOG_WARN, "publisher.waits",
                  "publisher=%s unconfirmed=%u reason=\"no confirm in time\"", p->name,
                  p->window.n_open);
}

static void on_link_up(struct link_user *u)
{
    struct publisher *p = CONTAINER_OF(u, struct publisher, user);
    life_enter(&p->life);
    open_channel(p);
    leave(p);
}

static void on_link_down(struct link_user *u, const struct loss *why)
{
    struct publisher *p = CONTAINER_OF(u, struct publisher, user);
    evtimer_del(p->timer);
}

/* For the owner. */

int publisher_new(struct link *l, const struct publisher_options *options, struct publisher **out)
{
    struct publisher *p = calloc(1, sizeof *p);
    if (p == NULL)
        return ERR_NOMEM;
    int r = confirms_init(&p->window, options->window_messages, options->window_bytes);
    if (r < 0) {
        free(p);
        return r;
    }
    sm_init(&p->sm, states, DOWN);
    list_init(&p->user.node);
    p->user.on_up = on_link_up;
    p->user.on_down = on_link_down;
    p->link = l;
    p->o = *options;
    if (p->o.confirm_timeout_for <= 0)
        p->o.confirm_timeout_for = 30 * MONO_S;
    p->seed = (struct hash_seed){options->seed, ~options->seed};
    snprintf(p->name, sizeof p->name, "%s", options->name);
    backoff_init(&p->backoff,
                 options->backoff_min_for > 0 ? options->backoff_min_for : 250 * MONO_MS,
                 options->backoff_max_for > 0 ? options->backoff_max_for : 30 * MONO_S);
    p->timer = timer_new(link_base(l), on_timer, p);
    p->watch = event_new(link_base(l), -1, EV_PERSIST, on_watch, p);
    if (p->timer == NULL || p->watch == NULL) {
        publisher_free(p);
        return ERR_NOMEM;
    }
    link_join(l, &p->user);
    *out = p;
    return 0;
}

int publisher_publish(struct publisher *p, const struct publish *what)
{
    if (!publisher_is_up(p))
        return PUBLISHER_DOWN;
    if (what->exchange.n > 255 || what->routing_key.n > 255)
        return ERR_INVALID;
    if (what->props.n > codec_max_props(conn_frame_max(channel_conn(p->ch))))
        return PUBLISHER_TOO_BIG;
    struct confirm c = {.cookie = what->cookie, .bytes = what->props.n + what->body.n};
    if (!publisher_has_room(p, c.bytes))
        return PUBLISHER_FULL;
    c.key = key_of(p, what);
    struct codec_content content = {.props = what->props, .body = what->body};
    int r = channel_publish(p->ch, what->exchange, what->routing_key, &content);
    if (r == 0)
        r = confirms_add(&p->window, &c);
    if (r == 0 && p->o.one_by_one)
        ask_if_taken(p);
    return r;
}

void publisher_start_over(struct publisher *p)
{
    if (!publisher_is_up(p) || !p->was_nacked || p->window.n_open > 0 || p->asking)
        return;
    close_channel(p);
    confirms_reset(&p->window);
    timer_soon(p->timer);
}

bool publisher_is_up(const struct publisher *p)
{
    return p->sm.state == UP && channel_is_open(p->ch);
}

bool publisher_is_largest(const struct publisher *p)
{
    return publisher_is_up(p) && conn_frames_are_largest(channel_conn(p->ch));
}

uint32_t publisher_pending(const struct publisher *p)
{
    return p->window.n_open;
}

bool publisher_has_room(const struct publisher *p, size_t bytes)
{
    return !p->asking && confirms_has_room(&p->window, bytes);
}

bool publisher_is_late(const struct publisher *p)
{
    return publisher_is_up(p) && p->n_late >= TICKS;
}
