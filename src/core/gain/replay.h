/* Serves a timeline's jobs in the order that was not measured. The predictor starts from the record's snapshot and a few
 * durations of each frequent kind. It learns the others only when their jobs end in the replay. */
#ifndef HARBINGER_CORE_GAIN_REPLAY_H
#define HARBINGER_CORE_GAIN_REPLAY_H

#include "core/gain/pool.h"

/* Sets the jobs' starts in that order. Returns 0, ERR_NOMEM or ERR_INVALID. */
int replay_other_order(struct timeline *t, const struct waits_record *record,
                       const struct pool *pool, const struct gain_options *o) MUST_CHECK;

#endif
