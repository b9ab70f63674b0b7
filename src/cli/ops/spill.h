/* One queue's spill queues (config/spill.h), as the commands see them without a daemon. */
#ifndef HARBINGER_CLI_OPS_SPILL_H
#define HARBINGER_CLI_OPS_SPILL_H

#include "cli/ops/ask.h"
#include "config/spill.h"
#include "core/spill/lanes.h"

struct spill_queues {
    char names[SPILL_QUEUES][CONF_QUEUE_NAME_BYTES];
    struct queue_count lanes[SPILL_QUEUES];
    uint64_t ready, consumers; /* of all lanes */
};

/* Returns as ask_count. */
bool spill_count(struct rabbit *r, struct spill_queues *out) MUST_CHECK;

/* Deletes the spill queues if all are empty and unused. Returns an exit code, and prints the outcome. */
int spill_delete(struct rabbit *r) MUST_CHECK;

/* As `harbinger spill restore`, but only for those lanes of paused kinds whose bit is set, from bit 0 for the first of them. */
int spill_restore_resumed(const struct conf *conf, unsigned lanes) MUST_CHECK;

#endif
