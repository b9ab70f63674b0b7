/*
 * Reads the spill queues as one sequence, the oldest job first. Each lane is in order of arrival, so the oldest job
 * is at the front of one of them. The work queue is read in its own order.
 * The reader works in batches: fill, take some jobs, acknowledge.
 *
 * It consumes exclusively, which a classic queue enforces and a quorum queue ignores. It reads only as many jobs as
 * were counted, so it ends even if a daemon spills them again.
 */
#ifndef HARBINGER_CLI_OPS_SPILL_READER_H
#define HARBINGER_CLI_OPS_SPILL_READER_H

#include "cli/ops/spill.h"
#include "io/amqp/copy.h"

struct spilled {
    struct message *message; /* as its producer sent it */
    struct copy_history history;
    bool is_plain; /* it goes back without the headers of a copy */
    bool is_moved; /* the caller sets it when the intake has the job */
    uint64_t tag;
};

struct spill_reader;

/* Subscribes to all spill queues that exist, with a prefetch of `batch`. `login` is the user of the daemon that has
 * spilled. All arguments are borrowed. Returns NULL if memory is short. */
struct spill_reader *spill_reader_new(struct rabbit *r, const struct spill_queues *queues,
                                      const char *login, uint16_t batch) MUST_CHECK;
/* Jobs that were not acknowledged go back to their spill queues. NULL does nothing. */
void spill_reader_free(struct spill_reader *s);

/* Waits until each lane has a whole batch or its last jobs here. Returns false with the reason in r->why. */
bool spill_reader_fill(struct spill_reader *s) MUST_CHECK;
/* The oldest job that was not taken, or NULL. At most `batch` jobs may be taken after one fill. */
struct spilled *spill_reader_peek(struct spill_reader *s);
/* Takes that job. It stays valid until spill_reader_acknowledge. */
void spill_reader_take(struct spill_reader *s);
/* Acknowledges the taken jobs that were moved, and waits until RabbitMQ has read that. After a job that was not
 * moved, the reader can only be freed. Returns false with the reason in r->why, also if a lane has another consumer. */
bool spill_reader_acknowledge(struct spill_reader *s) MUST_CHECK;

#endif
