/* Sets, removes and reads the markers of a bypass (config/bypass.h) and of pauses (config/pause.h). Each function returns false if RabbitMQ has refused or
 * not answered, and r->why says why. */
#ifndef HARBINGER_CLI_OPS_MARKER_H
#define HARBINGER_CLI_OPS_MARKER_H

#include "cli/common/rabbit.h"
#include "config/pause.h"

bool marker_set(struct rabbit *r, const char *queue) MUST_CHECK;
bool marker_remove(struct rabbit *r, const char *queue) MUST_CHECK;
/* Without a queue, it says whether any queue of the vhost may be bypassed. */
bool marker_read(struct rabbit *r, const char *queue, bool *is_set) MUST_CHECK;

/* The pauses are those of the configuration's queue. */
bool marker_read_pauses(struct rabbit *r, struct pause_record *out) MUST_CHECK;
/* Records a kind in a place, which must exist or be the next one. If another command has taken the place, r->refused_with is
 * AMQP_PRECONDITION_FAILED. */
bool marker_set_pause(struct rabbit *r, unsigned place, const char *kind) MUST_CHECK;
/* Removes whatever kind the place has. If `and_place` is true, the place must be the last one. */
bool marker_remove_pause(struct rabbit *r, unsigned place, bool and_place) MUST_CHECK;
/* Declares the first `n_places` again, which somebody may have deleted as spent. */
bool marker_set_places(struct rabbit *r, unsigned n_places) MUST_CHECK;
/* Deletes the places of a spent record, whose lanes must be empty. It keeps those that a new pause needs. */
bool marker_remove_places(struct rabbit *r, unsigned n_places) MUST_CHECK;

#endif
