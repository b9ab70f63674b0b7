/*
 * The recorder (recorder.path) writes the arrival and the outcomes of every job to a folder (docs/job-logs.md). The
 * daemon has one, and each queue feeds it through a struct recorded_queue. Delivery never depends on it.
 *
 * Each line has its format's version in `v`. Release 0.2.0 introduced version 1.
 */
#ifndef HARBINGER_QUEUE_LEARN_RECORDER_H
#define HARBINGER_QUEUE_LEARN_RECORDER_H

#include "base/log.h"
#include "config/conf.h"
#include "core/pipeline/recording.h"
#include "io/os/spool.h"

struct recorder;

struct recorder_stats {
    bool present, failing;
    const char *path, *problem; /* `problem` is "" unless it is failing */
    uint64_t max_bytes, buffer_bytes;
    struct spool_stats spool;
};

/* Sets *out to NULL if recorder.path is empty. Borrows `conf` and `log`. Returns 0, or a negative code with `err` set. */
int recorder_new(const struct conf *conf, const struct log_sink *log, struct recorder **out,
                 struct err *err) MUST_CHECK;

/* These accept NULL for a recorder. */

/* Waits a few seconds at most for the last lines to be written. */
void recorder_free(struct recorder *r);
/* Call it once a second. It logs when lines begin and cease to be dropped. */
void recorder_tick(struct recorder *r);
void recorder_stats(const struct recorder *r, struct recorder_stats *out);

/* A zeroed struct records nothing. */
struct recorded_queue {
    struct recorder *recorder;
    struct recording_layout layout;
};

/* Makes the queue the pipeline's listener, or ends that, as `conf` says. It borrows from `conf`, so call it again after a
 * reload. `r` may be NULL. */
void recorded_queue_set(struct recorded_queue *q, struct recorder *r, const struct conf *conf,
                        struct pipeline *pipeline);
void recorded_queue_fini(struct recorded_queue *q);

#endif
