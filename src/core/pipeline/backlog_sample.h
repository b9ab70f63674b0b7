/*
 * A sample of the jobs that wait in a priority queue, and a forecast of what they would gain by new levels.
 *
 * A hash of a job's number decides whether it is sampled, and it then stays until it has left the queue. When the sample is full,
 * half of it is dropped, and each remaining job stands for twice as many.
 *
 * The module is pure. If memory is short, a job is not sampled.
 */
#ifndef HARBINGER_CORE_PIPELINE_BACKLOG_SAMPLE_H
#define HARBINGER_CORE_PIPELINE_BACKLOG_SAMPLE_H

#include <harbinger/predictor.h>

#include <stddef.h>
#include <stdint.h>

enum { BACKLOG_SAMPLE_JOBS = 256 };

struct backlog_sample_job {
    uint64_t number;
    char *key;
    uint16_t n_key, n_parent;
    uint8_t rank, level;
    uint8_t doublings; /* it stands for 2 ^ doublings jobs */
    bool is_fixed;     /* its key cannot change its level */
    float estimate_ms; /* that it was ordered by; negative if it was not */
};

/* It starts zeroed. The jobs are in the order of their numbers. */
struct backlog_sample {
    unsigned n, doublings;
    struct backlog_sample_job jobs[BACKLOG_SAMPLE_JOBS];
};

/* Jobs have rising numbers. The key is copied into the job, whose `doublings` are ignored. */
void backlog_sample_published(struct backlog_sample *m, struct backlog_sample_job job,
                              struct hb_key key);
/* The job has left the queue, and so have the earlier ones of its rank and level, whether or not they are reported. */
void backlog_sample_ended(struct backlog_sample *m, uint64_t number);
/* All jobs up to this one have left. UINT64_MAX frees all memory. */
void backlog_sample_drained(struct backlog_sample *m, uint64_t number);

/* ---- the forecast ---- */

/* Some jobs that wait next to each other. */
struct backlog_sample_group {
    double n_jobs, each_ms;
    uint8_t rank, level, new_level;
    uint64_t place; /* the forecast uses it */
};

/* The mean time until one worker has finished a waiting job, in the present order and in that of the new levels. */
struct backlog_sample_forecast {
    double n_jobs, now_ms, sorted_ms;
};

/* The groups come in their order of arrival, and are left in another. */
struct backlog_sample_forecast backlog_sample_forecast(struct backlog_sample_group *groups,
                                                       size_t n);

#endif
