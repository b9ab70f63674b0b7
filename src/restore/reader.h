/*
 * The mover's consuming side. It reads the work queue in its own order, or the spill queues as one
 * sequence with the oldest job first. Each spill queue is in order of arrival, so the oldest job is
 * at the front of one of them.
 *
 * Spill queues are consumed exclusively, which a classic queue enforces and a quorum queue ignores.
 * The work queue is not, because RabbitMQ would refuse a worker that returns.
 *
 * Requests return at once. Each answer, delivery and failure wakes the owner, who reads the view.
 */
#ifndef HARBINGER_RESTORE_READER_H
#define HARBINGER_RESTORE_READER_H

#include "restore/job.h"
#include "restore/restore.h"

struct event;
struct restore_reader;

struct restore_reader_view {
    bool was_empty; /* the work queue, at the latest count */
    bool awaits_reply;
    bool awaits_jobs;
    uint16_t prefetch; /* 0 without a subscription */
    uint64_t n_left;   /* jobs that are still to be moved, as far as they exist */
    size_t n_uncopied; /* delivered jobs that still need a confirmed copy */
    bool met_unmovable;
    bool has_enough_to_wake;  /* see restore.h */
    uint64_t largest_bytes;   /* of the bodies so far */
    const char *shared_queue; /* a queue that has another consumer, or NULL */
    bool is_counted;          /* RabbitMQ seems to count a cancelled subscription still */
    mono_t heard_at;          /* the latest delivery */
};

/* Borrows all arguments. A failure is written to `why` unless that has one already. Returns NULL if
 * memory is short. */
struct restore_reader *restore_reader_new(const struct restore_options *o, const char *login,
                                          struct event *wake, struct err *why) MUST_CHECK;
/* Unacknowledged jobs go back to their queues. Accepts NULL. */
void restore_reader_free(struct restore_reader *s);

struct restore_reader_view restore_reader_view(const struct restore_reader *s);

/* From now on, a pass treats the jobs that need the way back as unmovable. */
void restore_reader_close_way_back(struct restore_reader *s);

/* Counts jobs and consumers. */
void restore_reader_count(struct restore_reader *s);
/* Subscribes to each queue, and then counts. `prefetch` is at most the batch. */
void restore_reader_subscribe(struct restore_reader *s, uint16_t prefetch);
/* The jobs that have not been delivered by now count as gone. */
void restore_reader_expect_no_more(struct restore_reader *s);

/* The oldest job that was not taken, or NULL. */
struct restore_job *restore_reader_peek(struct restore_reader *s);
/* Takes that job. It stays valid until it is acknowledged or requeued. */
void restore_reader_take(struct restore_reader *s);
/* A job that was taken from the work queue will come again, and must not count twice. */
void restore_reader_allow_again(struct restore_reader *s);
/* The work queue's unsettled delivery number `i`, taken or not; NULL after the last. */
struct restore_job *restore_reader_job(struct restore_reader *s, size_t i);

/* Acknowledges the copied jobs, and requeues those that stay. While it is subscribed, as many others follow. */
void restore_reader_acknowledge(struct restore_reader *s);
/* Cancels the subscriptions, and keeps their jobs. */
void restore_reader_cancel(struct restore_reader *s);
/* Requeues all jobs. Cancel first. */
void restore_reader_requeue(struct restore_reader *s);

#endif
