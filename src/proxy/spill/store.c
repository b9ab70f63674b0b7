/*
 * A *round* asks about each lane in turn, with one request in flight.
 *
 * RabbitMQ answers a request about a missing or forbidden queue by closing the channel, and drops the requests
 * behind it. With a single request in flight, each refusal belongs to a known lane, and the round goes on with the
 * next one on a new channel. RabbitMQ also logs each refusal. So a lane that was refused is left alone for a while
 * (`not_before`), and if the first lane of a group is missing and not needed, the others of that group are not asked
 * for.
 */
#include "proxy/spill/store.h"

#include "io/amqp/declare.h"
#include "io/amqp/lib.h"
#include "io/os/clock.h"
#include "io/os/timer.h"
#include "io/amqp/channel.h"

#include <event2/event.h>

#include <stdio.h>

#define AWAY_FOR (3 * MONO_S)

static void go_on(struct store *s, unsigned lane)
{
    s->is_waiting = false;
    s->asking = lane;
    timer_soon(s->next);
}

static void on_declared(void *ctx, const amqp_method_t *reply)
{
    struct store *s = ctx;
    const amqp_queue_declare_ok_t *ok = reply->decoded;
    s->before_count(s->ctx);
    s->lanes[s->asking].exists = true;
    s->lanes[s->asking].ready = ok->message_count;
    s->lanes[s->asking].consumers = ok->consumer_count;
    go_on(s, s->asking + 1);
}

static void on_purged(void *ctx, const amqp_method_t *reply)
{
    struct store *s = ctx;
    s->before_count(s->ctx);
    s->lanes[s->asking].must_purge = false;
    s->lanes[s->asking].ready = 0;
    go_on(s, s->asking + 1);
}

/* The lanes of paused kinds are created without a gap. */
static bool is_needed(const struct store *s, unsigned lane)
{
    if (lane >= SPILL_FIRST_PAUSED)
        return s->paused >> (lane - SPILL_FIRST_PAUSED) != 0;
    return s->conf->spill.enabled && (lane < SPILL_FIRST_TENANT || s->has_crowds);
}

static bool may_exist(const struct store *s, unsigned lane)
{
    if (lane >= SPILL_FIRST_PAUSED)
        return lane - SPILL_FIRST_PAUSED < s->n_pause_lanes;
    return !s->is_absent && (lane < SPILL_FIRST_TENANT || !s->lacks_crowd_lanes);
}

static bool may_declare(const struct store *s)
{
    return is_needed(s, s->asking) && s->conf->amqp.topology == CONF_TOPOLOGY_DECLARE;
}

static void note_missing(struct store *s, struct store_lane *lane, const struct loss *why)
{
    bool is_away = loss_says_away(why);
    bool was_deleted = lane->exists && !is_away && may_declare(s);
    lane->exists = lane->differs = false;
    lane->ready = is_away ? lane->ready : 0;
    lane->not_before = was_deleted ? 0 : clock_now() + (is_away ? AWAY_FOR : CHANNEL_REFUSED_FOR);
    bool is_spare = !is_needed(s, s->asking) && !is_away;
    if (is_spare && s->asking >= SPILL_FIRST_PAUSED) {
        lane->not_before = MONO_NEVER; /* until the pauses change */
    } else if (is_spare) {
        s->is_absent = s->asking == 0;
        s->lacks_crowd_lanes = s->asking == SPILL_FIRST_TENANT;
    } else if (s->problem[0] == '\0' || is_away) {
        (void)snprintf(s->problem, sizeof s->problem, "RabbitMQ answers: %.300s", why->text);
    }
}

static void on_closed(void *ctx, const struct loss *why)
{
    struct store *s = ctx;
    channel_free(s->channel);
    s->channel = NULL;
    if (why->kind != LOSS_CHANNEL || !s->is_waiting) {
        for (unsigned k = 0; k < SPILL_QUEUES; k++)
            s->lanes[k].must_purge = false;
        s->is_waiting = false;
        s->asking = SPILL_QUEUES;
        event_del(s->next);
        return;
    }
    struct store_lane *lane = &s->lanes[s->asking];
    lane->must_purge = false;
    if (s->request ==
        STORE_DECLARES) { /* it may exist with other arguments, or be an administrator's */
        lane->differs = true;
        if (why->code == 403)
            (void)snprintf(s->problem, sizeof s->problem, "RabbitMQ answers: %.300s", why->text);
        go_on(s, s->asking);
        return;
    }
    if (s->request == STORE_COUNTS)
        note_missing(s, lane, why);
    go_on(s, s->asking + 1);
}

/* If a policy bounds the queue, x-overflow makes it refuse jobs instead of dropping them. On a quorum queue, a
 * policy that sets `overflow` overrides this argument. */
static int declare(struct store *s, const struct store_lane *lane, bool passive)
{
    struct topology_object object = {.kind = TOPOLOGY_QUEUE, .name = lane->name};
    struct shape shape;
    shape_init(&shape);
    queue_shape_like(&shape, s->facts->type, link_server_version(s->link));
    shape_add(&shape, "x-overflow", "reject-publish", 0);
    s->request = passive ? STORE_COUNTS : STORE_DECLARES;
    struct declaration d = {.object = &object, .shape = &shape, .passive = passive};
    return declare_object(s->channel, &d, on_declared);
}

static int ask(struct store *s, const struct store_lane *lane)
{
    struct channel_options options = {.on_closed = on_closed, .ctx = s};
    struct conn *conn = link_conn(s->link);
    if (conn == NULL)
        return ERR_LOST;
    int r = s->channel == NULL ? channel_new(conn, &options, &s->channel) : 0;
    if (r < 0)
        return r;
    if (!lane->must_purge) {
        bool intake_is_there = !s->facts->missing && !s->facts->away;
        return declare(s, lane,
                       lane->exists || lane->differs || !may_declare(s) || !intake_is_there);
    }
    amqp_queue_purge_t purge = {.queue = lib_string(lane->name)};
    s->request = STORE_PURGES;
    return channel_call(s->channel, AMQP_QUEUE_PURGE_METHOD, &purge, on_purged);
}

static void end_round(struct store *s)
{
    bool all_exist = true;
    for (unsigned k = 0; k < SPILL_QUEUES; k++)
        all_exist = all_exist && (s->lanes[k].exists || !may_exist(s, k) ||
                                  (k >= SPILL_FIRST_TENANT && !is_needed(s, k)));
    if (all_exist)
        s->problem[0] = '\0';
    s->asking = SPILL_QUEUES;
    s->has_counted = true;
    s->on_counted(s->ctx);
    if (store_is_purging(s))
        store_ask(s);
}

static void on_next(evutil_socket_t fd, short what, void *ctx)
{
    struct store *s = ctx;
    mono_t now = clock_now();
    while (s->asking < SPILL_QUEUES &&
           (now < s->lanes[s->asking].not_before || !may_exist(s, s->asking)))
        s->asking++;
    if (s->asking >= SPILL_QUEUES) {
        end_round(s);
        return;
    }
    s->is_waiting = ask(s, &s->lanes[s->asking]) == 0;
    if (s->is_waiting)
        return;
    for (unsigned k = 0; k < SPILL_QUEUES; k++)
        s->lanes[k].must_purge = false;
    s->asking = SPILL_QUEUES;
}

void store_ask(struct store *s)
{
    if (s->is_absent && s->conf->spill.enabled) {
        s->is_absent = false;
        s->lanes[0].not_before = 0;
    }
    if (s->lacks_crowd_lanes && is_needed(s, SPILL_FIRST_TENANT)) {
        s->lacks_crowd_lanes = false;
        s->lanes[SPILL_FIRST_TENANT].not_before = 0;
    }
    if (s->asking == SPILL_QUEUES && !store_has_no_lanes(s) &&
        !event_pending(s->next, EV_TIMEOUT, NULL))
        go_on(s, 0);
}

void store_purge(struct store *s)
{
    for (unsigned k = 0; k < SPILL_QUEUES; k++)
        s->lanes[k].must_purge = s->lanes[k].exists;
    store_ask(s);
}

bool store_is_purging(const struct store *s)
{
    bool any = false;
    for (unsigned k = 0; k < SPILL_QUEUES; k++)
        any = any || s->lanes[k].must_purge;
    return any;
}

int store_init(struct store *s)
{
    for (unsigned k = 0; k < SPILL_QUEUES; k++)
        conf_spill_queue_name(s->conf, k, s->lanes[k].name);
    s->asking = SPILL_QUEUES;
    s->next = timer_new(link_base(s->link), on_next, s);
    return s->next != NULL ? 0 : ERR_NOMEM;
}

void store_fini(struct store *s)
{
    channel_free(s->channel);
    timer_free(s->next);
}
