#include "io/os/heap.h"

#include "io/os/clock.h"

#include <malloc.h>

#define LEAST_PAUSE (5 * MONO_S)

enum { LEAST_FREE_BYTES = 2 << 20, PAUSE_PER_WORK = 1000 };

static void trim(void)
{
#if defined(__GLIBC__) && (__GLIBC__ > 2 || __GLIBC_MINOR__ >= 33)
    if (mallinfo2().fordblks >= LEAST_FREE_BYTES)
        (void)malloc_trim(0);
#endif
}

/* The work is measured in CPU time, so that a process that was suspended meanwhile does not pause for hours. */
mono_t heap_trim(void)
{
    mono_t before = clock_read(CLOCK_THREAD_CPUTIME_ID);
    trim();
    mono_t work = clock_read(CLOCK_THREAD_CPUTIME_ID) - before;
    return clock_now() + mono_max(LEAST_PAUSE, PAUSE_PER_WORK * work);
}
