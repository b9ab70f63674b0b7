#include "base/array.h"

#include "base/err.h"
#include "base/num.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

int array_reserve(void *array, size_t *cap, size_t n, size_t size)
{
    if (n <= *cap)
        return 0;
    if (n > SIZE_MAX / 2 / size)
        return ERR_NOMEM;
    size_t new_cap = maximum(n, 2 * *cap);
    /* The pointer has the caller's type, so it cannot be read or written as a void pointer. */
    void *elements;
    memcpy(&elements, array, sizeof elements);
    void *grown = realloc(elements, new_cap * size);
    if (grown == NULL)
        return ERR_NOMEM;
    memcpy(array, &grown, sizeof grown);
    *cap = new_cap;
    /* cppcheck-suppress memleak ; the caller has the pointer now */
    return 0;
}
