/*
 * The rule by which Celery's package gives a free process to one of its queues, for the replay. The rule's reasons are in
 * deploy/clients/python/harbinger_celery/_turns.py, and the two must change together. The module is pure.
 */
#ifndef HARBINGER_CORE_GAIN_TURNS_H
#define HARBINGER_CORE_GAIN_TURNS_H

#include "core/waits/waits.h"

/* A queue's first job inside the workers. */
struct turns_head {
    double cost_ms; /* its estimate; 0 if the queue is empty */
    double waited_ms;
    double n_behind; /* in RabbitMQ */
};

/* It begins as all zeros. */
struct turns {
    double had_ms[WAITS_MOST_QUEUES], ceded_ms[WAITS_MOST_QUEUES];
    uint64_t latest[WAITS_MOST_QUEUES], n_turns; /* the number of each queue's latest turn */
};

/* Returns the index of the queue whose job starts. At least one of the `n` must have a job. */
size_t turns_choose(struct turns *t, const struct turns_head *heads, size_t n, unsigned slots);

#endif
