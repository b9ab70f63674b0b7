/*
 * Publishes spilled jobs into the intake, as copies (io/amqp/copy.h).
 *
 * A worker that consumes the intake directly gets the job's routing key, properties, headers and remaining TTL, and
 * the copy's headers besides. A daemon uses those to restore the exchange, the arrival time and the failed attempts.
 *
 * A refused publish closes the channel and leaves the fate of all unconfirmed jobs open. So the first job that needs
 * the fanout exchange, and the first with another user's user_id, travel alone.
 */
#ifndef HARBINGER_CLI_OPS_SPILL_WRITER_H
#define HARBINGER_CLI_OPS_SPILL_WRITER_H

#include "cli/ops/sender.h"
#include "cli/ops/spill_reader.h"

struct spill_writer {
    /* The caller sets these, and zeroes the rest. */
    struct rabbit *rabbit;
    const char *login;
    struct queue_number queue_ttl_ms;
    uint16_t batch;

    struct sender sender; /* sender.why is the reason of a failure */
    struct buf props;
    struct spilled **jobs; /* unconfirmed */
    enum sent *results;
    size_t n_jobs;
    char exchange[256]; /* "" if it cannot be used */
    enum copy_user user;
    bool exchange_works, user_works;
    uint64_t n_moved, n_misrouted, n_other_user;
    bool was_nacked;
};

/* Returns false if nothing can be published now. Call spill_writer_close in any case. */
bool spill_writer_open(struct spill_writer *w) MUST_CHECK;
void spill_writer_close(struct spill_writer *w);

/* Publishes one job of a batch. Returns false after a failure. */
bool spill_writer_put(struct spill_writer *w, struct spilled *job) MUST_CHECK;
/* Waits for the confirms and sets the jobs' is_moved. Returns whether all were moved. */
bool spill_writer_flush(struct spill_writer *w) MUST_CHECK;

#endif
