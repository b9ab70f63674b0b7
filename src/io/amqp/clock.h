/* The monotonic clock. For deadlines of this folder only: what decides gets its time as an
 * argument. */
#ifndef HARBINGER_IO_AMQP_CLOCK_H
#define HARBINGER_IO_AMQP_CLOCK_H

#include "base/mono.h"

#include <time.h>

static inline mono_t clock_read(void)
{
    struct timespec ts;
    clock_gettime(CLOCK_MONOTONIC, &ts);
    return ts.tv_sec * MONO_S + ts.tv_nsec;
}

#endif
