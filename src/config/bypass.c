#include "config/bypass.h"

#include "base/hash.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { WHOLE_NAME_BYTES = 224, KEPT_BYTES = 210 };

/* The hash has a fixed seed, because every replica and every release must arrive at the same name. A shortened name is
 * longer than any whole one, so the two kinds cannot collide. */
void conf_bypass_marker_name(const char *queue, char out[CONF_MARKER_NAME_BYTES])
{
    size_t n = strlen(queue);
    char hash[18] = "";
    if (n > WHOLE_NAME_BYTES) {
        (void)snprintf(hash, sizeof hash, "~%016" PRIx64,
                       hash_bytes(&(struct hash_seed){0}, queue, n));
        n = KEPT_BYTES + 3;
        while (n > KEPT_BYTES && ((unsigned char)queue[n] & 0xc0) == 0x80)
            n--; /* do not split a UTF-8 character */
    }
    (void)snprintf(out, CONF_MARKER_NAME_BYTES, CONF_BYPASS_MARKER ".%.*s%s", (int)n, queue, hash);
}
