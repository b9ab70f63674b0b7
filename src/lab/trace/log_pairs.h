/* Pairs the starts and ends in a worker's log, and makes a job of each attempt. It forgets the jobs that have ended. */
#ifndef HARBINGER_LAB_TRACE_LOG_PAIRS_H
#define HARBINGER_LAB_TRACE_LOG_PAIRS_H

#include "lab/trace/convert_internal.h"
#include "lab/trace/log_sort.h"

/* Zero it, and set the first four fields. */
struct log_pairs {
    struct conversion *c;
    const struct names *names; /* for log_event.key */
    enum log_order order;      /* of the file */
    struct log_sort leftovers; /* the anonymous lines that have no partner in their own part */

    void *tasks, *kinds, *processes, *series; /* trees of tsearch(3) */
    bool is_second_round;                     /* the leftovers are being paired */
    uint64_t n_estimated, n_unsure;
};

/* Both return 0, or a negative code with the conversion's error set. */

/* The events must come in the order of log_sort.h. */
int log_pairs_add(struct log_pairs *p, const struct log_event *v) MUST_CHECK;
/* Pairs or counts what is still open, and tells the user which durations are uncertain. */
int log_pairs_finish(struct log_pairs *p) MUST_CHECK;

void log_pairs_fini(struct log_pairs *p);

#endif
