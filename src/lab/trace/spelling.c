#include "lab/trace/spelling.h"

#include "base/num.h"
#include "lab/trace/header.h"

#include <math.h>

#define DAY_US      86400e6
#define JULIAN_1970 2440587.5 /* as SQLite's julianday() counts */

enum {
    SERIAL_1970 = 25569, /* a spreadsheet's number for the first day of that year */
    SERIAL_2010 = 40179,
    SERIAL_2040 = 51136,
    SERIAL_SPAN = 1100,
    SHOWN = 40, /* bytes of a cell in a message */
};

static const double us_per[] = {
    [CONVERT_DETECT] = 0, [CONVERT_NS] = 1e-3,  [CONVERT_US] = 1,     [CONVERT_MS] = 1e3,
    [CONVERT_S] = 1e6,    [CONVERT_MIN] = 60e6, [CONVERT_H] = 3600e6, [CONVERT_DAYS] = DAY_US};

static int shown(struct text t)
{
    return (int)minimum(t.n, SHOWN);
}

struct text spelling_cell(const struct spelling *s, int column)
{
    return (size_t)column < s->c->csv.n ? value_trim(s->c->csv.fields[column]) : text_of("");
}

/* ---- evidence ---- */

static double unit_in(struct text t)
{
    if (t.n > 2 && (*t.p == '(' || *t.p == '['))
        t = (struct text){t.p + 1, t.n - 2};
    return value_unit_us(t);
}

bool spelling_take_units(struct spelling *s)
{
    const struct conversion *c = s->c;
    if (c->duration.n == 0 || unit_in(spelling_cell(s, c->duration.index[0])) == 0)
        return false;
    for (size_t i = 0; i < c->csv.n; i++)
        s->columns[i].unit_us = unit_in(spelling_cell(s, (int)i));
    return true;
}

/* The orders in which the text is a date. us[order] is its moment in each of them. */
static unsigned orders_of(struct text t, int64_t us[3])
{
    if (date_parse(t, &us[DATE_DAY_FIRST]) == 0) {
        us[DATE_MONTH_FIRST] = us[DATE_DAY_FIRST];
        return DATE_DAY_FIRST | DATE_MONTH_FIRST;
    }
    unsigned orders = 0;
    for (unsigned order = DATE_DAY_FIRST; order <= DATE_MONTH_FIRST; order++)
        if (date_parse_any(t, (enum date_order)order, &us[order]) == 0)
            orders |= order;
    return orders;
}

static bool is_one(unsigned bits)
{
    return bits == 1 || bits == 2;
}

static void observe(struct spelling *s, const struct columns *columns)
{
    for (int i = 0; i < columns->n; i++) {
        struct column_spelling *column = &s->columns[columns->index[i]];
        struct text t = spelling_cell(s, columns->index[i]);
        int64_t us[3];
        double v;
        if (value_begins_with_year(t))
            continue;
        bool is_plain = value_plain(t, &v) == 0;
        bool is_number = is_plain || value_number(t, VALUE_POINT, &v) == 0;
        unsigned orders = is_number ? 0 : orders_of(t, us);
        if (s->orders == 0 && is_one(orders))
            s->orders = orders;
        bool shows_nothing = is_plain && (column->marks & VALUE_POINT) != 0;
        if (!shows_nothing && orders == 0 && memchr(t.p, ':', t.n) == NULL)
            column->marks |= value_mark_of(t);
        s->marks |= column->marks;
        if (!is_number || v <= 0)
            continue;
        column->least = column->least > 0 && column->least < v ? column->least : v;
        column->most = column->most > v ? column->most : v;
        column->has_fraction = column->has_fraction || v > floor(v);
    }
}

void spelling_observe(struct spelling *s)
{
    const struct conversion *c = s->c;
    const struct columns *all[] = {&c->arrival, &c->start,    &c->end,
                                   &c->cost,    &c->duration, &c->size};
    for (size_t i = 0; i < ARRAY_SIZE(all); i++)
        observe(s, all[i]);
}

/* ---- units ---- */

/* Seconds end at 100 years, so larger numbers that fall between 2001 and 2070 in a finer unit are in that unit. */
static double epoch_unit_us(const struct column_spelling *column)
{
    for (int unit = CONVERT_MS; unit >= CONVERT_NS; unit--)
        if (column->least * us_per[unit] >= 1e15 &&
            column->least * us_per[unit] <= (double)TRACE_MAX_US)
            return us_per[unit];
    return 0;
}

/* Whether the numbers are days between 2010 and 2040, if `day_1970` is the number of the first day of that year. */
static bool may_be_days(const struct column_spelling *column, double day_1970)
{
    double shift = SERIAL_1970 - day_1970;
    return column->has_fraction && column->least + shift >= SERIAL_2010 &&
           column->most + shift < SERIAL_2040 && column->most - column->least < SERIAL_SPAN;
}

static double stated_unit_us(const struct spelling *s, int column, enum convert_unit option)
{
    if (option != CONVERT_DETECT)
        return us_per[option];
    return s->columns[column].unit_us > 0 ? s->columns[column].unit_us
                                          : header_unit_us(s->c->names[column]);
}

/* Sets *fine if the unit is below a second and was told from the size of the numbers. */
static int settle_moments(struct spelling *s, const struct columns *columns, bool *fine)
{
    for (int i = 0; i < columns->n; i++) {
        struct column_spelling *column = &s->columns[columns->index[i]];
        struct text name = s->c->names[columns->index[i]];
        column->unit_us = stated_unit_us(s, columns->index[i], s->c->options->arrival_unit);
        if (column->unit_us > 0)
            continue;
        bool is_serial = may_be_days(column, SERIAL_1970);
        if (is_serial || may_be_days(column, JULIAN_1970))
            return conversion_refuse(s->c,
                                     "%.*s: numbers such as %.5f may be %s or "
                                     "seconds; add --unit days or --unit s",
                                     shown(name), name.p, column->least,
                                     is_serial ? "a spreadsheet's dates" : "Julian days");
        column->unit_us = epoch_unit_us(column);
        *fine |= column->unit_us > 0;
        if (column->unit_us == 0)
            column->unit_us = us_per[CONVERT_S];
    }
    return 0;
}

static int settle_duration(struct spelling *s, const struct columns *columns, bool fine_moments)
{
    if (columns->n == 0)
        return 0;
    struct column_spelling *column = &s->columns[columns->index[0]];
    struct text name = s->c->names[columns->index[0]];
    column->unit_us = stated_unit_us(s, columns->index[0], s->c->options->duration_unit);
    column->has_stated_unit = column->unit_us > 0;
    if (column->has_stated_unit)
        return 0;
    column->unit_us = us_per[CONVERT_S];
    if (!fine_moments || column->most == 0)
        return 0;
    if (!column->has_fraction)
        return conversion_refuse(s->c,
                                 "%.*s: the unit is unclear, because the timestamps are not in "
                                 "seconds; add --duration-unit ms or --duration-unit s",
                                 shown(name), name.p);
    conversion_note(s->c, "the timestamps are not in seconds, but durations are read as seconds; "
                          "--duration-unit changes that");
    return 0;
}

int spelling_settle(struct spelling *s)
{
    const struct conversion *c = s->c;
    const struct columns *moments[] = {&c->arrival, &c->start, &c->end, &c->eta};
    bool fine = false;
    int r = 0;
    for (size_t i = 0; r == 0 && i < ARRAY_SIZE(moments); i++)
        r = settle_moments(s, moments[i], &fine);
    if (r == 0)
        r = settle_duration(s, &c->duration, fine);
    return r == 0 ? settle_duration(s, &c->cost, fine) : r;
}

/* ---- cells ---- */

static enum value_mark mark_for(const struct spelling *s, int column)
{
    unsigned marks = s->columns[column].marks != 0 ? s->columns[column].marks : s->marks;
    if (s->c->options->mark != VALUE_ANY_MARK)
        return s->c->options->mark;
    return is_one(marks) ? (enum value_mark)marks : VALUE_ANY_MARK;
}

static int refuse_cell(struct spelling *s, int column, const char *why)
{
    struct text name = s->c->names[column], t = spelling_cell(s, column);
    return conversion_refuse(s->c, "%.*s '%.*s': %s", shown(name), name.p, shown(t), t.p, why);
}

static int refuse_comma(struct spelling *s, int column)
{
    return refuse_cell(
        s, column,
        "the comma may mark decimals or thousands; add --decimal comma or --decimal point");
}

static int to_microseconds(double us, int64_t *out)
{
    if (us < 0)
        return ROW_NEGATIVE;
    if (!(us <= (double)TRACE_MAX_US))
        return ROW_RANGE;
    *out = (int64_t)llround(us);
    return SPELLING_OK;
}

/* A trace keeps only the distances between moments. So the order does not matter as long as it moves all dates by
 * the same amount, as it does in the log of a single day. */
static int take_date(struct spelling *s, int column, int64_t *out)
{
    int64_t us[3];
    unsigned orders = orders_of(spelling_cell(s, column), us);
    unsigned order = s->c->options->date_order;
    if (orders == 0 || (order != 0 && (orders & order) == 0))
        return ROW_TIME;
    if (order == 0 && s->orders == 0 && is_one(orders) && s->shift_us == 0)
        s->orders = orders;
    order = order != 0 ? order : s->orders;
    if (order == 0 && !is_one(orders)) {
        int64_t shift_us = us[DATE_DAY_FIRST] - us[DATE_MONTH_FIRST];
        if (!s->has_shift || shift_us == s->shift_us) {
            order = DATE_DAY_FIRST;
            s->shift_us = shift_us;
            s->has_shift = true;
        }
    }
    if ((orders & order) == 0)
        return refuse_cell(
            s, column,
            "the order of day and month is unclear; add --date-order dmy or --date-order mdy");
    *out = us[order];
    return *out < 0 || *out > TRACE_MAX_US ? ROW_RANGE : SPELLING_OK;
}

int spelling_moment(struct spelling *s, int column, int64_t *out_us)
{
    double v, unit_us = s->columns[column].unit_us;
    int r = value_number(spelling_cell(s, column), mark_for(s, column), &v);
    if (r == VALUE_AMBIGUOUS)
        return refuse_comma(s, column);
    if (r < 0)
        return take_date(s, column, out_us);
    if (unit_us == DAY_US &&
        s->columns[column].least >= JULIAN_1970) /* precise to the millisecond */
        return to_microseconds(round((v - JULIAN_1970) * DAY_US / 1e3) * 1e3, out_us);
    if (unit_us == DAY_US && s->columns[column].least >= SERIAL_1970)
        v -= SERIAL_1970;
    return to_microseconds(v * unit_us, out_us);
}

int spelling_duration(struct spelling *s, int column, int64_t *out_us, double *plain_us)
{
    struct text t = spelling_cell(s, column);
    double v = 0;
    int r = value_number(t, mark_for(s, column), &v);
    v *= s->columns[column].unit_us;
    if (r == 0 && plain_us != NULL)
        *plain_us = v;
    if (r < 0)
        r = value_interval(t, mark_for(s, column), &v);
    if (r == VALUE_AMBIGUOUS)
        return refuse_comma(s, column);
    return r < 0 ? ROW_NUMBER : to_microseconds(v, out_us);
}

int spelling_size(struct spelling *s, int column, uint64_t *out)
{
    struct text t = spelling_cell(s, column);
    double v;
    if (value_is_missing(t))
        return SPELLING_OK;
    int r = value_number(t, mark_for(s, column), &v);
    if (r == VALUE_AMBIGUOUS)
        return refuse_comma(s, column);
    if (r < 0)
        return num_parse_size(t.p, t.n, out) == 0 ? SPELLING_OK : ROW_NUMBER;
    if (v < 0 || v >= 0x1p63)
        return v < 0 ? ROW_NEGATIVE : ROW_RANGE;
    *out = (uint64_t)v;
    return SPELLING_OK;
}
