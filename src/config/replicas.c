#include "config/replicas.h"

#include <stdio.h>

void conf_replicas_exchange(const struct conf *c, char out[CONF_REPLICAS_EXCHANGE_BYTES])
{
    (void)snprintf(out, CONF_REPLICAS_EXCHANGE_BYTES, "%.200s.replicas", c->reports.exchange);
}

const char *conf_replicas_off(const struct conf *c)
{
    if (!c->reports.share)
        return "reports.share is false";
    if (c->amqp.topology != CONF_TOPOLOGY_DECLARE)
        return "amqp.topology does not allow Harbinger to declare an exchange and a queue";
    return NULL;
}
