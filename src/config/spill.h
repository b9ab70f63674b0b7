/* The names of the spill queues. */
#ifndef HARBINGER_CONFIG_SPILL_H
#define HARBINGER_CONFIG_SPILL_H

#include "config/conf.h"

enum { CONF_QUEUE_NAME_BYTES = 256 };

#define CONF_SPILL_PREFIX "harbinger.spill."

/* Writes the name of the intake's spill queue for a lane (core/spill/lanes.h). If the intake's name is too long for
 * that, its end is replaced by a hash.
 *
 * A daemon that does not spill looks only for the queue of lane 0, and drains all lanes if that one exists. So that
 * queue is created first and must be deleted last. SPILL_FIRST_TENANT stands for the lanes of crowds.h in the same way.
 * The lanes of paused kinds exist without either, and SPILL_FIRST_PAUSED stands for them. */
void conf_spill_queue_name(const struct conf *c, unsigned lane, char out[CONF_QUEUE_NAME_BYTES]);

#endif
