/* What the consumer's files share. consumer.c keeps the channel and settles deliveries, and
 * consumer_subscribe.c subscribes and cancels. */
#ifndef HARBINGER_IO_AMQP_CONSUMER_INTERNAL_H
#define HARBINGER_IO_AMQP_CONSUMER_INTERNAL_H

#include "io/amqp/backoff.h"
#include "io/amqp/channel.h"
#include "io/amqp/consumer.h"
#include "io/amqp/life.h"
#include "io/amqp/subscriptions.h"
#include "io/os/timer.h"

/* For the answers to channel.open, basic.qos and basic.consume, or to basic.cancel. */
#define ANSWER_LIMIT (30 * MONO_S)

/* With quorum care: a subscription is quiet when no delivery, settlement or subscription has passed for
 * QUIET_FOR. A steady trickle never is, so it is cancelled after QUIET_LIMIT in any case; the messages
 * of a trickle have not been returned before. */
#define QUIET_FOR   (100 * MONO_MS)
#define QUIET_LIMIT (500 * MONO_MS)

/* The time between two looks at cancels and requeues that wait. */
#define STEP (20 * MONO_MS)

struct consumer {
    struct link_user user;
    struct life life;
    struct link *link;
    struct consumer_options o; /* texts are copied below */
    uint16_t prefetch;         /* wanted unless paused, at most o.prefetch */
    char queue[256];
    struct channel *ch; /* NULL: down */
    struct subscriptions subs;
    struct settle settle;
    unsigned n_calls;     /* subscriptions and cancels that RabbitMQ has not answered */
    uint32_t n_cancelled; /* at most so many cancelled subscriptions have unacked deliveries */
    mono_t older_until;   /* acks wait for older ones; 0: none does */
    mono_t active_at;     /* with quorum care: the latest delivery, settlement or subscription */
    mono_t surplus_since; /* a subscription has waited to be cancelled since; 0: none waits */
    struct backoff backoff;
    struct event *timer; /* down: the next attempt; else the limit of the answers */
    struct event *step;  /* looks again at cancels and requeues that wait */
    bool want_paused, down_told;
    bool up_said; /* since it was down: a full window pauses and resumes it many times a second */
    bool quorum_care;
    bool
        vacating; /* the owner has been told on_down, but the channel is still open; see on_cancel */
    bool minimal; /* see consumer_delivery_is_minimal */
};

/* consumer.c */

/* Pairs with life_enter, and frees the consumer if its owner did so meanwhile. */
void consumer_leave(struct consumer *c);
/* Gives the channel up. on_down follows from the loop. */
void consumer_end_here(struct consumer *c, enum loss_kind kind, const char *text);
/* Requeues all that RabbitMQ has delivered on the channel, whether it has arrived or not. */
void consumer_requeue_all(struct consumer *c);

/* consumer_subscribe.c */

/* Subscribes and cancels until the subscriptions add up to the wanted prefetch. */
void consumer_adjust(struct consumer *c, bool any_room);
/* A subscription is being cancelled, or waits to be. Settlements wait meanwhile. */
bool consumer_is_cancelling(const struct consumer *c);
/* The channel's on_delivery. */
void consumer_on_delivery(void *ctx, uint64_t tag, bool redelivered, struct message *m);
void consumer_note_activity(struct consumer *c);
void consumer_step_soon(struct consumer *c);

#endif
