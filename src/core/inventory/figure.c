#include "core/inventory/figure.h"

#include <math.h>

/* The rest of the tolerance is left for the errors of the durations. */
#define NEAR 1.25

struct figure figure_right(double value)
{
    return (struct figure){value, FIGURE_RIGHT, FIGURE_NO_REASON};
}

struct figure figure_unknown(enum figure_reason reason)
{
    return (struct figure){-1, FIGURE_UNKNOWN, reason};
}

struct figure figure_at_least(double value, enum figure_reason reason)
{
    bool is_void = value < 0.5 && (reason == FIGURE_UNCOUNTED || reason == FIGURE_NO_DURATIONS);
    return is_void ? figure_unknown(reason) : (struct figure){value, FIGURE_AT_LEAST, reason};
}

struct figure figure_at_most(double value, enum figure_reason reason)
{
    return (struct figure){value, FIGURE_AT_MOST, reason};
}

/* ---- ranges ---- */

struct figure_range figure_range_at(double value)
{
    return (struct figure_range){.low = value, .value = value, .high = value};
}

bool figure_is_narrow(struct figure_range r)
{
    return r.low * NEAR >= r.value && r.high <= r.value * NEAR;
}

void figure_widen(struct figure_range *r, double low, double high, enum figure_reason reason)
{
    if (figure_is_narrow(*r) || high > r->high * NEAR)
        r->reason = reason;
    r->low = fmin(r->low, low);
    r->high = fmax(r->high, high);
}

struct figure figure_of(struct figure_range r)
{
    if (figure_is_narrow(r))
        return figure_right(r.value);
    return isfinite(r.high) ? figure_at_most(r.high * (1 + r.margin), r.reason)
                            : figure_at_least(r.low * (1 - r.margin), r.reason);
}

/* ---- names ---- */

static const struct {
    const char *name, *words;
} reasons[FIGURE_REASONS] = {
    [FIGURE_NO_REASON] = {"", ""},
    [FIGURE_NO_ANSWER] = {"no_answer", "RabbitMQ does not answer"},
    [FIGURE_UNCOUNTED] = {"uncounted", "RabbitMQ has not counted the queue's jobs"},
    [FIGURE_UNWATCHED] = {"unwatched", "the daemon has not seen when the oldest jobs arrived"},
    [FIGURE_UNSEEN_JOBS] = {"unseen_jobs", "jobs wait whose kinds this daemon has not seen"},
    [FIGURE_NO_DURATIONS] = {"no_durations", "jobs wait whose kinds have no known duration yet"},
    [FIGURE_FEW_DURATIONS] = {"few_durations", "jobs wait of whose kinds only a few have run"},
    [FIGURE_VARYING] = {"varying", "durations vary too much for a closer estimate"},
    [FIGURE_NO_WORKERS] = {"no_workers", "the queue has no worker"},
    [FIGURE_LEAVING_WORKERS] = {"leaving_workers",
                                "a worker is still listed, but no longer consumes"},
    [FIGURE_INSIDE_WORKERS] = {"inside_workers",
                               "it is not known which jobs the workers have prefetched or begun"},
    [FIGURE_SHARED_WORKERS] =
        {"shared_workers", "the workers spend part of their time on other queues or between jobs"},
    [FIGURE_OPEN_ENDED] = {"open_ended", "jobs run that are overdue or have no known duration"},
    [FIGURE_LOOSE_ORDER] = {"loose_order", "long and short jobs take turns"},
    [FIGURE_SORTING] = {"sorting", "the backlog may be sorted again"},
    [FIGURE_EXPIRING] = {"expiring", "jobs may expire before their turn"},
    [FIGURE_PAUSED] = {"paused", "a kind is paused"},
    [FIGURE_GUESSED_SLOTS] = {"guessed_slots",
                              "a worker may run more jobs at once than it has shown so far"},
    [FIGURE_OTHER_FAILURES] = {"other_failures",
                               "jobs may have failed of which this daemon has no record"},
    [FIGURE_DEAD_JOBS] = {"dead_jobs", "some jobs in the intake may have failed for good"},
};

const char *figure_is_name(enum figure_is is)
{
    static const char *const names[] = {[FIGURE_RIGHT] = "right",
                                        [FIGURE_AT_LEAST] = "at_least",
                                        [FIGURE_AT_MOST] = "at_most",
                                        [FIGURE_UNKNOWN] = "unknown"};
    return names[is];
}

const char *figure_reason_name(enum figure_reason reason)
{
    return reasons[reason].name;
}

const char *figure_reason_words(enum figure_reason reason)
{
    return reasons[reason].words;
}
