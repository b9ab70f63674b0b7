#include "daemon/backend/republish.h"

#include "config/route.h"
#include "daemon/backend/parking.h"
#include "daemon/backend/republish_breaker.h"
#include "daemon/backend/republish_pending.h"
#include "daemon/backend/republish_prefetch.h"
#include "daemon/backend/rewrite.h"
#include "daemon/backend/stats.h"
#include "io/amqp/publisher.h"
#include "io/amqp/topology.h"
#include "io/os/clock.h"
#include "io/os/random.h"

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* An error that closes the whole connection may be caused by any message, or by RabbitMQ itself. So
 * a job is parked only after the connection has broken this many times while it was published
 * alone. */
#define MAX_BLAMES 3

/* When one queue behind work.exchange nacks a job, the other queues with that routing key have
 * already taken it, and every retry gives them a duplicate. So only one job per key is retried at
 * first, and each confirmed retry releases this many more, as in TCP's slow start. */
#define TRIES_PER_CONFIRM 2

struct republish {
    struct backend backend;
    struct backend_context context;
    struct publisher *main;   /* publishes a window of jobs at a time */
    struct publisher *single; /* publishes suspects one by one */
    struct parking *parking;
    struct queue_depth *depth; /* of work.queue; NULL with work.exchange */
    uint32_t stalled_depth;    /* for republish_size_intake */
    struct breaker breaker;
    struct event *retry; /* the breaker's timer */
    /* The exchange that leads to work.queue; "" for the default exchange. */
    char fanout[ROUTE_NAME_BYTES];
    bool fanout_returned; /* `fanout` has returned a job, and no job was confirmed since */
    bool draining;

    /* Lists of struct pending, oldest first. */
    struct list all;
    struct list resend; /* wait for `main` */
    struct list later;  /* refused by work.exchange; they move to `resend` when the timer fires */
    /* Nacked by a queue behind work.exchange; they move to `resend` a few at a time. */
    struct list nacked;
    struct list suspects; /* wait for `single` */

    struct buf props;
    struct work_stats stats;
};

static struct republish *republish_of(struct backend *backend)
{
    return CONTAINER_OF(backend, struct republish, backend);
}

static void pump(struct republish *b);

/* Settles a job that is not in flight if publishing it is pointless: its intake channel is gone,
 * the backend is draining, or the job has expired. Returns true if the job was settled and
 * freed. */
static bool drop_if_useless(struct republish *b, struct pending *job, mono_t now)
{
    if (delivery_is_stale(job->delivery) || b->draining) {
        pending_settle(job, DELIVERY_REQUEUE);
        return true;
    }
    if (delivery_is_expired(job->delivery, now)) {
        b->stats.expired++;
        pending_settle(job, DELIVERY_DISCARD);
        return true;
    }
    return false;
}

/* Puts a job that is not in flight into a lane to wait for its retry, or settles it if there will
 * be no retry. */
static void wait_in(struct republish *b, struct list *lane, struct pending *job)
{
    lane_put(lane, job);
    drop_if_useless(b, job, clock_now());
}

static void lane_drop_useless(struct republish *b, struct list *lane, mono_t now)
{
    for (struct list *node = lane->next, *next; node != lane; node = next) {
        next = node->next;
        drop_if_useless(b, LIST_ENTRY(node, struct pending, lane), now);
    }
}

/* ---- publishing one job ---- */

static bool has_exchange(const struct republish *b)
{
    return breaker_is_exchange(&b->breaker);
}

/* Returns 0, PUBLISHER_FULL, PUBLISHER_DOWN, PUBLISHER_TOO_BIG, ERR_NOMEM or ERR_INVALID. */
static int publish(struct republish *b, struct publisher *p, struct pending *job)
{
    const struct conf *conf = b->context.conf;
    enum rewrite_form form;
    struct route route = route_of(conf, b->fanout, message_routing_key(&job->delivery->message));
    struct rewrite o = {
        .message = &job->delivery->message,
        .id = pending_reported(job),
        .reason = job->reason,
        .level = job->level,
        .priority = job->keep_priority ? -1 : (int)conf_priority(conf, job->level),
        .impersonate = conf->work.impersonate,
        .add_address = !has_exchange(b),
        .second_key = route.second_key,
    };
    struct rewrite_target to = {
        .exchange = route.exchange, .routing_key = route.routing_key, .cookie = job};
    int r = rewrite_publish(p, &o, &to, &b->props, &form);
    if (r == 0) {
        list_remove(&job->lane);
        b->stats.published++;
        b->stats.without_headers += form > REWRITE_WHOLE;
    }
    return r;
}

/* ---- failures ---- */

static void park(struct republish *b, struct pending *job, const char *reason)
{
    if (!drop_if_useless(b, job, clock_now())) {
        list_remove(&job->lane);
        parking_put(b->parking, &job->parking, reason);
    }
}

static void wait_for_destination(struct republish *b, struct pending *job, const char *why)
{
    breaker_failed(&b->breaker, why);
    wait_in(b, &b->resend, job);
}

/* Makes one job wait without pausing the others, which may still get through work.exchange. Its
 * bytes are set aside, so that even a large job does not keep the others out of the intake. */
static void wait_alone(struct republish *b, struct list *lane, struct pending *job, const char *why)
{
    job->has_waited = true;
    breaker_refused(&b->breaker, message_routing_key(&job->delivery->message), why);
    delivery_set_aside(job->delivery);
    wait_in(b, lane, job);
}

/* work.exchange has returned or forbidden a job. Either the job's routing key is unroutable or not
 * permitted, or the exchange fails for all jobs. The other jobs show which it is: if this job is
 * refused again although others were confirmed in between, it is parked. */
static void blame_or_wait(struct republish *b, struct pending *job, const char *why)
{
    if (job->refused_at != 0 && b->stats.confirmed + 1 > job->refused_at) {
        park(b, job, why);
        return;
    }
    job->refused_at = b->stats.confirmed + 1;
    wait_alone(b, &b->later, job, why);
}

/* ---- the publishers' events ---- */

static void on_confirmed(void *ctx, void *cookie)
{
    struct republish *b = ctx;
    struct pending *job = cookie;
    b->stats.confirmed++;
    b->fanout_returned = false;
    breaker_works(&b->breaker, job->has_waited);
    for (unsigned i = 0; job->has_waited && i < TRIES_PER_CONFIRM; i++)
        lane_move_like(&b->nacked, &b->resend, job);
    pending_settle(job, DELIVERY_ACK);
}

/* Without work.exchange, a return means that the queue is missing. With work.exchange, it may
 * affect only this job. */
static void on_returned(void *ctx, void *cookie, uint16_t code, struct text why)
{
    struct republish *b = ctx;
    struct pending *job = cookie;
    char text[200];
    b->stats.returned++;
    b->fanout_returned = b->fanout[0] != '\0';
    snprintf(text, sizeof text, "returned (%u): %.*s", code, (int)why.n, why.p);
    if (has_exchange(b))
        blame_or_wait(b, job, text);
    else
        wait_for_destination(b, job, text);
}

/* With work.exchange, only one of several queues may be full, so the other jobs go on. */
static void on_nacked(void *ctx, void *cookie)
{
    static const char why[] = "nacked: the queue is full or failed";
    struct republish *b = ctx;
    b->stats.nacked++;
    if (has_exchange(b))
        wait_alone(b, &b->nacked, cookie, why);
    else
        wait_for_destination(b, cookie, why);
}

static void on_main_lost(void *ctx, void *cookie, const struct loss *why)
{
    struct republish *b = ctx;
    b->stats.lost++;
    bool of_message = breaker_culprit(&b->breaker, why) == CULPRIT_MESSAGE;
    wait_in(b, of_message ? &b->suspects : &b->resend, cookie);
}

static void on_single_lost(void *ctx, void *cookie, const struct loss *why)
{
    struct republish *b = ctx;
    struct pending *job = cookie;
    char text[320];
    loss_format(why, text, sizeof text);
    b->stats.lost++;
    enum culprit culprit = breaker_culprit(&b->breaker, why);
    if (why->kind == LOSS_BESIDE) {
        /* RabbitMQ took the job but had not confirmed it, so it is no suspect. */
        wait_in(b, &b->resend, job);
    } else if (culprit == CULPRIT_NONE ||
               (why->kind == LOSS_CONNECTION && ++job->n_blamed < MAX_BLAMES)) {
        wait_in(b, &b->suspects, job);
    } else if (culprit == CULPRIT_DESTINATION) {
        wait_for_destination(b, job, text);
    } else if (why->kind == LOSS_CHANNEL && why->code == 403) {
        blame_or_wait(b, job, text);
    } else {
        park(b, job, text);
    }
}

static void on_main_down(void *ctx, const struct loss *why)
{
    struct republish *b = ctx;
    char text[320];
    loss_format(why, text, sizeof text);
    if (breaker_culprit(&b->breaker, why) == CULPRIT_DESTINATION)
        breaker_failed(&b->breaker, text);
}

static void on_up_or_room(void *ctx)
{
    pump(ctx);
}

/* ---- the lanes ---- */

/* Publishes, parks or drops the first job of a lane. Returns false if the lane is empty or nothing
 * can be published now. */
static bool publish_head(struct republish *b, struct publisher *p, struct list *lane)
{
    struct pending *job = lane_first(lane);
    if (job == NULL)
        return false;
    if (drop_if_useless(b, job, clock_now()))
        return true;
    int r = publish(b, p, job);
    if (r == ERR_NOMEM)
        breaker_retry(&b->breaker);
    if (r == PUBLISHER_FULL || r == PUBLISHER_DOWN || r == ERR_NOMEM)
        return false;
    if (r == 0)
        return true;
    park(b, job, "its headers do not fit into a frame of amqp.frame_max");
    return true;
}

static bool may_publish(const struct republish *b)
{
    return breaker_takes(&b->breaker, publisher_pending(b->main));
}

/* Whether new deliveries from the intake may be published. Retries go first. */
static bool takes_more(const struct republish *b)
{
    return may_publish(b) && list_empty(&b->resend) && !b->draining;
}

static void pump_main(struct republish *b)
{
    while (may_publish(b) && publish_head(b, b->main, &b->resend))
        continue;
}

static void pump_single(struct republish *b)
{
    while (publish_head(b, b->single, &b->suspects))
        continue;
}

static void pump(struct republish *b)
{
    pump_main(b);
    pump_single(b);
    if (takes_more(b))
        notifier_notify(&b->backend.room);
}

static void on_retry(evutil_socket_t fd, short what, void *ctx)
{
    struct republish *b = ctx;
    lane_move_all(&b->later, &b->resend);
    lane_drop_useless(b, &b->nacked, clock_now());
    lane_move_one_of_each(&b->nacked, &b->resend);
    breaker_try(&b->breaker);
    if (!list_empty(&b->nacked)) /* the rest needs the timer, however these retries end */
        breaker_retry(&b->breaker);
    pump(b);
}

static void on_parked(void *ctx, struct parking_job *job)
{
    pending_settle(LIST_ENTRY(job, struct pending, parking), DELIVERY_ACK);
}

static bool parking_is_useless(void *ctx, struct parking_job *job)
{
    return drop_if_useless(ctx, LIST_ENTRY(job, struct pending, parking), clock_now());
}

/* ---- deliveries from the intake ---- */

static bool has_room(const struct republish *b, const struct delivery *d)
{
    return takes_more(b) && publisher_is_up(b->main) &&
           publisher_has_room(b->main, message_bytes(&d->message));
}

/* Whether the job is an echo of one that work.queue already has (see route.h). While work.queue
 * refuses messages, it may have refused that other copy, so this one is kept. */
static bool is_echo(const struct republish *b, const struct delivery *d)
{
    return b->breaker.sm.state == BREAKER_FLOWING && route_is_echo(b->context.conf, &d->message);
}

/* Returns 0 if the job is published, parked or done. */
static int forward(struct republish *b, struct pending *job)
{
    if (is_echo(b, job->delivery)) {
        log_event(b->context.log, LOG_DEBUG, "work.echo", "queue=" LOG_Q " effect=" LOG_Q,
                  b->context.conf->work.queue, "a retried job is in that queue already");
        pending_settle(job, DELIVERY_ACK);
        return 0;
    }
    if (b->context.on_forward != NULL)
        b->context.on_forward(b->context.ctx, &job->delivery->message, pending_reported(job));
    int r = publish(b, b->main, job);
    if (r == 0)
        return 0;
    if (r == PUBLISHER_TOO_BIG || r == ERR_INVALID) {
        park(b, job, "its headers do not fit into a frame of amqp.frame_max");
        return 0;
    }
    pending_free(job);
    return r < 0 ? r : BACKEND_FULL;
}

/* In a backlog a quarter of the deliveries wait for room, so room is checked before the prediction. */
static int submit(struct backend *backend, struct delivery *d, const struct job *job, mono_t now)
{
    struct republish *b = republish_of(backend);
    struct decision decision;
    char id[ID_PRINT_BYTES];
    if (!has_room(b, d))
        return BACKEND_FULL;
    pipeline_decide(b->context.pipeline, job, now, &decision);
    size_t n_id = pipeline_print_id(b->context.pipeline, &decision, id);
    struct pending *pending = pending_new(&b->all, d, &decision, (struct text){id, n_id});
    int r = pending != NULL ? forward(b, pending) : ERR_NOMEM;
    if (r == 0)
        pipeline_commit(b->context.pipeline, &decision, now);
    return r;
}

static void drop_stale(struct backend *backend)
{
    struct republish *b = republish_of(backend);
    struct list *const lanes[] = {&b->resend, &b->later, &b->nacked, &b->suspects};
    for (size_t i = 0; i < ARRAY_SIZE(lanes); i++)
        lane_drop_useless(b, lanes[i], clock_now());
    parking_drop_useless(b->parking);
}

/* ---- state ---- */

/* Returns why the destination fails, or "". After a pause, a failure counts only while there is a
 * job to retry, because without one the backend cannot tell whether the cause has been fixed. */
static const char *failure(const struct republish *b)
{
    bool untried = b->breaker.sm.state != BREAKER_PAUSED && list_empty(&b->all);
    return untried ? "" : b->breaker.why;
}

static const char *not_ready(const struct backend *backend)
{
    const struct republish *b = (const struct republish *)backend;
    const struct link *link = b->context.publish;
    if (link_down_reason(link)[0] != '\0')
        return link_down_reason(link);
    if (!link_is_up(link))
        return "the publishing connection is not up yet";
    if (link_is_blocked(link))
        return "RabbitMQ has blocked publishing (memory or disk alarm)";
    return "";
}

static void stats(const struct backend *backend, struct backend_stats *out)
{
    const struct republish *b = (const struct republish *)backend;
    struct work_stats *work = &out->work;
    out->order = "priorities";
    parking_stats(b->parking, &out->parking);
    *work = b->stats;
    work->present = true;
    work->queue = b->context.conf->work.queue;
    work->state = sm_name(&b->breaker.sm);
    work->reason = failure(b);
    work->failing = work->reason[0] != '\0';
    work->pauses = b->breaker.n_pauses;
    work->without_headers += out->parking.without_headers;
    work->n_resend = lane_count(&b->resend) + lane_count(&b->later) + lane_count(&b->nacked);
    work->n_suspects = lane_count(&b->suspects) + out->parking.n_waiting;
    work->unconfirmed = publisher_pending(b->main) + publisher_pending(b->single);
    work->depth_known = queue_depth_value(b->depth, &work->depth);
}

static void size_intake(struct backend *backend, struct intake *intake)
{
    struct republish *b = republish_of(backend);
    struct backend_stats s = {0};
    stats(backend, &s);
    republish_size_intake(&b->context, &s, &b->stalled_depth, intake);
}

static void tick(struct backend *backend, mono_t now)
{
    struct republish *b = republish_of(backend);
    if (b->depth != NULL)
        queue_depth_look(b->depth, now);
}

/* Why jobs cannot go through the fanout exchange, up to the first newline, or "" if they can. */
static const char *route_obstacle(const struct republish *b, const struct topology_report *report)
{
    const char *obstacle = route_obstacle_in(b->context.conf);
    if (obstacle[0] != '\0')
        return obstacle;
    /* `check` cannot see a binding. If the queue exists and jobs come back, there is none. */
    if (b->context.conf->amqp.topology == CONF_TOPOLOGY_CHECK && report->result == TOPOLOGY_OK &&
        b->fanout_returned)
        return "the exchange is not bound to work.queue";
    return report->unmet;
}

static void choose_route(struct backend *backend, const struct topology_report *report)
{
    struct republish *b = republish_of(backend);
    const struct conf *conf = b->context.conf;
    if (!route_is_wanted(conf))
        return;
    const char *obstacle = route_obstacle(b, report);
    if (obstacle[0] == '\0') {
        route_exchange(conf, b->fanout);
        return;
    }
    b->fanout[0] = '\0';
    log_event(b->context.log, LOG_WARN, "work.routing_key",
              "queue=" LOG_Q " reason=" LOG_QN " effect=" LOG_Q " fix=" LOG_Q, conf->work.queue,
              (int)strcspn(obstacle, "\n"), obstacle, ROUTE_EFFECT, ROUTE_FIX);
}

/* ---- life cycle ---- */

static int open_publishers(struct republish *b, struct link *l)
{
    const struct conf *conf = b->context.conf;
    unsigned window = conf_intake_window(conf);
    struct publisher_options o = {
        .name = "work",
        /* A queue confirms all of its pending messages at once when they are on disk, so a larger
         * window needs fewer syncs. The remaining quarter of the intake's window arrives in the
         * meantime, so that neither queue waits for the other. */
        .window_messages = window - window / 4,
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
    return parking_new(l, b->context.log, &parking, &b->parking);
}

static void drain(struct backend *backend)
{
    republish_of(backend)->draining = true;
    drop_stale(backend);
}

static void republish_free(struct backend *backend)
{
    struct republish *b = republish_of(backend);
    publisher_free(b->main);
    publisher_free(b->single);
    parking_free(b->parking);
    queue_depth_free(b->depth);
    b->draining = true;
    while (!list_empty(&b->all))
        pending_settle(LIST_ENTRY(list_first(&b->all), struct pending, all), DELIVERY_REQUEUE);
    if (b->retry != NULL)
        event_free(b->retry);
    buf_fini(&b->props);
    free(b);
}

static const struct backend_ops ops = {
    .name = "rabbitmq",
    .submit = submit,
    .size_intake = size_intake,
    .limited_effect = "Harbinger takes only jobs that it can forward at once",
    .drain = drain,
    .stats = stats,
    .free = republish_free,
    .tick = tick,
    .not_ready = not_ready,
    .topology_checked = choose_route,
    .drop_stale = drop_stale,
};

int republish_new(const struct backend_context *context, struct backend **out, struct err *err)
{
    const struct conf *conf = context->conf;
    struct republish *b = calloc(1, sizeof *b);
    if (b == NULL)
        return err_set(err, ERR_NOMEM, "publisher: %s", err_name(ERR_NOMEM));
    backend_init(&b->backend, &ops);
    b->context = *context;
    list_init(&b->all);
    list_init(&b->resend);
    list_init(&b->later);
    list_init(&b->nacked);
    list_init(&b->suspects);
    b->retry = evtimer_new(link_base(context->publish), on_retry, b);
    breaker_init(&b->breaker, conf, context->log, b->retry);
    int r = b->retry == NULL ? ERR_NOMEM : open_publishers(b, context->publish);
    if (r == 0 && conf->work.exchange[0] == '\0')
        r = queue_depth_new(context->consume, conf->work.queue, &b->depth);
    if (r < 0) {
        backend_free(&b->backend);
        return err_set(err, r, "publisher: %s", err_name(r));
    }
    *out = &b->backend;
    return 0;
}
