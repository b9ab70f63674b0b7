#include "config/spill.h"

#include "config/conf_internal.h"
#include "core/spill/lanes.h"

#include <stdio.h>

enum { WHOLE_NAME_BYTES = 224, KEPT_BYTES = 200 };

void conf_spill_queue_name(const struct conf *c, unsigned lane, char out[CONF_QUEUE_NAME_BYTES])
{
    const char *queue = c->intake.queue;
    struct conf_short_name name = conf_shorten(queue, WHOLE_NAME_BYTES, KEPT_BYTES);
    (void)snprintf(out, CONF_QUEUE_NAME_BYTES, CONF_SPILL_PREFIX "%.*s%s.%s", name.n, queue,
                   name.hash, spill_lane_name(lane));
}
