/*
 * Finds the workers on which the recorded jobs ran (slots.h and pool.h), also where some of them were short workers.
 *
 * A short worker idles while long jobs wait. Those two modules would take that for a worker that has left, for a rest, or for unseen work.
 * So they study only the work queue's jobs and the ordinary workers. The slots that were kept for short jobs are added afterwards,
 * because FIFO would have used them for any job.
 */
#ifndef HARBINGER_CORE_GAIN_STAFF_H
#define HARBINGER_CORE_GAIN_STAFF_H

#include "core/gain/replay.h"

/* Sets in->slots, in->pool and in->has_kept_slots. The timeline must have a job that has started. Returns 0 or ERR_NOMEM. */
int staff_find(struct replay_input *in, const struct gain_options *o) MUST_CHECK;

#endif
