/*
 * Finds out whether the node behind a link still accepts connections. A node that enters maintenance mode or shuts
 * down closes its listeners first, and then its clients' connections one by one. AMQP gives no such warning.
 *
 * A *knock* opens a TCP connection to the link's present address and closes it without a word. A load balancer in front
 * of the node answers in its place.
 */
#ifndef HARBINGER_IO_AMQP_KNOCK_H
#define HARBINGER_IO_AMQP_KNOCK_H

#include "base/compiler.h"
#include "io/amqp/link.h"

#include <stdbool.h>

struct knock;

/* Calls `done` once from the loop, within a second, and has freed the knock by then. Returns NULL if the link is down or
 * memory is short. */
struct knock *knock_new(const struct link *l, void (*done)(void *ctx, bool accepted),
                        void *ctx) MUST_CHECK;
/* Gives the knock up without a call. NULL does nothing. */
void knock_free(struct knock *k);

#endif
