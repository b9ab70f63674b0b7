/* Arithmetic on numbers of jobs. For the files of this folder only. */
#ifndef HARBINGER_CORE_WINDOW_SIZES_H
#define HARBINGER_CORE_WINDOW_SIZES_H

#include <stdint.h>

enum { MOST_WINDOW = 1 << 20 };

/* The product, but no more than MOST_WINDOW. */
static inline uint32_t times(uint32_t n, uint32_t factor)
{
    return n < MOST_WINDOW / factor ? n * factor : MOST_WINDOW;
}

#endif
