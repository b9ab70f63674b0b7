/* Where replicas meet (queue/replicas/mailbox.h). `c` is the daemon's configuration, not that of one queue. */
#ifndef HARBINGER_CONFIG_REPLICAS_H
#define HARBINGER_CONFIG_REPLICAS_H

#include "config/conf.h"

enum { CONF_REPLICAS_EXCHANGE_BYTES = 216 }; /* leaves room for an id in the names of its queues */

void conf_replicas_exchange(const struct conf *c, char out[CONF_REPLICAS_EXCHANGE_BYTES]);
/* Why the configuration keeps a daemon away from that exchange, or NULL. */
const char *conf_replicas_off(const struct conf *c);

#endif
