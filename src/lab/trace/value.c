#include "lab/trace/value.h"

#include "base/err.h"
#include "base/num.h"

#include <strings.h>

enum { NUMBER_BYTES = 64, EXACT_DIGITS = 15 };

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static size_t n_digits(struct text t)
{
    size_t n = 0;
    while (n < t.n && is_digit(t.p[n]))
        n++;
    return n;
}

/* The bytes of the blank at the front; 0 if there is none. */
static size_t blank_bytes(struct text t)
{
    if (t.n > 0 && (*t.p == ' ' || *t.p == '\t' || *t.p == '\r'))
        return 1;
    if (value_take(&t, "\xc2\xa0"))
        return 2;
    return value_take(&t, "\xe2\x80\xaf") ? 3 : 0;
}

struct text value_trim(struct text t)
{
    if (t.n > 0 && (signed char)t.p[0] > ' ' && (signed char)t.p[t.n - 1] > ' ')
        return t;
    for (size_t n; (n = blank_bytes(t)) > 0;)
        t = value_after(t, n);
    for (size_t n = 1; n <= 3 && n <= t.n; n++) {
        if (blank_bytes(value_after(t, t.n - n)) == n) {
            t.n -= n;
            n = 0;
        }
    }
    return t;
}

bool value_is_one_of(struct text t, const char *list)
{
    for (size_t n; *list != '\0'; list += n + (list[n] == ',')) {
        n = strcspn(list, ",");
        if (n == t.n && strncasecmp(t.p, list, n) == 0)
            return true;
    }
    return false;
}

bool value_is_missing(struct text t)
{
    return t.n == 0 ||
           (!is_digit(*t.p) && value_is_one_of(t, "null,none,nil,nan,nat,na,n/a,#n/a,\\N,-"));
}

/* ---- numbers ---- */

/* The bytes of a separator of thousands at the front, other than a point or a comma. */
static size_t group_bytes(struct text t)
{
    size_t n = *t.p == '\'' || *t.p == '_' ? 1 : blank_bytes(t);
    if (t.n > 2 && memcmp(t.p, "\xe2\x80\x99", 3) == 0)
        n = 3;
    return n > 0 && n_digits(value_after(t, n)) == 3 ? n : 0;
}

/* The digits at the front, with the marks and separators between them. */
static struct text digits_of(struct text t)
{
    size_t n = 0;
    while (n < t.n) {
        bool is_mark = (t.p[n] == '.' || t.p[n] == ',') && n + 1 < t.n && is_digit(t.p[n + 1]);
        size_t step = is_digit(t.p[n]) || is_mark ? 1 : group_bytes(value_after(t, n));
        if (step == 0)
            break;
        n += step;
    }
    return (struct text){t.p, n};
}

static struct text without_sign(struct text t)
{
    return t.n > 0 && (*t.p == '-' || *t.p == '+') ? value_after(t, 1) : t;
}

/* 1.234 and 1,234 read both ways. */
static bool is_ambiguous(struct text digits)
{
    size_t n = n_digits(digits);
    return n >= 1 && n <= 3 && *digits.p != '0' && digits.n == n + 4 &&
           (digits.p[n] == '.' || digits.p[n] == ',') && n_digits(value_after(digits, n + 1)) == 3;
}

static bool is_exponent(struct text t)
{
    return t.n > 0 && (*t.p == 'e' || *t.p == 'E');
}

/* The last mark is the decimal one, unless it occurs twice. */
static enum value_mark last_mark(struct text digits)
{
    size_t n = digits.n;
    while (n > 0 && digits.p[n - 1] != '.' && digits.p[n - 1] != ',')
        n--;
    if (n == 0)
        return VALUE_ANY_MARK;
    bool repeated = memchr(digits.p, digits.p[n - 1], n - 1) != NULL;
    return (digits.p[n - 1] == '.') != repeated ? VALUE_POINT : VALUE_COMMA;
}

/* Copies the digits with a decimal point and without separators. Returns the length; 0 if a group is malformed. */
static size_t plain_digits(struct text digits, enum value_mark mark, char *out)
{
    size_t n = 0;
    bool in_fraction = false;
    for (size_t i = 0; i < digits.n; i++) {
        char c = digits.p[i];
        size_t group = n_digits(value_after(digits, i + 1));
        if (is_digit(c)) {
            out[n++] = c;
        } else if (in_fraction) {
            return 0;
        } else if (c == (mark == VALUE_COMMA ? ',' : '.')) {
            out[n++] = '.';
            in_fraction = true;
        } else if (c == '.' || c == ',') {
            bool indian = group == 2 && i + 3 < digits.n && digits.p[i + 3] == ','; /* 1,23,456 */
            if (group != 3 && !indian)
                return 0;
        }
    }
    return n;
}

enum value_mark value_mark_of(struct text t)
{
    char plain[NUMBER_BYTES];
    struct text digits = digits_of(without_sign(t));
    enum value_mark mark = last_mark(digits);
    if (digits.n > sizeof plain || is_ambiguous(digits) || plain_digits(digits, mark, plain) == 0)
        return VALUE_ANY_MARK;
    return mark;
}

/* A double holds 15 digits and their power of ten exactly, so one division rounds as strtod() does. */
int value_plain(struct text t, double *out)
{
    static const double tens[EXACT_DIGITS + 1] = {1e0, 1e1, 1e2,  1e3,  1e4,  1e5,  1e6,  1e7,
                                                  1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15};
    size_t first = t.n > 0 && *t.p == '-', i = first, n_decimals = 0;
    uint64_t digits = 0;
    for (; i < t.n && is_digit(t.p[i]); i++)
        digits = digits * 10 + (uint64_t)(t.p[i] - '0');
    size_t n_whole = i - first;
    if (i < t.n && t.p[i] == '.')
        for (i++; i < t.n && is_digit(t.p[i]); i++, n_decimals++)
            digits = digits * 10 + (uint64_t)(t.p[i] - '0');
    if (i < t.n || n_whole == 0 || n_whole + n_decimals > EXACT_DIGITS)
        return num_parse_double(t.p, t.n, out);
    *out = (first > 0 ? -(double)digits : (double)digits) / tens[n_decimals];
    return 0;
}

bool value_begins_with_year(struct text t)
{
    return t.n > 4 && t.p[4] == '-' && n_digits(t) == 4;
}

int value_number(struct text t, enum value_mark mark, double *out)
{
    char plain[NUMBER_BYTES];
    if (value_begins_with_year(t))
        return ERR_INVALID;
    if (mark != VALUE_COMMA && value_plain(t, out) == 0)
        return 0;
    if (t.n == 0 || t.n > sizeof plain)
        return ERR_INVALID;
    struct text digits = digits_of(without_sign(t));
    size_t n_sign = (size_t)(digits.p - t.p);
    struct text rest = value_after(t, n_sign + digits.n);
    if (rest.n > 0 && !is_exponent(rest))
        return ERR_INVALID;
    if (!is_ambiguous(digits) || rest.n > 0)
        mark = last_mark(digits);
    else if (mark == VALUE_ANY_MARK)
        return VALUE_AMBIGUOUS;
    size_t n = plain_digits(digits, mark, plain + n_sign);
    memcpy(plain, t.p, n_sign);
    memcpy(plain + n_sign + n, rest.p, rest.n);
    return n > 0 ? num_parse_double(plain, n_sign + n + rest.n, out) : ERR_INVALID;
}

/* ---- intervals ---- */

bool value_take(struct text *t, const char *word)
{
    size_t n = strlen(word);
    if (t->n < n || memcmp(t->p, word, n) != 0)
        return false;
    *t = value_after(*t, n);
    return true;
}

double value_unit_us(struct text name)
{
    static const struct {
        const char *names;
        double us;
    } units[] = {
        {"ns,nsec,nanos,nanosecond,nanoseconds", 1e-3},
        {"us,\xc2\xb5s,\xce\xbcs,usec,micros,microsecond,microseconds", 1},
        {"ms,msec,msecs,millis,millisecond,milliseconds", 1e3},
        {"s,sec,secs,second,seconds", 1e6},
        {"m,min,mins,minute,minutes", 60e6},
        {"h,hr,hrs,hour,hours", 3600e6},
        {"d,day,days", 86400e6},
    };
    for (size_t i = 0; i < ARRAY_SIZE(units); i++)
        if (value_is_one_of(name, units[i].names))
            return units[i].us;
    return 0;
}

/* Takes a whole number and the character behind it, which is one of `ends`. */
static bool take_part(struct text *t, const char *ends, double *out)
{
    size_t n = n_digits(*t);
    if (n == t->n || t->p[n] == '\0' || strchr(ends, t->p[n]) == NULL ||
        num_parse_double(t->p, n, out) < 0)
        return false;
    *t = value_after(*t, n + 1);
    return true;
}

/* [DAYS ]H:MM:SS[.F], or M:SS.F. Without the fraction, 1:30 may be hours or minutes and is refused. */
static int clock_interval(struct text t, double *out_us)
{
    double days = 0, first, second, seconds;
    (void)take_part(&t, " .", &days);
    if (!take_part(&t, ":", &first))
        return ERR_INVALID;
    bool has_hours = take_part(&t, ":", &second);
    if (n_digits(t) != 2 || (!has_hours && t.n == 2) || (has_hours && second >= 60))
        return ERR_INVALID;
    if (value_number(t, last_mark(t), &seconds) != 0 || seconds >= 60)
        return ERR_INVALID;
    *out_us = (days * 86400 + (has_hours ? first * 60 + second : first) * 60 + seconds) * 1e6;
    return 0;
}

/* Takes a number and its unit. In ISO 8601's form, M before the T is a month, which has no fixed length. */
static int take_term(struct text *t, enum value_mark mark, bool m_is_month, double *us)
{
    double v;
    struct text digits = digits_of(*t);
    int r = value_number(digits, mark, &v);
    if (r != 0)
        return r;
    struct text rest = value_trim(value_after(*t, digits.n)), unit = {rest.p, 0};
    while (unit.n < rest.n && strchr("0123456789 ,T", rest.p[unit.n]) == NULL)
        unit.n++;
    if (value_unit_us(unit) == 0 || (m_is_month && *unit.p == 'M'))
        return ERR_INVALID;
    *us += v * value_unit_us(unit);
    *t = value_after(rest, unit.n);
    return 0;
}

int value_interval(struct text t, enum value_mark mark, double *out_us)
{
    double us = 0, clock_us = 0, sign = t.n > 0 && *t.p == '-' ? -1 : 1;
    t = without_sign(t);
    bool iso = t.n > 0 && *t.p == 'P', before_t = iso;
    t = value_after(t, iso ? 1 : 0);
    if (t.n == 0 || t.n > NUMBER_BYTES || !(is_digit(*t.p) || *t.p == '.' || (iso && t.n > 1)))
        return ERR_INVALID;
    while (t.n > 0 && clock_interval(t, &clock_us) < 0) {
        if (*t.p == ' ' || *t.p == ',' || (before_t && *t.p == 'T')) {
            before_t = before_t && *t.p != 'T';
            t = value_after(t, 1);
            continue;
        }
        int r = take_term(&t, iso ? last_mark(t) : mark, before_t, &us);
        if (r != 0)
            return r;
    }
    *out_us = sign * (us + clock_us);
    return 0;
}
