/* Sets, removes and reads the markers of a bypass (config/bypass.h). Each function returns false if RabbitMQ has refused or
 * not answered, and r->why says why. */
#ifndef HARBINGER_CLI_OPS_MARKER_H
#define HARBINGER_CLI_OPS_MARKER_H

#include "cli/common/rabbit.h"

bool marker_set(struct rabbit *r, const char *queue) MUST_CHECK;
bool marker_remove(struct rabbit *r, const char *queue) MUST_CHECK;
/* Without a queue, it says whether any queue of the vhost is bypassed. */
bool marker_read(struct rabbit *r, const char *queue, bool *is_set) MUST_CHECK;

#endif
