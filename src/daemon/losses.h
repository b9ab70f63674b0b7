/* What the losses of the intake's consumer say about its queue and about RabbitMQ. The module is pure. */
#ifndef HARBINGER_DAEMON_LOSSES_H
#define HARBINGER_DAEMON_LOSSES_H

#include "base/mono.h"
#include "io/amqp/loss.h"
#include "io/amqp/queue_facts.h"

struct losses {
    /* RabbitMQ has refused a subscription; the owner clears it when one is accepted. */
    bool forbidden;
    mono_t seen_timeout; /* from RabbitMQ's message about a timeout; 0 if there was none */
    mono_t overrun, overrun_until; /* see losses_note_overrun */
};

enum intake_loss {
    INTAKE_LOSS_OTHER,
    INTAKE_LOSS_MAYBE_GONE,
    INTAKE_LOSS_GONE, /* RabbitMQ would have cancelled the workers' own consumers too */
};

/* Records a loss, and returns what it says about the queue. */
enum intake_loss losses_note(struct losses *h, const struct loss *why,
                             enum topology_queue_type type, struct server_version version);

/* Call it for a loss after which the queue may be gone. RabbitMQ 4.3 cancels a consumer that has timed out, and names
 * neither the reason nor the timeout. The age of the oldest delivery then serves as the timeout, but only for a few seconds.
 * That frees the job of a worker that hangs. If the queue was deleted instead, that worker had to be cancelled anyway.
 * Returns whether the loss may have been such a timeout. */
bool losses_note_overrun(struct losses *h, const struct loss *why, mono_t now);
/* That timeout while it lasts, or 0. */
mono_t losses_overrun(const struct losses *h, mono_t now);

/* RabbitMQ's consumer timeout for the queue, or 0 unless it is known for certain. `configured` is intake.delivery_timeout. */
mono_t losses_certain_timeout(const struct losses *h, const struct queue_facts *facts,
                              struct server_version version, mono_t configured);

#endif
