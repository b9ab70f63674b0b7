/*
 * The time at which a line was logged, as loggers and log collectors write it.
 *
 * A log whose times lack the year may pass New Year. One whose times lack the date may pass midnight, if its gaps are
 * under 23 hours. If such lines are in no order, they are placed within 12 hours of the first.
 */
#ifndef HARBINGER_LAB_TRACE_LOG_TIME_H
#define HARBINGER_LAB_TRACE_LOG_TIME_H

#include "base/text.h"

#include <jansson.h>
#include <stdint.h>

/* The column that a JSON or logfmt record gets for the time in its wrapper. */
#define LOG_TIME_COLUMN "log_time"

/* Each kind tells more than the one before it. */
enum log_time_kind {
    LOG_TIME_NONE,
    LOG_TIME_NO_DATE, /* 11:39:30 */
    LOG_TIME_NO_YEAR, /* Dec  1 11:39:30 */
    LOG_TIME_FULL,    /* 2026-12-01 11:39:30,123, or ISO 8601 */
};

struct log_time {
    enum log_time_kind kind;
    int64_t us; /* since 1970; what the line omits is taken from 1 January 2000 */
};

enum { LOG_TIME_BYTES = 48 };

enum log_order { LOG_OLDEST_FIRST, LOG_NEWEST_FIRST, LOG_UNORDERED };

/* Counts in which direction the time steps from line to line. Zero it first. */
struct log_steps {
    struct log_time latest;
    uint64_t n_forward, n_back;
};

/* Follows the times of one log. Zero it first. */
struct log_clock {
    enum log_order order;   /* set by the caller */
    struct log_time latest; /* of the times that are not full */
    int64_t placed_us;      /* where that one was placed */
};

/* Takes a time off the front. If there is none, the kind is LOG_TIME_NONE and *t stays. */
struct log_time log_time_take(struct text *t);

/* The time in a date or in a Unix time of any unit. `value` may be NULL. */
struct log_time log_time_of_json(json_t *value);
struct log_time log_time_of_number(double number);

/* Writes ISO 8601 in UTC, and returns `out`. */
const char *log_time_format(int64_t us, char out[LOG_TIME_BYTES]);

void log_steps_add(struct log_steps *steps, struct log_time time);
/* The order that at least two thirds of the steps have. */
enum log_order log_steps_order(const struct log_steps *steps);

/* Microseconds since 1970. A time that is not full is placed near the previous one, so that a log can pass midnight or
 * New Year. In a log without an order, it is placed near the first one. */
int64_t log_time_place(struct log_clock *clock, struct log_time time);

#endif
