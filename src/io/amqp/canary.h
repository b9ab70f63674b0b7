/*
 * Finds out whether RabbitMQ still reads what a link publishes, before a job is put at risk.
 *
 * RabbitMQ announces a resource alarm only after a publish, and leaves that publish and all later ones unanswered until the
 * alarm ends. The *canary* is a message in a transaction that is rolled back. It meets the alarm like any other, but it reaches
 * no queue and does not count as unroutable.
 */
#ifndef HARBINGER_IO_AMQP_CANARY_H
#define HARBINGER_IO_AMQP_CANARY_H

#include "base/compiler.h"
#include "base/text.h"
#include "io/amqp/link.h"

struct canary;

/* The link is borrowed. `on_clear` is called when it is worth asking again. Returns 0 or ERR_NOMEM. */
int canary_new(struct link *l, void (*on_clear)(void *ctx), void *ctx,
               struct canary **out) MUST_CHECK;
/* Call it before the link is freed. NULL does nothing. */
void canary_free(struct canary *c);

/* Whether RabbitMQ has just been seen to read a publish. */
bool canary_has_passed(const struct canary *c);
/* The same, but if not, a canary goes to this address, for which the link's user should have the permission. */
bool canary_is_clear(struct canary *c, struct text exchange, struct text routing_key);
/* A refused canary also counts as clear for a while, so that the jobs meet the refusal themselves. This returns whether that is
 * the case, and ends it: the next question sends another canary. */
bool canary_take_refusal(struct canary *c, struct loss *why);
/* The next canary gets a new channel, because the old one may remember a permission that has been revoked. */
void canary_start_over(struct canary *c);
/* RabbitMQ has confirmed another publish on the link, which saves a canary. */
void canary_note_confirm(struct canary *c);

#endif
