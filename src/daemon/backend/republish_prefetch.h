/* How much the intake takes with `backend: rabbitmq`. */
#ifndef HARBINGER_DAEMON_BACKEND_REPUBLISH_PREFETCH_H
#define HARBINGER_DAEMON_BACKEND_REPUBLISH_PREFETCH_H

#include "daemon/backend.h"
#include "daemon/backend/stats.h"

/* Implements backend_ops.size_intake. While the work queue is rationed (republish_room.h), jobs are taken one by one.
 * *stalled_depth is kept between calls, and starts at 0. */
void republish_size_intake(const struct backend_context *context, const struct backend_stats *s,
                           bool is_rationed, uint32_t *stalled_depth, struct intake *intake);

#endif
