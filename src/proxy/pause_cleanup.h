/*
 * Deletes the places of a queue's ended pauses (config/pause.h) once their spill queues have drained, which can be long after
 * `harbinger resume` has returned.
 *
 * It goes from the last place to the first, and stops at any sign of a new pause and at any refusal. A command that records a
 * pause at the same moment checks its record afterwards.
 *
 * If the commands cannot reach the daemons, as without reports.share, the markers stay until `harbinger spill restore --delete`,
 * which also removes the empty queues after a resume.
 */
#ifndef HARBINGER_PROXY_PAUSE_CLEANUP_H
#define HARBINGER_PROXY_PAUSE_CLEANUP_H

#include "config/conf.h"
#include "io/amqp/link.h"

struct pause_cleanup;

/* Borrows the link. `conf` is the queue's, and is used only in the call. Returns NULL without memory. */
struct pause_cleanup *pause_cleanup_new(struct link *l, const struct conf *conf, unsigned n_places);
/* Stops it. NULL does nothing. */
void pause_cleanup_free(struct pause_cleanup *c);

#endif
