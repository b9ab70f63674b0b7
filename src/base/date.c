#include "base/date.h"

#include "base/err.h"

#define US_PER_S INT64_C(1000000)

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

/* Takes exactly so many digits off the front. */
static bool take_number(struct text *t, size_t digits, int *out)
{
    *out = 0;
    if (t->n < digits)
        return false;
    for (size_t i = 0; i < digits; i++) {
        if (!is_digit(t->p[i]))
            return false;
        *out = *out * 10 + (t->p[i] - '0');
    }
    *t = (struct text){t->p + digits, t->n - digits};
    return true;
}

static bool take_one_of(struct text *t, char a, char b)
{
    if (t->n == 0 || (t->p[0] != a && t->p[0] != b))
        return false;
    *t = (struct text){t->p + 1, t->n - 1};
    return true;
}

static bool is_leap(int year)
{
    return (year % 4 == 0 && year % 100 != 0) || year % 400 == 0;
}

static int days_in(int year, int month)
{
    static const int days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    return days[month - 1] + (month == 2 && is_leap(year) ? 1 : 0);
}

/* Whole days since 1970-01-01. */
static int64_t day_number(int year, int month, int day)
{
    static const int month_starts[] = {0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334};
    int before = year - 1;
    int64_t days = 365 * (int64_t)(year - 1970) + (before / 4 - before / 100 + before / 400) - 477;
    return days + month_starts[month - 1] + (month > 2 && is_leap(year) ? 1 : 0) + day - 1;
}

struct day {
    int year, month, day; /* year 0: it follows the time of day */
};

/* Adds the start of the day to *us. False if there is no such day. */
static bool add_day(struct day d, int64_t *us)
{
    if (d.year < 1 || d.month < 1 || d.month > 12 || d.day < 1 || d.day > days_in(d.year, d.month))
        return false;
    *us += day_number(d.year, d.month, d.day) * 86400 * US_PER_S;
    return true;
}

static bool take_day(struct text *t, int64_t *us)
{
    struct day d = {0};
    return take_number(t, 4, &d.year) && take_one_of(t, '-', '-') && take_number(t, 2, &d.month) &&
           take_one_of(t, '-', '-') && take_number(t, 2, &d.day) && add_day(d, us);
}

static bool take_fraction(struct text *t, int64_t *us)
{
    static const int units_us[] = {100000, 10000, 1000, 100, 10, 1};
    if (!take_one_of(t, '.', ','))
        return true;
    size_t n = 0;
    for (; n < t->n && is_digit(t->p[n]); n++)
        *us += n < ARRAY_SIZE(units_us) ? (t->p[n] - '0') * units_us[n] : 0;
    *t = (struct text){t->p + n, t->n - n};
    return n > 0;
}

/* Second 60 is a leap second. */
static bool take_time_of_day(struct text *t, int64_t *us)
{
    int hour, minute, second = 0;
    if (!take_number(t, 2, &hour) || !take_one_of(t, ':', ':') || !take_number(t, 2, &minute))
        return false;
    bool has_seconds = take_one_of(t, ':', ':');
    if (has_seconds && !take_number(t, 2, &second))
        return false;
    if (hour > 23 || minute > 59 || second > 60)
        return false;
    *us += ((hour * 60 + minute) * INT64_C(60) + second) * US_PER_S;
    return !has_seconds || take_fraction(t, us);
}

static bool take_offset(struct text *t, int64_t *us)
{
    int hours, minutes = 0;
    if (t->n == 0 || take_one_of(t, 'Z', 'z'))
        return true;
    int sign = t->p[0] == '-' ? -1 : 1;
    if (!take_one_of(t, '+', '-') || !take_number(t, 2, &hours))
        return false;
    if (t->n > 0) {
        (void)take_one_of(t, ':', ':');
        if (!take_number(t, 2, &minutes))
            return false;
    }
    *us -= sign * INT64_C(60) * US_PER_S * (hours * 60 + minutes);
    return hours <= 23 && minutes <= 59;
}

int date_parse(struct text t, int64_t *out)
{
    int64_t us = 0;
    if (!take_day(&t, &us) || !take_one_of(&t, 'T', ' ') || !take_time_of_day(&t, &us) ||
        !take_offset(&t, &us) || t.n > 0)
        return ERR_INVALID;
    *out = us;
    return 0;
}

/* ---- other spellings ---- */

static char lower(char c)
{
    return c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
}

static bool is_letter(char c)
{
    return lower(c) >= 'a' && lower(c) <= 'z';
}

/* Takes a text off the front, in any case. `word` is in lower case. */
static bool take_word(struct text *t, const char *word)
{
    size_t n = strlen(word);
    for (size_t i = 0; i < n; i++)
        if (i == t->n || lower(t->p[i]) != word[i])
            return false;
    *t = (struct text){t->p + n, t->n - n};
    return true;
}

/* Skips these characters, and the no-break spaces that locales put into dates. */
static void skip(struct text *t, const char *set)
{
    do {
        while (t->n > 0 && *t->p != '\0' && strchr(set, *t->p) != NULL)
            *t = (struct text){t->p + 1, t->n - 1};
    } while (take_word(t, "\xc2\xa0") || take_word(t, "\xe2\x80\xaf"));
}

/* Takes up to `most` digits, and returns how many. */
static size_t take_digits(struct text *t, size_t most, int *out)
{
    size_t n = 0;
    while (n < most && n < t->n && is_digit(t->p[n]))
        n++;
    return take_number(t, n, out) ? n : 0;
}

/* Takes one of the English names, or at least its first three letters. Returns its number from 1, or 0. */
static int take_name(struct text *t, const char *const *names, int n_names)
{
    size_t n = 0;
    while (n < t->n && is_letter(t->p[n]))
        n++;
    for (int i = 0; n >= 3 && i < n_names; i++) {
        size_t k = 0;
        while (k < n && lower(t->p[k]) == names[i][k])
            k++;
        if (k == n) {
            *t = (struct text){t->p + n, t->n - n};
            return i + 1;
        }
    }
    return 0;
}

static int take_month(struct text *t)
{
    static const char *const names[] = {"january",   "february", "march",    "april",
                                        "may",       "june",     "july",     "august",
                                        "september", "october",  "november", "december"};
    return take_name(t, names, 12);
}

static void skip_weekday(struct text *t)
{
    static const char *const names[] = {"monday", "tuesday",  "wednesday", "thursday",
                                        "friday", "saturday", "sunday"};
    if (take_name(t, names, 7) > 0)
        skip(t, " ,.");
}

static bool take_year(struct text *t, int *year)
{
    size_t n = take_digits(t, 4, year);
    if (n == 2)
        *year += *year < 70 ? 2000 : 1900;
    return n == 2 || n == 4;
}

/* What follows "Dec": "1, 2026", or just "1" as in "Dec  1 11:39:30 2026". */
static bool take_day_after_month(struct text *t, struct day *d)
{
    skip(t, " .-");
    if (take_digits(t, 2, &d->day) == 0)
        return false;
    (void)(take_word(t, "st") || take_word(t, "nd") || take_word(t, "rd") || take_word(t, "th"));
    skip(t, " ,-");
    return (t->n > 2 && (t->p[1] == ':' || t->p[2] == ':')) || take_year(t, &d->year);
}

static bool take_any_day(struct text *t, enum date_order order, struct day *d)
{
    int first, second;
    if ((d->month = take_month(t)) > 0)
        return take_day_after_month(t, d);
    size_t n = take_digits(t, 4, &first);
    if (n == 0 || n == 3 || t->n == 0)
        return false;
    char between = *t->p;
    skip(t, " ./-");
    bool named = (second = take_month(t)) > 0;
    if (!named && take_digits(t, 2, &second) == 0)
        return false;
    skip(t, " ./-,");
    if (n == 4) {
        *d = (struct day){.year = first, .month = second};
        return take_digits(t, 2, &d->day) > 0;
    }
    bool day_first = named || between == '.' || order == DATE_DAY_FIRST;
    *d = (struct day){.month = day_first ? second : first, .day = day_first ? first : second};
    return take_year(t, &d->year);
}

static bool take_any_time(struct text *t, int64_t *us)
{
    int hour, minute, second = 0;
    size_t n = take_digits(t, 2, &hour);
    bool colons = take_one_of(t, ':', ':');
    if (n == 0 || !take_number(t, 2, &minute))
        return false;
    if ((!colons || take_one_of(t, ':', ':')) &&
        (!take_number(t, 2, &second) || !take_fraction(t, us)))
        return false;
    skip(t, " ");
    bool pm = take_word(t, "pm") || take_word(t, "p.m.");
    if (pm || take_word(t, "am") || take_word(t, "a.m.")) {
        if (hour > 12)
            return false;
        hour = hour % 12 + (pm ? 12 : 0);
    }
    *us += ((hour * 60 + minute) * INT64_C(60) + second) * US_PER_S;
    return hour <= 23 && minute <= 59 && second <= 60;
}

/* A zone's name, an offset, or both, as in "GMT+1" and "+0100 CET". Names with several meanings (CST, IST, BST)
 * count only after an offset. */
static bool take_any_zone(struct text *t, int64_t *us)
{
    static const struct {
        const char *name;
        int hours;
    } zones[] = {{"z", 0},    {"utc", 0},  {"gmt", 0},  {"cet", 1},  {"cest", 2},
                 {"eet", 2},  {"eest", 3}, {"jst", 9},  {"est", -5}, {"edt", -4},
                 {"mst", -7}, {"mdt", -6}, {"pst", -8}, {"pdt", -7}};
    int hours = 0, minutes = 0;
    skip(t, " ");
    for (size_t i = 0; i < ARRAY_SIZE(zones); i++) {
        if (take_word(t, zones[i].name)) {
            hours = zones[i].hours;
            break;
        }
    }
    int sign = t->n > 0 && *t->p == '-' ? -1 : 1;
    if (take_one_of(t, '+', '-')) {
        if (take_digits(t, 2, &hours) == 0)
            return false;
        (void)take_one_of(t, ':', ':');
        if (take_digits(t, 2, &minutes) == 1)
            return false;
        skip(t, " ABCDEFGHIJKLMNOPQRSTUVWXYZ");
    }
    *us -= sign * INT64_C(60) * US_PER_S * (hours * 60 + minutes);
    return hours <= 23 && minutes <= 59;
}

int date_parse_any(struct text t, enum date_order order, int64_t *out)
{
    struct day d = {0};
    int64_t us = 0;
    skip_weekday(&t);
    if (!take_any_day(&t, order, &d) || (d.year > 0 && (t.n == 0 || is_digit(*t.p))))
        return ERR_INVALID;
    skip(&t, " ,Tt_:@");
    if (take_word(&t, "at"))
        skip(&t, " ");
    if (!take_any_time(&t, &us) || !take_any_zone(&t, &us))
        return ERR_INVALID;
    skip(&t, " ");
    if ((d.year == 0 && !take_number(&t, 4, &d.year)) || t.n > 0 || !add_day(d, &us))
        return ERR_INVALID;
    *out = us;
    return 0;
}
