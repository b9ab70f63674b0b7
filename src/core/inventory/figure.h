/*
 * A figure for people: it is right, it is a bound, or it is absent. The last two come with a reason.
 *
 * A right count is within 10 % of the truth, and a right time within a factor of 1.5. A bound has the same tolerance. The module is pure.
 */
#ifndef HARBINGER_CORE_INVENTORY_FIGURE_H
#define HARBINGER_CORE_INVENTORY_FIGURE_H

enum figure_is { FIGURE_RIGHT, FIGURE_AT_LEAST, FIGURE_AT_MOST, FIGURE_UNKNOWN };

enum figure_reason {
    FIGURE_NO_REASON,
    FIGURE_NO_ANSWER,
    FIGURE_UNCOUNTED,
    FIGURE_UNWATCHED,
    FIGURE_UNSEEN_JOBS,
    FIGURE_NO_DURATIONS,
    FIGURE_FEW_DURATIONS,
    FIGURE_VARYING,
    FIGURE_NO_WORKERS,
    FIGURE_LEAVING_WORKERS,
    FIGURE_INSIDE_WORKERS,
    FIGURE_SHARED_WORKERS,
    FIGURE_OPEN_ENDED,
    FIGURE_LOOSE_ORDER,
    FIGURE_SORTING,
    FIGURE_EXPIRING,
    FIGURE_PAUSED,
    FIGURE_GUESSED_SLOTS,
    FIGURE_OTHER_FAILURES,
    FIGURE_DEAD_JOBS,
    FIGURE_REASONS
};

/* The value is negative if it is unknown. If it is negative and right, the figure does not apply, like the age of no job. */
struct figure {
    double value;
    enum figure_is is;
    enum figure_reason reason;
};

struct figure figure_right(double value);
struct figure figure_unknown(enum figure_reason reason);
/* Without a count or a duration, at least 0 says nothing, so that is unknown. */
struct figure figure_at_least(double value, enum figure_reason reason);
struct figure figure_at_most(double value, enum figure_reason reason);

/* An estimate of a time, and what is sure about it. */
struct figure_range {
    double low, value, high; /* `high` may be infinite */
    enum figure_reason reason;
    double
        margin; /* a share by which the limits may be off too; it is too small to make the range wide */
};

struct figure_range figure_range_at(double value);
/* Makes the range include these limits. It keeps the reason that matters most. */
void figure_widen(struct figure_range *r, double low, double high, enum figure_reason reason);
/* Whether both limits are near the estimate. */
bool figure_is_narrow(struct figure_range r);
/* A narrow range gives its estimate. Any other gives its upper limit if it has one, and otherwise its lower one. */
struct figure figure_of(struct figure_range r);

/* The names in JSON and in the metrics. */
const char *figure_is_name(enum figure_is is);
const char *figure_reason_name(enum figure_reason reason);
/* A clause that can follow "because". */
const char *figure_reason_words(enum figure_reason reason);

#endif
