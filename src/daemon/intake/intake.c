#include "daemon/intake/intake.h"

#include "daemon/intake/intake_internal.h"

#include <stdlib.h>

static void on_rest(evutil_socket_t fd, short what, void *ctx)
{
    intake_tell_if_idle(ctx);
}

static void on_room(void *ctx)
{
    intake_pump(ctx);
}

void intake_look(struct intake *i)
{
    bool silent = i->stats.received == i->received_before;
    i->received_before = i->stats.received;
    intake_delivery_count_look(i, silent);
    intake_flow_look(i, silent);
    intake_retry_homebound(i);
    intake_give_back_look(i);
    intake_pump(i);
}

static int open_channels(struct intake *i, struct link *l)
{
    struct prefetch_layout layout = intake_all_channels(i);
    for (unsigned k = 0; k < i->n_channels; k++) {
        struct intake_channel *c = &i->channels[k];
        struct consumer_options consumer = {
            .queue = i->options.queue,
            .prefetch = k == 0 ? intake_widest_channel(i) : prefetch_window(&layout, k),
            .anchored = k == 0,
            .in_order = !intake_keeps(i),
            .room = offsetof(struct delivery, message),
            .on_delivery = intake_on_delivery,
            .on_up = intake_on_up,
            .on_down = intake_on_down,
            .ctx = c,
        };
        int r = consumer_new(l, &consumer, &c->consumer);
        if (r < 0)
            return r;
    }
    return 0;
}

int intake_new(struct link *l, const struct intake_options *o, struct intake **out)
{
    struct intake *i = calloc(1, sizeof *i);
    if (i == NULL)
        return ERR_NOMEM;
    i->options = *o;
    i->link = l;
    list_init(&i->waiting);
    list_init(&i->homebound);
    i->n_channels = o->channels + (!intake_keeps(i)    ? 0
                                   : o->origin != NULL ? 1
                                                       : PREFETCH_WIDE_CHANNELS);
    i->channels = calloc(i->n_channels, sizeof *i->channels);
    for (unsigned k = 0; i->channels != NULL && k < i->n_channels; k++)
        i->channels[k].intake = i;
    i->rest = evtimer_new(link_base(l), on_rest, i);
    int r = i->channels != NULL && i->rest != NULL ? open_channels(i, l) : ERR_NOMEM;
    if (r == 0)
        r = intake_delivery_count_init(i, l);
    if (r == 0 && intake_keeps(i))
        r = intake_keep_init(i, l);
    if (r < 0) {
        intake_free(i);
        return r;
    }
    notifier_subscribe(&o->backend->room, &i->room, on_room, i);
    intake_flow_init(i);
    *out = i;
    return 0;
}

void intake_free(struct intake *i)
{
    if (i == NULL)
        return;
    notifier_unsubscribe(&i->room);
    for (unsigned k = 0; i->channels != NULL && k < i->n_channels; k++)
        consumer_free(i->channels[k].consumer);
    while (!list_empty(&i->waiting))
        intake_forget(LIST_ENTRY(list_first(&i->waiting), struct delivery, link));
    while (!list_empty(&i->homebound)) {
        struct delivery *d = LIST_ENTRY(list_first(&i->homebound), struct delivery, link);
        list_remove(&d->link);
        intake_forget(d);
    }
    copier_free(i->copier, intake_forget);
    copier_free(i->returner, intake_forget);
    intake_keep_fini(i);
    if (i->rest != NULL)
        event_free(i->rest);
    free(i->channels);
    free(i);
}

void intake_set_queue(struct intake *i, const struct intake_queue *queue)
{
    bool was_gradual = intake_starts_gradually(i), had_one = intake_uses_one_channel(i);
    bool renews_otherwise = i->queue.renew_after != queue->renew_after;
    i->queue = *queue;
    if (renews_otherwise)
        intake_keep_rearm(i);
    for (unsigned k = 0; k < i->n_channels; k++) {
        consumer_use_quorum_care(i->channels[k].consumer, queue->may_count);
        if (queue->single_active)
            consumer_expect_single_active(i->channels[k].consumer);
    }
    if (intake_starts_gradually(i) != was_gradual || intake_uses_one_channel(i) != had_one)
        intake_flow_start_over(i);
    intake_flow_fit(i);
}

void intake_drop_channels(struct intake *i)
{
    for (unsigned k = 0; k < i->n_channels; k++)
        consumer_drop_channel(i->channels[k].consumer, "RabbitMQ's node cannot reach the queue");
}

size_t intake_purge(struct intake *i)
{
    size_t n = i->stats.waiting;
    for (size_t left = n; left > 0; left--) {
        struct delivery *d = LIST_ENTRY(list_first(&i->waiting), struct delivery, link);
        intake_dequeue(d);
        delivery_purge(d);
    }
    return n;
}

void intake_drain(struct intake *i)
{
    i->draining = true;
    intake_flow_stop(i);
    intake_give_back_waiting(i);
    intake_retry_homebound(i);
    intake_tell_if_idle(i);
}
