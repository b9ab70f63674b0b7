/* The daemon's only sources of time and chance. Everything left of this folder gets them as
 * arguments. */
#ifndef HARBINGER_IO_OS_CLOCK_H
#define HARBINGER_IO_OS_CLOCK_H

#include "base/mono.h"

#include <stdint.h>

/* CLOCK_MONOTONIC. */
mono_t loop_now(void);

/* The wall clock, for times that other processes read. */
int64_t loop_unix_ms(void);

/* From the kernel's generator. */
uint64_t loop_random(void);

#endif
