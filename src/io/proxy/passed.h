/*
 * Watches the jobs that RabbitMQ itself delivers from a served intake, so that the service learns from them as from its
 * own. The proxy limits none of them, and their frames go on as they came, with one exception: a copy (io/amqp/copy.h) is
 * restored to the job that its producer sent. That needs no service, because an earlier daemon may have left the copy.
 *
 * Only the content header shows whether a message is a copy. So the method in front of it is kept until then, which
 * delays nothing that a client could use. Body frames go on at once, and the service sees the job after the last one.
 */
#ifndef HARBINGER_IO_PROXY_PASSED_H
#define HARBINGER_IO_PROXY_PASSED_H

#include "io/proxy/chan.h"

/* Takes over a basic.deliver or basic.get-ok whose delivery tag has just been read and renumbered. `consumer` is NULL for
 * the latter. Returns SWALLOW, FORWARD if `intake` is NULL, or ERR_NOMEM. */
int passed_begin(struct proxy_call *c, struct proxy_queue *intake, struct proxy_consumer *consumer,
                 bool no_ack) MUST_CHECK;

static inline bool passed_is_under_way(const struct chan *ch)
{
    return ch != NULL && ch->passing.stage != PASSING_NONE;
}

/* Hands on a content frame of the delivery that is under way. Returns 0 or ERR_NOMEM. */
int passed_content(struct chan *ch, const struct frame *f) MUST_CHECK;
/* Its content has ended. */
void passed_complete(struct chan *ch);
/* A method has come in place of the rest, which the client is left to judge. Returns 0 or ERR_NOMEM. */
int passed_interrupt(struct chan *ch) MUST_CHECK;
void passed_fini(struct chan *ch);

/* The lesson of a watched delivery. It is absent for other deliveries, and if the queue's service has changed since. */
struct text passed_lesson(const struct tag *tag);

/* Tells the service how a watched delivery has ended. `duration_ms` is negative if it is not known. */
void passed_settled(struct chan *ch, struct tag *tag, enum proxy_outcome outcome,
                    double duration_ms);

#endif
