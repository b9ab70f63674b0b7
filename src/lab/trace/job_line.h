/*
 * What a line of a worker's log says about a job. It may stand in any of the wrappers of wrapper.h.
 *
 * Only the first 1 KiB of a line is searched for the worker's message. A line that marks no start or end is ignored.
 *
 *   worker                            arrival                 duration                        lines are paired by
 *   Celery                            the receipt, or when    as logged for a success; for    task id
 *                                     a retry is due          others see log_pairs.c
 *   Symfony Messenger                 the start               end minus start                 class and source
 *   Laravel up to 8                   the start               the same, in whole seconds      class, source and job id
 *   Laravel from 9, Sidekiq 5 to 8,   the start               as logged                       class, source and duration
 *   Active Job
 *
 * The *source* is the host, pod, container or log stream, where a wrapper or an export names one.
 */
#ifndef HARBINGER_LAB_TRACE_JOB_LINE_H
#define HARBINGER_LAB_TRACE_JOB_LINE_H

#include "lab/trace/log_time.h"
#include "lab/trace/pattern.h"

enum job_logger {
    LOGGER_CELERY,
    LOGGER_SYMFONY,
    LOGGER_LARAVEL_8, /* and earlier versions, which log no durations */
    LOGGER_LARAVEL,
    LOGGER_SIDEKIQ,
    LOGGER_ACTIVE_JOB
};

enum job_event {
    JOB_LINE_NONE,
    JOB_LINE_BEGAN, /* Celery received it; any other worker started it */
    JOB_LINE_SUCCEEDED,
    JOB_LINE_FAILED,    /* or was ignored or rejected */
    JOB_LINE_KILLED,    /* by Celery's hard time limit of `parts.us` */
    JOB_LINE_RETRIED,   /* by Celery, and is due again in `parts.us` */
    JOB_LINE_DISCARDED, /* by Celery, before it ran */
};

struct job_line {
    enum job_logger logger;
    enum job_event event;
    struct log_time time; /* its own, or else its wrapper's */
    /* `id` is empty unless it is needed to pair the lines. `us` is NAN, or the duration unless the event says otherwise. */
    struct pattern_parts parts;
    struct text text;    /* without its wrappers */
    struct text process; /* such as ForkPoolWorker-1, in Celery's default format; otherwise empty */
    uint64_t source;     /* a hash of the containers, hosts and processes that the wrappers name */
};

/* Calls `take` for each line of the text that reports an event; the line's texts last for that call. Returns 0, or the
 * first other result of `take`. */
int job_lines_read(struct text lines, int (*take)(void *ctx, const struct job_line *l), void *ctx);

/* Bit 1 << logger is set for each logger that has a start or a success in the sample, with a time of at least this kind. */
unsigned job_lines_loggers(struct text sample, enum log_time_kind least);

#endif
