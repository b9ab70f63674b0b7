/* The machine's monotonic clock, which all processes of a run share. */
#ifndef HARBINGER_LAB_LOADGEN_CLOCK_H
#define HARBINGER_LAB_LOADGEN_CLOCK_H

#include "base/mono.h"

#include <time.h>

static inline mono_t clock_read(clockid_t clock)
{
    struct timespec t;
    clock_gettime(clock, &t);
    return (mono_t)t.tv_sec * MONO_S + t.tv_nsec;
}

static inline mono_t clock_now(void)
{
    return clock_read(CLOCK_MONOTONIC);
}

static inline void clock_sleep_until(mono_t at)
{
    struct timespec t = {at / MONO_S, at % MONO_S};
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &t, NULL) != 0)
        continue;
}

#endif
