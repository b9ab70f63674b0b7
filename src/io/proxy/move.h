/*
 * Moves the intake's consumers between their two forms (local.h) without the client noticing. The client keeps its
 * connection, its consumer tag, its prefetch and its sequence of delivery tags.
 *
 * To RabbitMQ. A new subscription gets its whole prefetch, whatever the worker still has. Even so a full worker moves at
 * once, because the service may be cancelling its own subscription, and RabbitMQ deletes an auto-delete or expiring queue
 * that has no consumer. RabbitMQ takes a consumer's prefetch from the channel, where the client may have changed it since,
 * so the proxy sets the original value around its basic.consume. A consumer that RabbitMQ has had before subscribes under
 * an *alias*: if a tag with unacked deliveries is reused, a classic queue raises the prefetch for good, and a quorum queue
 * of RabbitMQ 3.10 closes the connection.
 *
 * To the proxy. The proxy cancels the subscription, and serves the consumer once cancel-ok has come, because until then
 * deliveries may be on their way that count against its prefetch. Meanwhile the client's frames on that channel wait
 * (defer.h), so no cancel or close of its own crosses the proxy's. A quorum queue takes back a delivery that crosses a
 * cancel, and marks it as redelivered. There the frames wait from a moment earlier, so that no ack makes room for one.
 * Where a cancel could strand the jobs that the worker still has, it is postponed (linger.h).
 *
 * At a stop, the consumers of served queues move only to the proxy, where they get nothing more.
 *
 * An alias begins with `amq.harbinger.`, and RabbitMQ lists the consumer under it. In both directions the new side subscribes before
 * the old one cancels, unless the consumer is exclusive. A full worker that moved to RabbitMQ only later could get no job in the
 * meantime. A job that is published just as a consumer moves to the proxy can still be marked by a quorum queue.
 */
#ifndef HARBINGER_IO_PROXY_MOVE_H
#define HARBINGER_IO_PROXY_MOVE_H

#include "io/proxy/chan.h"

/* A quorum queue has committed the last acks by then, and has sent the deliveries for which they made room. */
#define MOVE_QUIET_BEFORE_CANCEL (50 * MONO_MS)

struct frames_consume;

/* Sends a basic.consume with that prefetch, and leaves the channel's prefetch as it was. Sends all the frames, or returns
 * ERR_NOMEM. */
int move_put_subscription(struct chan *ch, const struct frames_consume *request,
                          uint32_t prefetch) MUST_CHECK;
/* Has proxy_context_move look at the channel's consumers and their trials. */
void move_schedule(struct chan *ch);

/* Begins to move the consumer, if its service wants the other form. proxy_context_move does the rest. */
void move_review(struct proxy_consumer *c, bool passes);
/* RabbitMQ has answered the cancel of a consumer that is `joining`. The consumer may be freed. */
void move_cancelled(struct proxy_consumer *c);
/* The channel is closed, so its frames wait for no move any longer. */
void move_abandon(struct chan *ch);
/* Call it before an open session ends. The acks that wait for a move count, as they would have on RabbitMQ. */
void move_hear_last_frames(struct session *s);

/* Hands on a basic.deliver, basic.cancel or basic.cancel-ok with the tag by which side `to` knows the consumer.
 * FORWARD if the frame has that tag already or `c` is NULL; else SWALLOW or ERR_NOMEM. */
int move_retag(struct proxy_call *call, const struct proxy_consumer *c, enum side to) MUST_CHECK;

#endif
