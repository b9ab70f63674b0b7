#include "base/time_pair.h"

#include <stdio.h>

struct time_pair_unit {
    const char *name;
    double ms;
    double whole_from; /* a number of this size needs no decimals */
};

/* Fractions of a second are easy to read, but those of a minute or an hour are not. */
static struct time_pair_unit unit_for(double a_ms, double b_ms)
{
    if (a_ms < 999.5 && b_ms < 999.5)
        return (struct time_pair_unit){"ms", 1, 9.95};
    if (a_ms < 120e3 || b_ms < 120e3)
        return (struct time_pair_unit){"s", 1e3, 999.95};
    if (a_ms < 7200e3 || b_ms < 7200e3)
        return (struct time_pair_unit){"min", 60e3, 99.95};
    return (struct time_pair_unit){"h", 3600e3, 99.95};
}

/* A small number keeps two significant digits, down to a tenth of a millisecond. */
static void print_in(struct time_pair_unit unit, double ms, char out[TIME_PAIR_BYTES])
{
    double n = ms / unit.ms;
    int decimals = n < unit.whole_from;
    if (unit.ms > 1 && n > 0)
        decimals += (n < 0.995) + (n < 0.0995) + (n < 0.00995);
    (void)snprintf(out, TIME_PAIR_BYTES, "%.*f %s", decimals, n, unit.name);
}

struct time_pair time_pair_of(double from_ms, double to_ms)
{
    struct time_pair pair = {0};
    struct time_pair_unit unit = unit_for(from_ms, to_ms);
    print_in(unit, from_ms, pair.from);
    print_in(unit, to_ms, pair.to);
    return pair;
}
