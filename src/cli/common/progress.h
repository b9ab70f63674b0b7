/* One line on standard error that says how far a command is. It appears only on a terminal, and only after two seconds. */
#ifndef HARBINGER_CLI_COMMON_PROGRESS_H
#define HARBINGER_CLI_COMMON_PROGRESS_H

#include "base/compiler.h"

/* Replaces the line. The two seconds count from the process's first call. */
void progress_show(const char *format, ...) PRINTF_LIKE(1, 2);
/* Erases the line. Call it before any other output. */
void progress_erase(void);

#endif
