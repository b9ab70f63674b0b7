#include "daemon/intake/copier_internal.h"
#include "io/amqp/header_names.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WATCH_EVERY (100 * MONO_MS)
#define PATIENCE    (5 * MONO_S) /* for any answer; then the jobs go back to the caller */

/* ---- obstacles ---- */

void copier_clear_obstacle(struct copier *r)
{
    if (!has_obstacle(r))
        return;
    r->obstacle[0] = '\0';
    r->queue_refuses = false;
    tell_changed(r);
}

void copier_meet_obstacle(struct copier *r, bool of_queue, const char *why)
{
    bool is_new = strcmp(r->obstacle, why) != 0;
    snprintf(r->obstacle, sizeof r->obstacle, "%s", why);
    r->queue_refuses = of_queue;
    r->retry_at = clock_now() + RETRY_AFTER;
    if (is_new)
        tell_changed(r);
    for (struct delivery *d; (d = first_of(&r->unsent)) != NULL;)
        hand_back(r, d, false);
}

/* ---- the loop ---- */

static bool awaits_rabbitmq(const struct copier *r)
{
    return r->n_pending > 0 || r->probing || (r->keep_proven && r->proven_at == 0);
}

static void watch(struct copier *r, mono_t now)
{
    if (!awaits_rabbitmq(r))
        r->waiting_since = now;
    else if (link_is_blocked(r->o.link))
        copier_meet_obstacle(r, false,
                             "RabbitMQ has blocked publishing; clear its memory or disk alarm");
    else if (now - r->waiting_since < PATIENCE || (has_obstacle(r) && list_empty(&r->unsent)))
        return;
    else if (!link_is_up(r->o.link))
        copier_meet_obstacle(r, false, "the publishing connection is down");
    else
        copier_meet_obstacle(r, !list_empty(&r->sent), "RabbitMQ does not confirm publishes");
}

static void on_timer(evutil_socket_t fd, short what, void *ctx)
{
    struct copier *r = ctx;
    mono_t now = clock_now();
    copier_review_deferred(r, now);
    watch(r, now);
    copier_send_due(r, now);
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
    if (o->spill_window > 0 || !copies_exchange_name(o->queue, r->exchange, sizeof r->exchange))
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
        copier_clear_obstacle(r);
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
    return (struct copy_route){text_of(r->o.queue), text_of(r->exchange), text_of(r->o.login)};
}
