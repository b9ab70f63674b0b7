/* The clocks. Code under base/ and core/ never reads them: it gets the time as an argument. */
#ifndef HARBINGER_IO_OS_CLOCK_H
#define HARBINGER_IO_OS_CLOCK_H

#include "base/mono.h"

#include <stdint.h>
#include <time.h>

static inline mono_t clock_read(clockid_t clock)
{
    struct timespec t;
    clock_gettime(clock, &t);
    return (mono_t)t.tv_sec * MONO_S + t.tv_nsec;
}

/* The monotonic clock, which all processes of a machine share. */
static inline mono_t clock_now(void)
{
    return clock_read(CLOCK_MONOTONIC);
}

/* The wall clock, for times that other machines read. */
static inline int64_t clock_unix_ms(void)
{
    return clock_read(CLOCK_REALTIME) / MONO_MS;
}

/* Blocks the thread until clock_now() reaches `at`. Signals do not end the wait. */
static inline void clock_sleep_until(mono_t at)
{
    struct timespec t = {at / MONO_S, at % MONO_S};
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &t, NULL) != 0)
        continue;
}

#endif
