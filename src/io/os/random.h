/* Random seeds and instance ids. */
#ifndef HARBINGER_IO_OS_RANDOM_H
#define HARBINGER_IO_OS_RANDOM_H

#include "io/os/clock.h"

#include <stdint.h>
#include <sys/random.h>

/* Without the kernel's generator it returns the time, which still differs between processes. */
static inline uint64_t random_seed(void)
{
    uint64_t v = 0;
    return getrandom(&v, sizeof v, 0) == (ssize_t)sizeof v ? v : (uint64_t)clock_now();
}

#endif
