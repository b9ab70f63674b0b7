/*
 * What the copier's files share. copier.c has the loop and the obstacles, copier_send.c publishes and takes RabbitMQ's
 * answers, copier_exchange.c keeps the fanout exchange, and copier_defer.c decides how long deferred jobs wait.
 */
#ifndef HARBINGER_DAEMON_INTAKE_COPIER_INTERNAL_H
#define HARBINGER_DAEMON_INTAKE_COPIER_INTERNAL_H

#include "daemon/intake/copier.h"
#include "io/amqp/channel.h"
#include "io/amqp/knock.h"
#include "io/amqp/publisher.h"
#include "io/os/clock.h"

#include <event2/event.h>

#define RETRY_AFTER (2 * MONO_S)

/* The fanout exchange. A refused publish closes the channel and leaves the fate of all unconfirmed copies
 * open, so the first copy travels alone. */
enum exchange_state { EXCHANGE_UNKNOWN, EXCHANGE_DECLARING, EXCHANGE_UNTRIED, EXCHANGE_WORKS };

struct copier {
    struct copier_options o;
    struct copier_events events;
    char exchange[256]; /* "": the queue's name is too long to derive one */
    struct publisher *publisher;
    struct channel *setup; /* declares the exchange */
    struct event *timer;
    struct list deferred, unsent, sent; /* struct delivery */
    mono_t deferred_until;
    const struct link *source;
    struct knock *knock;
    /* The source's node accepts no connections; 0 if it did at the latest knock. */
    mono_t closed_since;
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

static inline void run_in(struct copier *r, mono_t for_ns)
{
    struct timeval tv = mono_timeval(for_ns);
    evtimer_add(r->timer, &tv);
}

static inline void tell_changed(const struct copier *r)
{
    if (r->events.changed != NULL)
        r->events.changed(r->events.ctx);
}

static inline void hand_back(struct copier *r, struct delivery *d, bool copied)
{
    list_remove(&d->link);
    r->n_pending--;
    r->events.done(r->events.ctx, d, copied);
}

static inline struct delivery *first_of(struct list *list)
{
    struct list *node = list_first(list);
    return node != NULL ? LIST_ENTRY(node, struct delivery, link) : NULL;
}

static inline void queue_for_sending(struct copier *r, struct delivery *d)
{
    list_remove(&d->link);
    list_push_back(&r->unsent, &d->link);
}

static inline bool has_obstacle(const struct copier *r)
{
    return r->obstacle[0] != '\0';
}

/* copier.c */

void copier_clear_obstacle(struct copier *r);
/* All jobs that were not sent go back to the caller. `of_queue`: only a copy can show the obstacle's end, and no probe. */
void copier_meet_obstacle(struct copier *r, bool of_queue, const char *why);

/* copier_send.c */

/* Opens the channel if it is not open, and sends the probe or the copies that are due. */
void copier_send_due(struct copier *r, mono_t now);

/* copier_exchange.c */

bool copier_uses_exchange(const struct copier *r, const struct delivery *d, mono_t now);
void copier_declare_exchange(struct copier *r);
/* RabbitMQ has refused or returned a copy that went through the exchange. */
void copier_exchange_failed(struct copier *r, const char *why);

/* copier_defer.c */

void copier_review_deferred(struct copier *r, mono_t now);

#endif
