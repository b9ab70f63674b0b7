#include "core/waits/spread.h"

#include <math.h>

#define UNIT (16 * MONO_US)

/* The first four bins are one unit wide. Beyond them, the two bits after the leading one choose the bin. */
static unsigned bin_of(mono_t time)
{
    uint64_t units = time > 0 ? (uint64_t)(time / UNIT) : 0;
    if (units < 4)
        return (unsigned)units;
    unsigned shift = 61 - (unsigned)__builtin_clzll(units);
    unsigned bin = 4 * shift + (unsigned)(units >> shift);
    return bin < SPREAD_BINS ? bin : SPREAD_BINS - 1;
}

static double middle_ms(unsigned bin)
{
    if (bin < 4)
        return bin * mono_to_ms(UNIT);
    return ldexp(4.5 + bin % 4, (int)(bin / 4) - 1) * mono_to_ms(UNIT);
}

/* Odd counts are rounded up and down in turn, so that a thin tail neither vanishes at once nor stays for ever. */
static void halve(struct spread *s)
{
    unsigned carry = 0;
    s->n = 0;
    for (unsigned i = 0; i < SPREAD_BINS; i++) {
        unsigned count = s->counts[i] + carry;
        carry = count % 2;
        s->counts[i] = (uint16_t)(count / 2);
        s->n = (uint16_t)(s->n + s->counts[i]);
    }
}

void spread_add(struct spread *s, mono_t time, unsigned memory)
{
    if (s->n >= memory)
        halve(s);
    s->counts[bin_of(time)]++;
    s->n++;
}

double spread_quantile_ms(const struct spread *s, double p)
{
    double rank = fmax(1, ceil(p * s->n));
    unsigned below = 0;
    for (unsigned i = 0; i < SPREAD_BINS; i++) {
        below += s->counts[i];
        if (below >= rank)
            return middle_ms(i);
    }
    return -1;
}
