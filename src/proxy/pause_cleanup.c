#include "proxy/pause_cleanup.h"

#include "config/pause.h"
#include "config/spill.h"
#include "core/spill/lanes.h"
#include "io/amqp/channel.h"
#include "io/amqp/lib.h"
#include "io/os/timer.h"

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>

#define COUNT_EVERY (1 * MONO_S)

/* The steps for one place, in their order. */
enum step { COUNT_LANE, ASK_NEXT_PLACE, ASK_KIND, DELETE_PLACE };

struct pause_cleanup {
    struct link *link;
    struct event *timer;
    struct channel *channel;
    unsigned n_places; /* that are left to delete */
    enum step step;
    char queue[CONF_QUEUE_NAME_BYTES], lanes[SPILL_PAUSED_LANES][CONF_QUEUE_NAME_BYTES];
};

static void close_channel(struct pause_cleanup *c)
{
    channel_free(c->channel);
    c->channel = NULL;
}

static void advance(struct pause_cleanup *c)
{
    c->n_places -= c->step == DELETE_PLACE;
    c->step = c->step == DELETE_PLACE ? COUNT_LANE : c->step + 1;
    timer_in(c->timer, 0);
}

/* A consumer may have jobs, which RabbitMQ does not count. */
static void on_counted(void *ctx, const amqp_method_t *reply)
{
    struct pause_cleanup *c = ctx;
    const amqp_queue_declare_ok_t *lane = reply->decoded;
    if (lane->message_count > 0 || lane->consumer_count > 0)
        timer_in(c->timer, COUNT_EVERY);
    else
        advance(c);
}

static void on_new_pause(void *ctx, const amqp_method_t *reply)
{
    struct pause_cleanup *c = ctx;
    c->n_places = 0;
    timer_in(c->timer, 0);
}

static void on_deleted(void *ctx, const amqp_method_t *reply)
{
    advance(ctx);
}

/* A queue whose node is down is refused with the same code as a missing one, but may have jobs. */
static void on_closed(void *ctx, const struct loss *why)
{
    struct pause_cleanup *c = ctx;
    bool is_missing = why->kind == LOSS_CHANNEL && why->code == AMQP_NOT_FOUND &&
                      (c->step != COUNT_LANE || loss_says_missing(why));
    close_channel(c);
    if (is_missing)
        advance(c);
    else
        c->n_places = 0;
}

static int count_lane(struct pause_cleanup *c, unsigned place)
{
    if (place >= SPILL_PAUSED_LANES) {
        advance(c);
        return 0;
    }
    amqp_queue_declare_t declare = {.queue = lib_string(c->lanes[place]), .passive = true};
    return channel_call(c->channel, AMQP_QUEUE_DECLARE_METHOD, &declare, on_counted);
}

static int ask_marker(struct pause_cleanup *c, unsigned place, int part)
{
    char name[CONF_MARKER_NAME_BYTES];
    conf_pause_marker_name(c->queue, place, part, name);
    amqp_exchange_declare_t declare = {
        .exchange = lib_string(name), .type = lib_string("fanout"), .passive = true};
    return channel_call(c->channel, AMQP_EXCHANGE_DECLARE_METHOD, &declare, on_new_pause);
}

static int delete_place(struct pause_cleanup *c, unsigned place)
{
    char name[CONF_MARKER_NAME_BYTES];
    conf_pause_marker_name(c->queue, place, PAUSE_NO_PART, name);
    amqp_exchange_delete_t request = {.exchange = lib_string(name)};
    return channel_call(c->channel, AMQP_EXCHANGE_DELETE_METHOD, &request, on_deleted);
}

static int send_step(struct pause_cleanup *c)
{
    struct channel_options options = {.on_closed = on_closed, .ctx = c};
    unsigned place = c->n_places - 1;
    int r = c->channel == NULL ? channel_new(link_conn(c->link), &options, &c->channel) : 0;
    if (r < 0)
        return r;
    switch (c->step) {
    case COUNT_LANE: return count_lane(c, place);
    case ASK_NEXT_PLACE: return ask_marker(c, place + 1, PAUSE_NO_PART);
    case ASK_KIND: return ask_marker(c, place, 0);
    case DELETE_PLACE: return delete_place(c, place);
    }
    return 0;
}

static void on_timer(evutil_socket_t fd, short what, void *ctx)
{
    struct pause_cleanup *c = ctx;
    if (c->n_places == 0 || !link_is_up(c->link) || send_step(c) < 0)
        close_channel(c);
}

struct pause_cleanup *pause_cleanup_new(struct link *l, const struct conf *conf, unsigned n_places)
{
    struct pause_cleanup *c = calloc(1, sizeof *c);
    if (c == NULL)
        return NULL;
    c->timer = timer_new(link_base(l), on_timer, c);
    if (c->timer == NULL) {
        free(c);
        return NULL;
    }
    c->link = l;
    c->n_places = n_places;
    (void)snprintf(c->queue, sizeof c->queue, "%s", conf->intake.queue);
    for (unsigned place = 0; place < SPILL_PAUSED_LANES; place++)
        conf_spill_queue_name(conf, SPILL_FIRST_PAUSED + place, c->lanes[place]);
    timer_in(c->timer, COUNT_EVERY);
    return c;
}

void pause_cleanup_free(struct pause_cleanup *c)
{
    if (c == NULL)
        return;
    close_channel(c);
    event_free(c->timer);
    free(c);
}
