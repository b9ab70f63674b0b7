/* Two durations in one unit, so that a reader can compare them: "121.0 s" and "118.0 s", not "2 min" and "118.0 s". */
#ifndef HARBINGER_BASE_TIME_PAIR_H
#define HARBINGER_BASE_TIME_PAIR_H

enum { TIME_PAIR_BYTES = 24 };

struct time_pair {
    char from[TIME_PAIR_BYTES], to[TIME_PAIR_BYTES];
};

/* Either may be the longer one. */
struct time_pair time_pair_of(double from_ms, double to_ms);

#endif
