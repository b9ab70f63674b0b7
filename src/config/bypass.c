#include "config/bypass.h"

#include "config/conf_internal.h"

#include <stdio.h>

enum { WHOLE_NAME_BYTES = 224, KEPT_BYTES = 213 };

/* A shortened name is longer than any whole one, so the two kinds cannot collide. */
void conf_bypass_marker_name(const char *queue, char out[CONF_MARKER_NAME_BYTES])
{
    struct conf_short_name name = conf_shorten(queue, WHOLE_NAME_BYTES, KEPT_BYTES);
    (void)snprintf(out, CONF_MARKER_NAME_BYTES, CONF_BYPASS_MARKER ".%.*s%s", name.n, queue,
                   name.hash);
}
