#include "config/spill.h"

#include "base/hash.h"
#include "core/spill/lanes.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { WHOLE_NAME_BYTES = 224, KEPT_BYTES = 200 };

/* The hash has a fixed seed, because every replica and every release must arrive at the same name. */
void conf_spill_queue_name(const struct conf *c, unsigned lane, char out[CONF_QUEUE_NAME_BYTES])
{
    const char *queue = c->intake.queue;
    size_t n = strlen(queue);
    char hash[18] = "";
    if (n > WHOLE_NAME_BYTES) {
        (void)snprintf(hash, sizeof hash, "~%016" PRIx64,
                       hash_bytes(&(struct hash_seed){0}, queue, n));
        n = KEPT_BYTES;
        for (int i = 0; i < 3 && ((unsigned char)queue[n] & 0xc0) == 0x80; i++)
            n--; /* do not split a UTF-8 character */
    }
    (void)snprintf(out, CONF_QUEUE_NAME_BYTES, CONF_SPILL_PREFIX "%.*s%s.%s", (int)n, queue, hash,
                   spill_lane_name(lane));
}
