/*
 * Reads a recording (harbingerd(8), FILE FORMATS) into a table of jobs.
 *
 * A job is an arrival joined to its outcomes by their id. The lines may come in any order and from any segment,
 * because two processes write at once during a takeover. A job's duration is that of its first successful attempt
 * with a duration, or else that of its first failed one.
 *
 * The rows that `struct rows` counts are the arrivals of the chosen queue, and the lines that cannot be read.
 *
 * Jobs that went back to RabbitMQ or have no duration are left out. A file may be gzipped, and standard input needs
 * --format recording. `harbinger simulate -c FILE` applies the file's key sources until it meets one that was not
 * recorded (sources.h), and its --tenant defaults to the sources of fair.tenant. The simulated daemon chooses among all
 * recorded fields, whereas a trace gets only those that --fields names.
 */
#ifndef HARBINGER_LAB_RECORDING_READ_H
#define HARBINGER_LAB_RECORDING_READ_H

#include "lab/recording/table.h"
#include "lab/trace/input.h"
#include "lab/trace/rows.h"

enum { RECORDED_NAME_BYTES = 256 };

struct recorded_name {
    char vhost[RECORDED_NAME_BYTES], queue[RECORDED_NAME_BYTES];
};

struct recording_query {
    const char *queue, *vhost; /* NULL matches any; exactly one queue must match */
    struct rows *rows;
    struct recorded_name found; /* the result: which queue that was */
};

/* Whether `path` is a folder, or a regular file that begins like a recording. */
bool recording_is_at(const char *path);

/* Fills an initialized, empty table and arranges it. Returns 0, or a negative code with `e` set: ERR_INVALID if
 * no queue or several match, ERR_MISMATCH for a later version of the format, and the errors of input.h and rows.h.
 * `path` is a folder, whose files *.jsonl and *.jsonl.gz are read, or one such file. */
int recording_read(const char *path, struct recording_query *q, struct job_table *out,
                   struct err *e) MUST_CHECK;

#endif
