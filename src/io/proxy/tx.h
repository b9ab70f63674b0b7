/*
 * Transactions. On a transactional channel a settlement only marks its delivery, and takes effect when RabbitMQ has
 * answered the commit. The job's results are then safe before the job is acked. A rollback removes the marks, and the
 * deliveries are unacked again, as on RabbitMQ.
 */
#ifndef HARBINGER_IO_PROXY_TX_H
#define HARBINGER_IO_PROXY_TX_H

#include "io/proxy/chan.h"

/* Settles a delivery for the client: as chan_settle, or at the next commit. */
int tx_settle(struct chan *ch, struct tag *tag, enum proxy_outcome outcome,
              uint32_t batch) MUST_CHECK;

/* Handlers (chan.h). */
int tx_on_select(struct proxy_call *c);
int tx_on_commit(struct proxy_call *c);
int tx_on_commit_ok(struct proxy_call *c);
int tx_on_rollback(struct proxy_call *c);

#endif
