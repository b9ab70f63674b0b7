/*
 * Whether the jobs that were read from a log can be the jobs that it describes. A log rarely states the unit of its
 * durations, and a wrong unit or column still gives a well-formed trace. The caller adds what each row says, and then
 * asks for a verdict. This module does no I/O.
 *
 * These results are refused unless the user adds --force:
 *
 * - Most durations contradict their jobs' timestamps, or exceed both a week and ten times the log's span.
 * - A quarter of the durations exceed 100 years.
 * - The durations are whole seconds although the timestamps are finer, and either 1,000 jobs run at once for an hour,
 *   or a quarter of the jobs take 100 times the period in which all of them end.
 * - At least ten rows are unreadable, and they outnumber the jobs.
 * - The guessed key is always empty.
 */
#ifndef HARBINGER_LAB_TRACE_PLAUSIBLE_H
#define HARBINGER_LAB_TRACE_PLAUSIBLE_H

#include <stdint.h>

enum { PLAUSIBLE_UNITS = 7, PLAUSIBLE_OCTAVES = 64 };

#define PLAUSIBLE_UNKNOWN INT64_MIN

/* A row whose duration is a plain number. Times are in microseconds, or PLAUSIBLE_UNKNOWN. */
struct plausible_row {
    double duration_us; /* as it was read; it may be beyond what a trace can hold */
    int64_t arrival, start, end;
};

/* Zero it. */
struct plausible {
    /* Set by the caller. */
    double unit_us;        /* in which the durations were read; before the first row is added */
    bool unit_is_given;    /* by an option, which settles any doubt about it */
    bool unit_is_named;    /* by the file, which only the file's own timestamps can refute */
    uint64_t n_jobs;       /* that were taken */
    uint64_t n_unreadable; /* rows that were dropped for a value which they do have */
    bool lacks_keys;       /* the key's column was guessed, and is empty in every job */

    uint64_t n_rows, n_beyond, octaves[PLAUSIBLE_OCTAVES];
    double work_us, longest_us;
    bool has_fraction, has_fine_times, has_times, has_beginnings;
    int64_t first, last;
    uint64_t n_timed, n_too_long, n_fit[PLAUSIBLE_UNITS], n_match[PLAUSIBLE_UNITS];
};

enum plausible_level {
    PLAUSIBLE_YES,
    PLAUSIBLE_DOUBTFUL, /* but a correct log can look like this */
    PLAUSIBLE_NO,
};

struct plausible_verdict {
    enum plausible_level level;
    char text[300]; /* the cause, and the option that fixes it */
};

void plausible_add(struct plausible *p, const struct plausible_row *row);
struct plausible_verdict plausible_judge(const struct plausible *p);

#endif
