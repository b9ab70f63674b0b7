/*
 * The queue parked.queue, message by message. AMQP cannot look at a message without taking it, so there are
 * two ways to walk through the queue:
 *
 *   - A classic queue takes unacknowledged messages back for free, in their old places (parked.c).
 *   - A quorum queue counts each return, and drops the message at a limit that a policy can set out of our
 *     sight. Its messages are never returned but replaced by copies (parked_rotate.c). So are those of a queue
 *     whose type this user may not see.
 */
#ifndef HARBINGER_CLI_OPS_PARKED_H
#define HARBINGER_CLI_OPS_PARKED_H

#include "cli/common/rabbit.h"
#include "io/amqp/consumer.h"
#include "io/amqp/message.h"
#include "cli/ops/ask.h"

#include <stdint.h>

/* The most that can be looked at: an AMQP prefetch. */
#define PARKED_MAX 65535

/* A walk that removes messages has at most this many pending. With 32 unconfirmed for a silent quorum queue,
 * RabbitMQ would stop reading the connection. */
#define PARKED_GROUP 16

/* RabbitMQ's largest body. */
#define PARKED_MAX_BYTES ((uint64_t)512 << 20)

/* parked.n_there when RabbitMQ does not tell this user the queue's length. */
#define PARKED_UNCOUNTED UINT64_MAX

struct rotation;

struct parked {
    struct conf conf;
    struct rabbit rabbit;
    struct consumer *consumer;
    bool rotates;              /* parked_choose_way has decided on copies */
    struct rotation *rotation; /* during such a walk */
    uint64_t n_there;          /* at the beginning; later ones are not looked at */
    uint64_t n_seen;           /* `each` was called for */
    uint64_t last;             /* the walk ends with this one, which `each` may change, */
    uint64_t n_pending;        /* and when nothing is pending, which `each` may count */
    bool over;
    bool settled; /* for parked_await_pending */
    /* Borrows the message; `number` begins with 1, the oldest. */
    void (*each)(void *ctx, uint64_t number, struct delivery_id id, const struct message *m);
    void *ctx;
};

/* The row of a command that gives messages back. */
#define PARKED_YES                                                                              \
    {                                                                                           \
        "yes", NULL, "assume a classic queue if this user can neither see its type nor publish" \
    }

/* Connects, and chooses the way of walking. CLI_OK, or an exit code with the reason said. parked_close in any case. */
int parked_open(struct parked *p, const struct args *w) MUST_CHECK;
/* The same when p->conf already is one queue's configuration. */
int parked_connect(struct parked *p, const struct args *w) MUST_CHECK;

/* Chooses the way of walking that cannot cost a message, before any is taken. CLI_OK; or, when there is none,
 * an exit code with the reason said. */
int parked_choose_way(struct parked *p, const struct args *w) MUST_CHECK;
void parked_close(struct parked *p);

struct parked_walk {
    uint64_t last;     /* the number of the last message wanted */
    uint16_t prefetch; /* unacknowledged at a time; `last` at least where nothing is acknowledged */
    bool removes;      /* `each` may call parked_remove */
    bool without_bodies; /* large ones are left out */
};

/* Calls `each` for the messages up to the last one, or until none comes any more. CLI_OK, or an exit code with the
 * reason said. */
int parked_walk(struct parked *p, const struct parked_walk *w) MUST_CHECK;

/* Acknowledges a message that `each` was given. False when it is too late for that. */
bool parked_remove(struct parked *p, struct delivery_id id);

/* Runs the loop until nothing is pending, the connection is lost or amqp.confirm_timeout has passed. */
void parked_await_pending(struct parked *p);

/* Something that was pending is not any more. */
void parked_settled(struct parked *p);

/* What a message is called; absent parts are empty. */
struct parked_name {
    struct text id, key;
};

/* What Harbinger has parked has a header for each. What a worker has rejected comes from the work queue, where the key
 * is behind the id. */
struct parked_name parked_name_of(const struct message *m);

/* Whether the operand means this message: its number, or its id, with or without the key behind it. */
bool parked_is(const char *operand, uint64_t number, const struct message *m);

/* A walk as far as the operand's message can be: up to its number; through all for an id. None need be acknowledged on the
 * way. */
struct parked_walk parked_walk_to(const char *operand);

/* Says that there is none. CLI_NOT_FOUND. */
int parked_none(const struct parked *p, const char *operand);

#endif
