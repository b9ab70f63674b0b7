/* Returns freed memory to the system. By itself, glibc keeps the heap as large as it was at its peak. */
#ifndef HARBINGER_IO_OS_HEAP_H
#define HARBINGER_IO_OS_HEAP_H

#include "base/mono.h"

/* Returns the heap's free pages if there are enough of them. The result is the time for the next call. It lies far
 * enough ahead that these calls take at most a thousandth of the process's time. */
mono_t heap_trim(void);

#endif
