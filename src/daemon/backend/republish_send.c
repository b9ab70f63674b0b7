/*
 * Publishes jobs, and handles RabbitMQ's answers as republish.h describes.
 *
 * A job is acked at the intake only after a confirm, so no failure loses it. The difficulty is to tell a bad job
 * from a bad destination: retrying the first for ever would block the queue, and parking jobs for the second would
 * empty it. RabbitMQ's answer often does not say which it is, so a job is parked only after an experiment has
 * singled it out.
 *
 * When RabbitMQ closes the channel, the unanswered jobs are repeated one by one on a second channel. The next
 * closing then has only one possible cause, and new jobs keep flowing on the first channel meanwhile. When
 * work.exchange returns a job, the other jobs are the control: it is parked only if it is refused again after one of
 * them was confirmed.
 */
#include "daemon/backend/republish_internal.h"
#include "io/os/clock.h"
#include "io/os/random.h"
#include "io/os/timer.h"

#include <stdio.h>

/* An error that closes the whole connection may be caused by any message, or by RabbitMQ itself. So
 * a job is parked only after the connection has broken this many times while it was published
 * alone. */
#define MAX_BLAMES 3

/* When one queue behind work.exchange nacks a job, the other queues with that routing key have
 * already taken it, and every retry gives them a duplicate. So only one job per key is retried at
 * first, and each confirmed retry releases this many more, as in TCP's slow start. */
#define TRIES_PER_CONFIRM 2

/* Settles a job that is not in flight if publishing it is pointless: its intake channel is gone,
 * the backend drains or gives back, or the job has expired. Returns true if the job was settled and
 * freed. */
static bool drop_if_useless(struct republish *b, struct pending *job, mono_t now)
{
    if (!delivery_has_tag(job->delivery) || b->draining || republish_gives_back(b)) {
        pending_settle(job, END_GIVEN_BACK);
        return true;
    }
    if (delivery_is_expired(job->delivery, now)) {
        b->stats.expired++;
        pending_settle(job, END_EXPIRED);
        return true;
    }
    return false;
}

/* Puts a job that is not in flight into a list to wait for its retry, or settles it if there will
 * be no retry. */
static void wait_in(struct republish *b, struct list *list, struct pending *job)
{
    pending_put(list, job);
    if (!drop_if_useless(b, job, clock_now()) && delivery_must_not_wait(job->delivery))
        pending_settle(job, END_STUCK);
}

static void drop_all_useless(struct republish *b, struct list *list, mono_t now)
{
    for (struct list *node = list->next, *next; node != list; node = next) {
        next = node->next;
        drop_if_useless(b, LIST_ENTRY(node, struct pending, node), now);
    }
}

/* ---- publishing one job ---- */

static bool has_exchange(const struct republish *b)
{
    return breaker_is_exchange(&b->breaker);
}

/* Returns 0, PUBLISHER_FULL, PUBLISHER_DOWN, PUBLISHER_TOO_BIG, ERR_NOMEM or ERR_INVALID. */
static int publish(struct republish *b, struct publisher *p, struct pending *job, mono_t now)
{
    const struct conf *conf = b->context.conf;
    const struct message *m = &job->delivery->message;
    enum rewrite_form form;
    struct route route = route_of(conf, b->route.fanout, message_routing_key(m));
    struct rewrite o = {
        .message = m,
        .id = pending_reported(job),
        .reason = job->reason,
        .level = job->level,
        .impersonate = conf->work.impersonate,
        .add_address = !has_exchange(b),
        .second_key = route.second_key,
    };
    struct rewrite_target to = {
        .exchange = route.exchange, .routing_key = route.routing_key, .cookie = job};
    int r =
        job_rules_apply(&b->rules, job->keep_priority, delivery_lives_for(job->delivery, now), &o);
    if (r == 0)
        r = rewrite_publish(p, &o, &to, &b->props, &form);
    if (r == 0) {
        work_room_published(b->room, message_body(m).n);
        list_remove(&job->node);
        b->stats.published++;
        b->stats.without_headers += form > REWRITE_WHOLE;
    }
    return r;
}

/* ---- failures ---- */

static void park(struct republish *b, struct pending *job, const char *reason)
{
    if (!drop_if_useless(b, job, clock_now())) {
        list_remove(&job->node);
        parking_put(b->parking, &job->parking, reason);
    }
}

static void wait_for_destination(struct republish *b, struct pending *job, const char *why)
{
    republish_refused(b, why);
    wait_in(b, &b->resend, job);
}

/* Makes one job wait without pausing the others, which may still get through work.exchange. Its
 * bytes are set aside, so that even a large job does not keep the others out of the intake. */
static void wait_alone(struct republish *b, struct list *list, struct pending *job, const char *why)
{
    job->has_waited = true;
    breaker_refused(&b->breaker, message_routing_key(&job->delivery->message), why);
    delivery_set_aside(job->delivery);
    wait_in(b, list, job);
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
    canary_note_confirm(b->canary);
    b->route.returned = false;
    breaker_works(&b->breaker, job->has_waited);
    if (b->breaker.sm.state == BREAKER_FLOWING)
        work_room_accepted(b->room);
    for (unsigned i = 0; job->has_waited && i < TRIES_PER_CONFIRM; i++)
        pending_move_like(&b->nacked, &b->resend, job);
    pending_settle(job, END_DONE);
}

/* Without work.exchange, a return means that the queue is missing. With work.exchange, it may
 * affect only this job. */
static void on_returned(void *ctx, void *cookie, uint16_t code, struct text why)
{
    struct republish *b = ctx;
    struct pending *job = cookie;
    char text[200];
    b->stats.returned++;
    b->route.returned = b->route.fanout[0] != '\0';
    snprintf(text, sizeof text, "returned (%u): %.*s", code, (int)why.n, why.p);
    if (has_exchange(b)) {
        blame_or_wait(b, job, text);
        return;
    }
    worker_watch_forget(b->watch);
    wait_for_destination(b, job, text);
}

/* Even the empty work queue would refuse such a job, and all others would wait behind it. A quorum queue
 * checks its limit only after it has accepted a message. */
static bool never_fits(const struct republish *b, const struct pending *job)
{
    const struct queue_facts *work = b->rules.view.work;
    return work->type == TOPOLOGY_CLASSIC && work->max_length_bytes.is_set &&
           message_body(&job->delivery->message).n > (uint64_t)work->max_length_bytes.value;
}

/* With work.exchange, only one of several queues may be full, so the other jobs go on. */
static void on_nacked(void *ctx, void *cookie)
{
    static const char why[] = "nacked: the queue is full or failed";
    struct republish *b = ctx;
    struct pending *job = cookie;
    b->stats.nacked++;
    if (has_exchange(b)) {
        wait_alone(b, &b->nacked, job, why);
    } else if (never_fits(b, job)) {
        park(b, job, "its body is larger than the work queue's max-length-bytes");
    } else {
        work_room_refused(b->room);
        breaker_failed(&b->breaker, why);
        wait_in(b, &b->resend, job);
    }
}

static void on_main_lost(void *ctx, void *cookie, const struct loss *why)
{
    struct republish *b = ctx;
    b->stats.lost++;
    bool of_message = breaker_culprit(why) == CULPRIT_MESSAGE;
    wait_in(b, of_message ? &b->suspects : &b->resend, cookie);
}

static void on_single_lost(void *ctx, void *cookie, const struct loss *why)
{
    struct republish *b = ctx;
    struct pending *job = cookie;
    char text[320];
    loss_format(why, text, sizeof text);
    b->stats.lost++;
    enum culprit culprit = breaker_culprit(why);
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
    if (breaker_culprit(why) == CULPRIT_DESTINATION)
        republish_refused(b, text);
}

static void on_up_or_room(void *ctx)
{
    republish_pump(ctx);
}

/* ---- the lists ---- */

/* Publishes, parks or drops the first job of a list. Returns false if the list is empty or nothing
 * can be published now. */
static bool publish_head(struct republish *b, struct publisher *p, struct list *list)
{
    struct pending *job = pending_first(list);
    if (job == NULL)
        return false;
    mono_t now = clock_now();
    if (drop_if_useless(b, job, now))
        return true;
    int r = publish(b, p, job, now);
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
    return breaker_takes(&b->breaker, publisher_pending(b->main)) && work_room_admits(b->room);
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

void republish_pump(struct republish *b)
{
    pump_main(b);
    pump_single(b);
    if (takes_more(b))
        notifier_notify(&b->backend.room);
}

static void on_retry(evutil_socket_t fd, short what, void *ctx)
{
    struct republish *b = ctx;
    pending_move_all(&b->later, &b->resend);
    drop_all_useless(b, &b->nacked, clock_now());
    pending_move_one_of_each(&b->nacked, &b->resend);
    breaker_try(&b->breaker);
    if (!list_empty(&b->nacked)) /* the rest needs the timer, however these retries end */
        breaker_retry(&b->breaker);
    republish_pump(b);
}

static void on_parked(void *ctx, struct parking_job *job)
{
    pending_settle(LIST_ENTRY(job, struct pending, parking), END_DONE);
}

static bool parking_is_useless(void *ctx, struct parking_job *job)
{
    return drop_if_useless(ctx, LIST_ENTRY(job, struct pending, parking), clock_now());
}

/* ---- deliveries from the intake ---- */

bool republish_has_room(const struct republish *b, const struct delivery *d)
{
    if (!takes_more(b) || !publisher_is_up(b->main) ||
        !publisher_has_room(b->main, message_bytes(&d->message)))
        return false;
    struct route route =
        route_of(b->context.conf, b->route.fanout, message_routing_key(&d->message));
    return canary_is_clear(b->canary, route.exchange, route.routing_key);
}

/* Whether the job is an echo of one that work.queue already has (see route.h). While work.queue
 * refuses messages, it may have refused that other copy, so this one is kept. */
static bool is_echo(const struct republish *b, const struct delivery *d)
{
    return b->breaker.sm.state == BREAKER_FLOWING && route_is_echo(b->context.conf, &d->message);
}

int republish_forward(struct republish *b, struct pending *job, mono_t now)
{
    if (is_echo(b, job->delivery)) {
        log_event(b->context.log, LOG_DEBUG, "work.echo", "queue=" LOG_Q " effect=" LOG_Q,
                  b->context.conf->work.queue, "a retried job is in that queue already");
        pending_settle(job, END_DONE);
        return REPUBLISH_ENDED;
    }
    if (b->context.on_forward != NULL)
        b->context.on_forward(b->context.ctx, &job->delivery->message, pending_reported(job));
    int r = publish(b, b->main, job, now);
    if (r == 0)
        return 0;
    if (r == PUBLISHER_TOO_BIG || r == ERR_INVALID) {
        park(b, job, "its headers do not fit into a frame of amqp.frame_max");
        return REPUBLISH_ENDED;
    }
    pending_free(job);
    return r < 0 ? r : BACKEND_FULL;
}

void republish_drop_useless(struct republish *b)
{
    struct list *const lists[] = {&b->resend, &b->later, &b->nacked, &b->suspects};
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        drop_all_useless(b, lists[i], clock_now());
    parking_drop_useless(b->parking);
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
    struct parking_options parking = {.conf = conf,
                                      .intake = b->context.facts,
                                      .done = on_parked,
                                      .useless = parking_is_useless,
                                      .ctx = b};
    return parking_new(l, b->context.log, &parking, &b->parking);
}

int republish_open(struct republish *b)
{
    b->retry = timer_new(link_base(b->context.publish), on_retry, b);
    breaker_init(&b->breaker, b->context.conf, b->context.log, b->retry);
    return b->retry == NULL ? ERR_NOMEM : open_publishers(b, b->context.publish);
}
