#include "daemon/backend/republish.h"

#include "config/route.h"
#include "core/pipeline/sink_impl.h"
#include "daemon/backend/parking.h"
#include "daemon/backend/republish_breaker.h"
#include "daemon/backend/republish_pending.h"
#include "daemon/backend/rewrite.h"
#include "io/amqp/publisher.h"
#include "io/os/clock.h"
#include "io/os/random.h"

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>

/* An error that ends the whole connection may be anybody's, or RabbitMQ's own: parked is who was
 * alone with it so often. */
#define MAX_BLAMES 3

/* What one queue has nacked, others of the same routing key have taken, and take again with each try. So
 * one message of a key tries, and each that gets through lets so many follow, as in TCP's slow start. */
#define TRIES_PER_CONFIRM 2

struct backend_rabbitmq {
    struct backend port;
    const struct log_sink *log;
    struct backend_rabbitmq_options options;
    struct publisher *main;   /* the window */
    struct publisher *single; /* suspects, one by one */
    struct parking *parking;
    struct destination destination;
    struct event *retry;  /* the destination's next try */
    const char *fanout;   /* the exchange that leads to work.queue; "": the default exchange */
    bool fanout_returned; /* it has returned a job, and none was confirmed since */
    bool draining;
    struct list all;
    struct list resend;   /* for `main`, oldest first */
    struct list later;    /* refused by a named exchange; to `resend` when the retry timer fires */
    struct list nacked;   /* by a queue behind it; to `resend` a few at a time */
    struct list suspects; /* for `single` */
    struct buf props;
    struct backend_rabbitmq_stats stats;
};

static void pump(struct backend_rabbitmq *b);

/* Not at RabbitMQ, and no use trying: true when it is gone. */
static bool drop_if_useless(struct backend_rabbitmq *b, struct dispatch *d, mono_t now)
{
    if (held_is_stale(d->held) || b->draining) {
        dispatch_settle(d, HELD_REQUEUE);
        return true;
    }
    if (held_is_expired(d->held, now)) {
        b->stats.expired++;
        dispatch_settle(d, HELD_DISCARD);
        return true;
    }
    return false;
}

/* It is not at RabbitMQ and waits for its next try; or goes back to the intake where there will be
 * none. */
static void wait_in(struct backend_rabbitmq *b, struct list *lane, struct dispatch *d)
{
    lane_put(lane, d);
    drop_if_useless(b, d, clock_now());
}

static void lane_drop_useless(struct backend_rabbitmq *b, struct list *lane, mono_t now)
{
    for (struct list *node = lane->next, *next; node != lane; node = next) {
        next = node->next;
        drop_if_useless(b, LIST_ENTRY(node, struct dispatch, lane), now);
    }
}

/* ---- publishing one ---- */

static bool has_exchange(const struct backend_rabbitmq *b)
{
    return destination_is_exchange(&b->destination);
}

/* 0, or PUBLISHER_FULL, PUBLISHER_DOWN, PUBLISHER_TOO_BIG, ERR_NOMEM, ERR_INVALID. */
static int publish(struct backend_rabbitmq *b, struct publisher *p, struct dispatch *d)
{
    const struct conf *conf = b->options.conf;
    enum outgoing_form form;
    struct route route = route_of(conf, b->fanout, message_routing_key(&d->held->message));
    struct outgoing o = {
        .message = &d->held->message,
        .id = dispatch_reported(d),
        .reason = d->reason,
        .level = d->level,
        .priority = d->keep_priority ? -1 : (int)conf_priority(conf, d->level),
        .impersonate = conf->work.impersonate,
        .add_address = !has_exchange(b),
        .second_key = route.second_key,
    };
    struct outgoing_target to = {
        .exchange = route.exchange, .routing_key = route.routing_key, .cookie = d};
    int r = outgoing_publish(p, &o, &to, &b->props, &form);
    if (r == 0) {
        list_remove(&d->lane);
        b->stats.published++;
        b->stats.without_headers += form > OUTGOING_WHOLE;
    }
    return r;
}

/* ---- failures ---- */

static void park(struct backend_rabbitmq *b, struct dispatch *d, const char *reason)
{
    if (!drop_if_useless(b, d, clock_now())) {
        list_remove(&d->lane);
        parking_put(b->parking, &d->parking, reason);
    }
}

static void wait_for_destination(struct backend_rabbitmq *b, struct dispatch *d, const char *why)
{
    destination_failed(&b->destination, why);
    wait_in(b, &b->resend, d);
}

/* Behind a named exchange others may get through meanwhile, and must come for that, however large this
 * one is. */
static void wait_alone(struct backend_rabbitmq *b, struct list *lane, struct dispatch *d,
                       const char *why)
{
    d->has_waited = true;
    destination_refused(&b->destination, message_routing_key(&d->held->message), why);
    held_set_aside(d->held);
    wait_in(b, lane, d);
}

/* Behind a named exchange one message's routing key may be what leads nowhere, or what we may not
 * write to. It is told from the exchange's own failure by what happens to the others: refused again
 * while they get through, it is parked. */
static void blame_or_wait(struct backend_rabbitmq *b, struct dispatch *d, const char *why)
{
    if (d->refused_at != 0 && b->stats.confirmed + 1 > d->refused_at) {
        park(b, d, why);
        return;
    }
    d->refused_at = b->stats.confirmed + 1;
    wait_alone(b, &b->later, d, why);
}

/* ---- the publishers' events ---- */

static void on_confirmed(void *ctx, void *cookie)
{
    struct backend_rabbitmq *b = ctx;
    struct dispatch *d = cookie;
    b->stats.confirmed++;
    b->fanout_returned = false;
    destination_works(&b->destination, d->has_waited);
    for (unsigned i = 0; d->has_waited && i < TRIES_PER_CONFIRM; i++)
        lane_move_like(&b->nacked, &b->resend, d);
    dispatch_settle(d, HELD_ACK);
}

/* With the default exchange a return means that the queue is missing; with a named one it may be
 * this message alone. */
static void on_returned(void *ctx, void *cookie, uint16_t code, struct text why)
{
    struct backend_rabbitmq *b = ctx;
    struct dispatch *d = cookie;
    char text[200];
    b->stats.returned++;
    b->fanout_returned = b->fanout[0] != '\0';
    snprintf(text, sizeof text, "returned (%u): %.*s", code, (int)why.n, why.p);
    if (has_exchange(b))
        blame_or_wait(b, d, text);
    else
        wait_for_destination(b, d, text);
}

/* With a named exchange it may be one queue of several that is full. */
static void on_nacked(void *ctx, void *cookie)
{
    static const char why[] = "nacked: the queue is full or failed";
    struct backend_rabbitmq *b = ctx;
    b->stats.nacked++;
    if (has_exchange(b))
        wait_alone(b, &b->nacked, cookie, why);
    else
        wait_for_destination(b, cookie, why);
}

static void on_main_lost(void *ctx, void *cookie, const struct loss *why)
{
    struct backend_rabbitmq *b = ctx;
    b->stats.lost++;
    bool of_message = destination_culprit(&b->destination, why) == CULPRIT_MESSAGE;
    wait_in(b, of_message ? &b->suspects : &b->resend, cookie);
}

static void on_single_lost(void *ctx, void *cookie, const struct loss *why)
{
    struct backend_rabbitmq *b = ctx;
    struct dispatch *d = cookie;
    char text[320];
    loss_format(why, text, sizeof text);
    b->stats.lost++;
    enum culprit culprit = destination_culprit(&b->destination, why);
    if (why->kind == LOSS_BESIDE) { /* taken, and only not confirmed yet: no suspect any more */
        wait_in(b, &b->resend, d);
    } else if (culprit == CULPRIT_NONE ||
               (why->kind == LOSS_CONNECTION && ++d->n_blamed < MAX_BLAMES)) {
        wait_in(b, &b->suspects, d);
    } else if (culprit == CULPRIT_DESTINATION) {
        wait_for_destination(b, d, text);
    } else if (why->kind == LOSS_CHANNEL && why->code == 403) {
        blame_or_wait(b, d, text);
    } else {
        park(b, d, text);
    }
}

static void on_main_down(void *ctx, const struct loss *why)
{
    struct backend_rabbitmq *b = ctx;
    char text[320];
    loss_format(why, text, sizeof text);
    if (destination_culprit(&b->destination, why) == CULPRIT_DESTINATION)
        destination_failed(&b->destination, text);
}

static void on_up_or_room(void *ctx)
{
    pump(ctx);
}

/* ---- the lanes ---- */

/* Publishes the head of a lane. False: stop, nothing more can be done now. */
static bool publish_head(struct backend_rabbitmq *b, struct publisher *p, struct list *lane)
{
    struct dispatch *d = lane_first(lane);
    if (d == NULL)
        return false;
    if (drop_if_useless(b, d, clock_now()))
        return true;
    int r = publish(b, p, d);
    if (r == ERR_NOMEM)
        destination_retry(&b->destination);
    if (r == PUBLISHER_FULL || r == PUBLISHER_DOWN || r == ERR_NOMEM)
        return false;
    if (r == 0)
        return true;
    park(b, d, "its headers do not fit into a frame of amqp.frame_max");
    return true;
}

static bool may_publish(const struct backend_rabbitmq *b)
{
    return destination_takes(&b->destination, publisher_pending(b->main));
}

/* It is the turn of what the intake has. */
static bool takes_more(const struct backend_rabbitmq *b)
{
    return may_publish(b) && list_empty(&b->resend) && !b->draining;
}

static void pump_main(struct backend_rabbitmq *b)
{
    while (may_publish(b) && publish_head(b, b->main, &b->resend))
        continue;
}

static void pump_single(struct backend_rabbitmq *b)
{
    while (publish_head(b, b->single, &b->suspects))
        continue;
}

static void pump(struct backend_rabbitmq *b)
{
    pump_main(b);
    pump_single(b);
    if (takes_more(b) && b->options.on_room != NULL)
        b->options.on_room(b->options.ctx);
}

static void on_retry(evutil_socket_t fd, short what, void *ctx)
{
    struct backend_rabbitmq *b = ctx;
    lane_move_all(&b->later, &b->resend);
    lane_drop_useless(b, &b->nacked, clock_now());
    lane_move_one_of_each(&b->nacked, &b->resend);
    destination_try(&b->destination);
    if (!list_empty(&b->nacked)) /* whatever becomes of those that try */
        destination_retry(&b->destination);
    pump(b);
}

static void on_parked(void *ctx, struct parking_job *job)
{
    dispatch_settle(LIST_ENTRY(job, struct dispatch, parking), HELD_ACK);
}

static bool parking_is_useless(void *ctx, struct parking_job *job)
{
    return drop_if_useless(ctx, LIST_ENTRY(job, struct dispatch, parking), clock_now());
}

bool backend_rabbitmq_has_room(const struct backend_rabbitmq *b, const struct held *h)
{
    return takes_more(b) && publisher_is_up(b->main) &&
           publisher_has_room(b->main, message_bytes(&h->message));
}

/* See route.h. While work.queue refuses messages it may have refused the other copy, so this one is kept. */
static bool is_echo(const struct backend_rabbitmq *b, const struct held *h)
{
    return b->destination.sm.state == DESTINATION_FLOWING &&
           route_is_echo(b->options.conf, &h->message);
}

static int submit(struct backend *port, void *message, const struct ticket *ticket)
{
    struct backend_rabbitmq *b = CONTAINER_OF(port, struct backend_rabbitmq, port);
    struct held *h = message;
    if (!backend_rabbitmq_has_room(b, h))
        return BACKEND_FULL;
    struct dispatch *d = dispatch_new(&b->all, h, ticket);
    if (d == NULL)
        return ERR_NOMEM;
    if (is_echo(b, h)) {
        log_event(b->log, LOG_DEBUG, "work.echo", "queue=" LOG_Q " effect=" LOG_Q,
                  b->options.conf->work.queue, "a retried job is in that queue already");
        dispatch_settle(d, HELD_ACK);
        return 0;
    }
    int r = publish(b, b->main, d);
    if (r == 0)
        return 0;
    if (r == PUBLISHER_TOO_BIG || r == ERR_INVALID) {
        park(b, d, "its headers do not fit into a frame of amqp.frame_max");
        return 0;
    }
    dispatch_free(d);
    return r < 0 ? r : BACKEND_FULL;
}

static const struct backend_ops ops = {.name = "rabbitmq", .submit = submit};

/* ---- life ---- */

static int open_publishers(struct backend_rabbitmq *b, struct link *l)
{
    const struct conf *conf = b->options.conf;
    unsigned held = conf_intake_window(conf);
    struct publisher_options o = {
        .name = "work",
        /* A queue confirms what it has once it is on the disk, all at a time: the more, the fewer
         * syncs. The other quarter has come from the intake by then, so that neither queue waits for
         * the other. */
        .window_messages = held - held / 4,
        .window_bytes = conf->intake.window_bytes,
        .confirm_timeout_for = conf->amqp.confirm_timeout,
        .seed = random_seed(),
        .on_confirmed = on_confirmed,
        .on_returned = on_returned,
        .on_nacked = on_nacked,
        .on_lost = on_main_lost,
        .on_up = on_up_or_room,
        .on_down = on_main_down,
        .on_room = on_up_or_room,
        .ctx = b,
    };
    int r = publisher_new(l, &o, &b->main);
    if (r < 0)
        return r;
    o.name = "single";
    o.one_by_one = true;
    o.on_lost = on_single_lost;
    o.on_down = NULL;
    r = publisher_new(l, &o, &b->single);
    if (r < 0)
        return r;
    struct parking_options parking = {
        .conf = conf, .done = on_parked, .useless = parking_is_useless, .ctx = b};
    return parking_new(l, b->log, &parking, &b->parking);
}

int backend_rabbitmq_new(struct link *l, const struct log_sink *log,
                         const struct backend_rabbitmq_options *o, struct backend_rabbitmq **out)
{
    struct backend_rabbitmq *b = calloc(1, sizeof *b);
    if (b == NULL)
        return ERR_NOMEM;
    b->port.ops = &ops;
    b->log = log;
    b->options = *o;
    b->fanout = "";
    list_init(&b->all);
    list_init(&b->resend);
    list_init(&b->later);
    list_init(&b->nacked);
    list_init(&b->suspects);
    b->retry = evtimer_new(link_base(l), on_retry, b);
    destination_init(&b->destination, o->conf, log, b->retry);
    int r = b->retry == NULL ? ERR_NOMEM : open_publishers(b, l);
    if (r < 0) {
        backend_rabbitmq_free(b);
        return r;
    }
    *out = b;
    return 0;
}

void backend_rabbitmq_free(struct backend_rabbitmq *b)
{
    if (b == NULL)
        return;
    publisher_free(b->main);
    publisher_free(b->single);
    parking_free(b->parking);
    b->draining = true;
    while (!list_empty(&b->all))
        dispatch_settle(LIST_ENTRY(list_first(&b->all), struct dispatch, all), HELD_REQUEUE);
    if (b->retry != NULL)
        event_free(b->retry);
    buf_fini(&b->props);
    free(b);
}

struct backend *backend_rabbitmq_port(struct backend_rabbitmq *b)
{
    return &b->port;
}

void backend_rabbitmq_use_fanout(struct backend_rabbitmq *b, const char *exchange)
{
    b->fanout = exchange;
}

bool backend_rabbitmq_fanout_returns(const struct backend_rabbitmq *b)
{
    return b->fanout_returned;
}

void backend_rabbitmq_drop_stale(struct backend_rabbitmq *b)
{
    struct list *const lanes[] = {&b->resend, &b->later, &b->nacked, &b->suspects};
    for (size_t i = 0; i < ARRAY_SIZE(lanes); i++)
        lane_drop_useless(b, lanes[i], clock_now());
    parking_drop_useless(b->parking);
}

void backend_rabbitmq_drain(struct backend_rabbitmq *b)
{
    b->draining = true;
    backend_rabbitmq_drop_stale(b);
}

const char *backend_rabbitmq_state(const struct backend_rabbitmq *b)
{
    return sm_name(&b->destination.sm);
}

const char *backend_rabbitmq_reason(const struct backend_rabbitmq *b)
{
    /* What has failed may be mended by now: nobody knows while there is nothing to try it with. */
    bool untried = b->destination.sm.state != DESTINATION_PAUSED && list_empty(&b->all);
    return untried ? "" : b->destination.why;
}

void backend_rabbitmq_stats(const struct backend_rabbitmq *b, struct backend_rabbitmq_stats *out)
{
    struct parking_stats parking;
    parking_stats(b->parking, &parking);
    *out = b->stats;
    out->pauses = b->destination.n_pauses;
    out->without_headers += parking.without_headers;
    out->parked = parking.parked;
    out->parking_failed = parking.failed;
    out->n_resend = lane_count(&b->resend) + lane_count(&b->later) + lane_count(&b->nacked);
    out->n_suspects = lane_count(&b->suspects) + parking.n_waiting;
    out->n_stuck = parking.n_stuck;
    out->unconfirmed = publisher_pending(b->main) + publisher_pending(b->single);
}
