/* What is kept of a line about a job until all lines are read and can be paired by their times. */
#ifndef HARBINGER_LAB_TRACE_LOG_EVENT_H
#define HARBINGER_LAB_TRACE_LOG_EVENT_H

#include "lab/trace/job_line.h"

struct log_event {
    int64_t at_us;
    int64_t span_us; /* the duration or delay that the line states, or 0 */
    uint64_t
        series; /* a hash of what a start shares with its end: Celery's id, or class, source and id */
    uint64_t worker; /* a hash of the source; for Celery, of the pool process, or 0 without one */
    uint64_t
        digest; /* equal in copies of one line; 0 if two jobs may well log the same line at once */
    uint32_t line;
    uint32_t part;                    /* which of several joined logs or pages it is in */
    uint32_t key;                     /* of an end, the index of the job's name */
    uint8_t logger, event, time_kind; /* enum job_logger, job_event and log_time_kind */
    bool has_id : 1, has_source : 1;
    bool goes_first : 1; /* an end that is sorted before the starts of the same instant */
};

/* Whether the line can be paired only by its place among the others, because it has neither an id nor a duration. */
static inline bool log_event_is_anonymous(const struct log_event *v)
{
    return !v->has_id && (v->logger == LOGGER_SYMFONY || v->logger == LOGGER_LARAVEL_8);
}

#endif
