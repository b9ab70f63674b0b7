/* The answers of /jobs and /scale. Each function returns NULL if memory is short. `only` may be NULL for all queues. */
#ifndef HARBINGER_DAEMON_ADMIN_JOBS_H
#define HARBINGER_DAEMON_ADMIN_JOBS_H

#include "daemon/daemon_internal.h"

#include <jansson.h>

/* One element of `queues` in /jobs. */
json_t *jobs_of_queue(const struct member *m);
json_t *jobs_page(const struct daemon *d, const struct member *only);

/* Sets *unknown to a queue whose jobs RabbitMQ has not counted, or to NULL. The sums are too low in the first case. */
json_t *scale_page(const struct daemon *d, const struct member *only,
                   const struct member **unknown);

#endif
