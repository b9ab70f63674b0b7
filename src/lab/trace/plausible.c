/*
 * The evidence differs in strength. A job cannot run for longer than from its start to its end, so those timestamps
 * prove a unit wrong. Without them there is only the log's span, and a burst of long jobs looks just like milliseconds
 * that were read as seconds. Such a log is refused only if no workload explains it, and is otherwise doubtful. Each test
 * needs a large share of the rows, so that a few damaged ones never decide.
 */
#include "lab/trace/plausible.h"

#include "base/compiler.h"
#include "lab/trace/trace.h"

#include <inttypes.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>

#define SECOND_US INT64_C(1000000)
#define MINUTE_US (60 * SECOND_US)
#define HOUR_US   3600e6
#define WEEK_US   (7 * 24 * HOUR_US)

enum {
    MANY_UNREADABLE = 10,
    SOME_JOBS = 5,
    BUSY = 100,     /* jobs at once, on average, that are worth a note */
    CROWDED = 1000, /* and that a single busy worker seems to run if ms are read as s */
};

static const struct {
    const char *name;
    double us;
} units[PLAUSIBLE_UNITS] = {{"days", 24 * HOUR_US},
                            {"h", HOUR_US},
                            {"min", 60e6},
                            {"s", 1e6},
                            {"ms", 1e3},
                            {"us", 1},
                            {"ns", 1e-3}};

/* ---- evidence ---- */

/* How far the distance of two timestamps can be off, because they were rounded. */
static double resolution_us(int64_t a, int64_t b)
{
    if (a % SECOND_US != 0 || b % SECOND_US != 0)
        return 2000;
    return a % MINUTE_US == 0 && b % MINUTE_US == 0 ? 60e6 : 1e6;
}

/* A duration fits if there is room for it between the timestamps. It matches if it also fills that room. */
static void compare(struct plausible *p, double duration_us, int64_t from, int64_t to, bool is_run)
{
    double room = (double)(to - from), slack = resolution_us(from, to);
    p->n_timed++;
    p->n_too_long += duration_us > 2 * room + fmax(slack, 1e6);
    double number = duration_us / p->unit_us;
    for (size_t i = 0; i < PLAUSIBLE_UNITS; i++) {
        double us = number * units[i].us;
        p->n_fit[i] += us <= 2 * room + slack;
        p->n_match[i] += is_run && room > 10 * slack && fabs(us - room) <= room / 5;
    }
}

static void add_time(struct plausible *p, int64_t us)
{
    p->first = p->has_times && p->first < us ? p->first : us;
    p->last = p->has_times && p->last > us ? p->last : us;
    p->has_times = true;
    p->has_fine_times = p->has_fine_times || us % SECOND_US != 0;
}

static int octave_of(double us)
{
    return us >= 0x1p63 ? PLAUSIBLE_OCTAVES - 1 : 63 - __builtin_clzll((uint64_t)us | 1);
}

void plausible_add(struct plausible *p, const struct plausible_row *row)
{
    p->n_rows++;
    p->n_beyond += row->duration_us > (double)TRACE_MAX_US;
    p->octaves[octave_of(row->duration_us)]++;
    if (row->duration_us <= (double)TRACE_MAX_US)
        p->work_us += row->duration_us;
    if (row->duration_us > p->longest_us)
        p->longest_us = row->duration_us;
    p->has_fraction = p->has_fraction || fmod(row->duration_us, p->unit_us) > 0;
    int64_t from = row->start != PLAUSIBLE_UNKNOWN ? row->start : row->arrival;
    bool has_from = from != PLAUSIBLE_UNKNOWN, has_end = row->end != PLAUSIBLE_UNKNOWN;
    p->has_beginnings |= has_from;
    if (has_from || has_end)
        add_time(p, has_from ? from : row->end);
    if (has_from && has_end && row->end >= from)
        compare(p, row->duration_us, from, row->end, row->start != PLAUSIBLE_UNKNOWN);
}

/* ---- the verdict ---- */

/* Returns true, so that a test can end with it. */
PRINTF_LIKE(3, 4)
static bool say(struct plausible_verdict *v, enum plausible_level level, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(v->text, sizeof v->text, fmt, ap);
    va_end(ap);
    v->level = level;
    return true;
}

static size_t unit_read(const struct plausible *p)
{
    size_t i = 0;
    while (i + 1 < PLAUSIBLE_UNITS && units[i].us > p->unit_us)
        i++;
    return i;
}

static bool doubt_unit(const struct plausible *p, struct plausible_verdict *v,
                       enum plausible_level level, const char *cause, size_t unit)
{
    const char *read = units[unit_read(p)].name;
    return say(v, p->unit_is_given ? PLAUSIBLE_DOUBTFUL : level,
               "read in %s, %s; add --duration-unit %s if that is their unit, or "
               "--duration-unit %s if they are right",
               read, cause, units[unit].name, read);
}

static bool contradicts_timestamps(const struct plausible *p, struct plausible_verdict *v)
{
    size_t read = unit_read(p);
    if (2 * p->n_too_long > p->n_timed) {
        size_t i = read + 1 < PLAUSIBLE_UNITS ? read + 1 : read;
        while (i + 1 < PLAUSIBLE_UNITS && 10 * p->n_fit[i] < 9 * p->n_timed &&
               2 * p->n_match[i] <= p->n_timed)
            i++;
        return doubt_unit(p, v, PLAUSIBLE_NO,
                          "most durations are longer than the jobs' timestamps allow", i);
    }
    for (size_t i = 0; i < PLAUSIBLE_UNITS; i++)
        if (i != read && 2 * p->n_match[i] > p->n_timed)
            return doubt_unit(p, v, PLAUSIBLE_NO,
                              "most durations do not match the time from start to end", i);
    return false;
}

/* At least this many durations are longer. */
static uint64_t n_above(const struct plausible *p, double us)
{
    uint64_t n = 0;
    for (int i = octave_of(us) + 1; i < PLAUSIBLE_OCTAVES; i++)
        n += p->octaves[i];
    return n;
}

/* The next finer unit in which the longest job fits into the log's span or into an hour. */
static size_t likely_unit(const struct plausible *p, double span_us)
{
    size_t i = unit_read(p) + 1;
    while (i + 1 < PLAUSIBLE_UNITS &&
           p->longest_us / p->unit_us * units[i].us > fmax(span_us, HOUR_US))
        i++;
    return i;
}

static bool contradicts_span(const struct plausible *p, struct plausible_verdict *v)
{
    bool is_confirmed = p->n_timed > 0 && 2 * p->n_timed >= p->n_rows;
    if (p->unit_is_given || p->unit_is_named || p->n_rows == 0)
        return false;
    double span_us = (double)(p->last - p->first);
    size_t unit = likely_unit(p, span_us);
    if (p->n_beyond >= 2 && 4 * p->n_beyond >= p->n_rows)
        return doubt_unit(p, v, PLAUSIBLE_NO, "many durations are over 100 years", unit);
    if (is_confirmed)
        return false;
    if (p->n_rows > 1 && 2 * n_above(p, fmax(WEEK_US, 10 * span_us)) > p->n_rows)
        return doubt_unit(p, v, PLAUSIBLE_NO,
                          "most durations are over a week and far longer than the log", unit);
    if (p->n_rows < SOME_JOBS || span_us == 0)
        return false;
    /* A program that writes fractions of a second in its timestamps rarely rounds its durations to seconds. */
    bool looks_finer = p->has_fine_times && !p->has_fraction;
    if (looks_finer && !p->has_beginnings && 4 * n_above(p, 100 * span_us) >= p->n_rows)
        return doubt_unit(p, v, PLAUSIBLE_NO,
                          "many durations are 100 times the period in which all jobs end", unit);
    double at_once = p->work_us / span_us;
    if (at_once < (p->has_fraction ? CROWDED : BUSY))
        return false;
    char cause[100];
    snprintf(cause, sizeof cause, "the durations need %.0f workers to keep up", at_once);
    bool is_lasting = looks_finer && at_once >= CROWDED && span_us >= HOUR_US;
    return doubt_unit(p, v, is_lasting ? PLAUSIBLE_NO : PLAUSIBLE_DOUBTFUL, cause, unit);
}

/* The log may have no finer column, so this is never more than a doubt. */
static bool is_coarse(const struct plausible *p, struct plausible_verdict *v)
{
    return p->n_rows >= SOME_JOBS && 2 * p->octaves[0] > p->n_rows &&
           say(v, PLAUSIBLE_DOUBTFUL,
               "most durations are 0; if the log has a finer column, name it with --duration");
}

static bool lacks_rows(const struct plausible *p, struct plausible_verdict *v)
{
    if (p->n_jobs > 0 && p->n_unreadable >= MANY_UNREADABLE && p->n_unreadable > p->n_jobs)
        return say(v, PLAUSIBLE_NO,
                   "%" PRIu64 " rows have a value that cannot be read, and only %" PRIu64
                   " are jobs; name the right columns with --arrival and --duration or their "
                   "unit with --unit, or add --force to do without those rows",
                   p->n_unreadable, p->n_jobs);
    return p->lacks_keys &&
           say(v, PLAUSIBLE_NO,
               "the key is empty in every job; name its column with --key, or add --force");
}

struct plausible_verdict plausible_judge(const struct plausible *p)
{
    static bool (*const tests[])(const struct plausible *, struct plausible_verdict *) = {
        contradicts_timestamps, contradicts_span, is_coarse, lacks_rows};
    struct plausible_verdict worst = {PLAUSIBLE_YES, ""}, v;
    for (size_t i = 0; i < ARRAY_SIZE(tests); i++)
        if (tests[i](p, &v) && v.level > worst.level)
            worst = v;
    return worst;
}
