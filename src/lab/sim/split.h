/*
 * A split by hand: one FIFO queue for short keys and one for all others, each with workers of its own.
 *
 * The workers are interchangeable. So it is enough to let a job enter the broker only while its queue has fewer jobs there
 * than it has workers.
 *
 * A key is short if its median duration in the history is below split.below, and a key that the history lacks is long.
 * The default is a twentieth of the keys' medians, averaged by their work. split.workers is the number of workers for
 * the short keys. Its default is the number that they keep busy, plus half a worker, rounded up. Like a reserve, a
 * split needs a prefetch of 1.
 *
 * With these defaults, a split raises the mean latency by 38 % to 1,773 % in every run on the unshuffled logs of
 * docs/results.md, "Real job logs". It is sized from the first half of each log, and is not tuned.
 */
#ifndef HARBINGER_LAB_SIM_SPLIT_H
#define HARBINGER_LAB_SIM_SPLIT_H

#include "lab/sim/line.h"

struct sim_split_queues {
    const struct sim_plan *plan;
    int64_t below_us;           /* a key is short if its median is below this */
    uint32_t short_workers;     /* 0 if there is only one queue */
    struct sim_line waiting[2]; /* of the other keys, and of the short ones */
    uint32_t n_inside[2];
};

/* Chooses what the options leave open. Arrivals are `compress` times as dense as in the trace. Returns 0, or negative with
 * `e` set if the split would leave the long jobs no worker. */
int split_init(struct sim_split_queues *s, const struct sim_plan *plan, const struct sim_options *o,
               double compress, struct err *e) MUST_CHECK;

void split_add(struct sim_split_queues *s, struct routed_job *job);
/* Takes a job that one of so many workers in all can start, or returns NULL. */
struct routed_job *split_take(struct sim_split_queues *s, uint32_t workers);
void split_ended(struct sim_split_queues *s, const struct routed_job *job);

static inline uint64_t split_size(const struct sim_split_queues *s)
{
    return s->waiting[0].n + s->waiting[1].n;
}

#endif
