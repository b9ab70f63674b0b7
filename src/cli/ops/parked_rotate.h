/*
 * A walk through a parked queue that counts deliveries. No message is returned: each is taken, published to
 * the same queue again, and acknowledged when RabbitMQ has confirmed the copy, whose count starts at zero.
 * That is safe with any delivery limit, seen or not.
 *
 * The whole queue is rotated, even to show one message, so that order and numbers stay the same. All messages
 * are taken before the first copy is published. The copies then cannot overtake by priority, and they fit
 * into a queue that was full. Only a queue too large for memory is rotated in several batches.
 *
 * A queue that is over its length limit refuses some copies. They go to the classic queue
 * `<parked.queue>.overflow`, and the user is told. A message is returned, and charged one delivery, only if
 * the process is killed, the connection breaks, or RabbitMQ stops taking copies during the walk.
 */
#ifndef HARBINGER_CLI_OPS_PARKED_ROTATE_H
#define HARBINGER_CLI_OPS_PARKED_ROTATE_H

#include "cli/ops/parked.h"

/* As parked_walk. With `removes`, p->each sees a message before it is copied. Otherwise it sees it afterwards,
 * so that a blocked or closed standard output holds up no message. */
int parked_rotate(struct parked *p, bool removes) MUST_CHECK;

/* The message needs no copy. False when it has been dealt with already. */
bool parked_rotate_remove(struct rotation *r, struct delivery_id id);

#endif
