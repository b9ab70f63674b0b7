/* Publishing with confirms for a command: send some messages, wait, and read what became of each. */
#ifndef HARBINGER_CLI_OPS_SENDER_H
#define HARBINGER_CLI_OPS_SENDER_H

#include "cli/common/rabbit.h"
#include "io/amqp/publisher.h"

enum sent {
    SENT_FAILED, /* no answer, or the channel was lost: it may have arrived or not */
    SENT_CONFIRMED,
    SENT_RETURNED,
    SENT_NACKED,
};

struct sender {
    struct rabbit *rabbit;
    struct publisher *publisher;
    uint32_t n_pending;
    bool up, idle;
    struct err why; /* the last failure */
};

/* Whether this user may publish to `queue` through the default exchange, and no alarm blocks publishers. Nothing reaches
 * the queue. False: `why` says what is in the way. */
bool sender_can_publish(struct rabbit *r, const char *queue, struct err *why) MUST_CHECK;

/* Opens a channel for up to `window` unconfirmed messages. False: s->why says why. Call sender_close in any
 * case; `s` must not move until then. */
bool sender_open(struct sender *s, struct rabbit *r, uint32_t window) MUST_CHECK;
void sender_close(struct sender *s);

/* Returns as publisher_publish. `*result` is SENT_FAILED until RabbitMQ answers, and must stay valid until
 * then or until sender_close. */
int sender_send(struct sender *s, const struct publish *what, enum sent *result) MUST_CHECK;

/* Runs the loop until all are answered, for at most amqp.confirm_timeout. */
void sender_wait(struct sender *s);

#endif
