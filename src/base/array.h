/* Growing an array on the heap. The caller keeps the pointer and the capacity, and calls free(). */
#ifndef HARBINGER_BASE_ARRAY_H
#define HARBINGER_BASE_ARRAY_H

#include "base/compiler.h"

#include <stddef.h>

/* Makes room for at least `n` elements of `size` bytes. `array` is the ADDRESS of the pointer to the
 * first element, and *cap is the capacity in elements; they start as NULL and 0. The capacity at
 * least doubles when it grows, so appending takes amortised constant time. New elements are not
 * initialised. Returns 0, or ERR_NOMEM with the array unchanged. */
int array_reserve(void *array, size_t *cap, size_t n, size_t size) MUST_CHECK;

#endif
