/* How many jobs a queue's consumers can run at once, for the reserve and for `harbinger gain`. It also has
 * proxy_queue_slots. */
#ifndef HARBINGER_IO_PROXY_CAPACITY_H
#define HARBINGER_IO_PROXY_CAPACITY_H

#include "io/proxy/chan.h"

/* Call it after the consumer's window has seen the job's ack. `c` is NULL for a basic.get. */
void capacity_acked(const struct proxy_consumer *c, const struct flight *job);

/* Whether the service wants the next job to go to another consumer, although this one's window has room. */
bool capacity_passes_over(const struct proxy_consumer *c);

#endif
