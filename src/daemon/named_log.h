/* A log that adds the name of a vhost, and perhaps of a queue, to each line. */
#ifndef HARBINGER_DAEMON_NAMED_LOG_H
#define HARBINGER_DAEMON_NAMED_LOG_H

#include "base/log.h"

enum { NAMED_LOG_FIELD_BYTES = 1100 }; /* a name of 255 escaped bytes */

struct named_log {
    struct log_sink sink; /* set its level again when that of the parent changes */
    const struct log_sink *parent;
    char vhost[NAMED_LOG_FIELD_BYTES], queue[NAMED_LOG_FIELD_BYTES]; /* quoted, or "" */
};

/* `queue` may be NULL. The log must not be moved. */
void named_log_init(struct named_log *l, const struct log_sink *parent, const char *vhost,
                    const char *queue);

#endif
