#include "lab/trace/log_time.h"

#include "base/date.h"
#include "base/num.h"
#include "lab/trace/value.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

static const int64_t day = INT64_C(86400000000);

/* Each form is known by the colon after its hour, and becomes a date with the texts before and behind it. */
static const struct {
    enum log_time_kind kind;
    size_t colon;
    const char *before, *behind;
} forms[] = {
    {LOG_TIME_FULL, 13, "", ""},
    {LOG_TIME_NO_YEAR, 9, "", " 2000"},
    {LOG_TIME_NO_YEAR, 8, "", " 2000"}, /* the day is not padded */
    {LOG_TIME_NO_DATE, 2, "2000-01-01 ", ""},
};

struct log_time log_time_take(struct text *t)
{
    for (size_t i = 0; i < ARRAY_SIZE(forms); i++) {
        struct log_time time = {.kind = forms[i].kind};
        size_t colon = forms[i].colon, n = colon + strlen(":39:30");
        char date[64];
        if (n > t->n || t->p[colon] != ':' || t->p[colon + 3] != ':')
            continue;
        while (n < t->n && strchr("0123456789.,:+-Z", t->p[n]) != NULL)
            n++;
        while (n > colon && strchr(".,:-", t->p[n - 1]) != NULL)
            n--;
        snprintf(date, sizeof date, "%s%.*s%s", forms[i].before, (int)n, t->p, forms[i].behind);
        /* A date such as 1/12/26 fits the forms without a year too, but then it has two years and fails. */
        if (date_parse_any(text_of(date), DATE_DAY_FIRST, &time.us) == 0) {
            *t = value_after(*t, n);
            return time;
        }
    }
    return (struct log_time){0};
}

struct log_time log_time_of_json(json_t *value)
{
    struct text t = text_of(json_string_value(value));
    double number = json_number_value(value);
    if (t.n > 0 && num_parse_double(t.p, t.n, &number) < 0)
        return log_time_take(&t);
    return log_time_of_number(number);
}

struct log_time log_time_of_number(double number)
{
    if (number < 1e8 || number > 1e19)
        return (struct log_time){0};
    /* In microseconds, the years from 1973 to 5138 lie between these bounds, and in no other unit. */
    while (number < 1e14)
        number *= 1000;
    return (struct log_time){LOG_TIME_FULL, llround(number < 1e17 ? number : number / 1000)};
}

const char *log_time_format(int64_t us, char out[LOG_TIME_BYTES])
{
    time_t seconds = us / 1000000;
    struct tm tm;
    size_t n = strftime(out, LOG_TIME_BYTES, "%FT%T", gmtime_r(&seconds, &tm));
    snprintf(out + n, LOG_TIME_BYTES - n, ".%06d", (int)(us % 1000000));
    return out;
}

/* Without dates, a step of more than an hour may go either way. */
void log_steps_add(struct log_steps *steps, struct log_time time)
{
    int64_t step = time.kind == steps->latest.kind ? time.us - steps->latest.us : 0;
    steps->latest = time;
    if (time.kind == LOG_TIME_NO_DATE && llabs(step) > day / 24)
        return;
    steps->n_forward += step > 0;
    steps->n_back += step < 0;
}

enum log_order log_steps_order(const struct log_steps *steps)
{
    if (steps->n_forward >= 2 * steps->n_back)
        return LOG_OLDEST_FIRST;
    return steps->n_back >= 2 * steps->n_forward ? LOG_NEWEST_FIRST : LOG_UNORDERED;
}

/* -1 before 29 February 2000, 0 on that day, and 1 after it. */
static int side_of_leap_day(int64_t us)
{
    int64_t days = us / day - 11016;
    return (days > 0) - (days < 0);
}

/* Only the step from the previous time matters. It is known up to whole years or days, and the shortest one is taken.
 * Without dates, a step goes at most an hour against the log's order, because a log may well be quiet for half a day.
 * A year counts as a leap year only if the log has a line on 29 February. */
int64_t log_time_place(struct log_clock *clock, struct log_time time)
{
    if (time.kind == LOG_TIME_FULL)
        return time.us;
    int leap_days = (side_of_leap_day(time.us) - side_of_leap_day(clock->latest.us)) / 2;
    int64_t step = time.us - clock->latest.us - leap_days * day;
    int64_t period = time.kind == LOG_TIME_NO_YEAR ? 365 * day : day;
    int64_t back = period / 2;
    if (period == day && clock->order != LOG_UNORDERED)
        back = clock->order == LOG_OLDEST_FIRST ? day / 24 : day - day / 24;
    bool follows = clock->latest.kind == time.kind;
    int64_t us = follows ? clock->placed_us + (step + back + 2 * period) % period - back : time.us;
    if (!follows || clock->order != LOG_UNORDERED) {
        clock->latest = time;
        clock->placed_us = us;
    }
    return us;
}
