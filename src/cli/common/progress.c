#include "cli/common/progress.h"

#include "io/os/clock.h"

#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#define SHOWN_AFTER (2 * MONO_S)

static mono_t shown_from;
static bool is_shown;

void progress_show(const char *format, ...)
{
    if (shown_from == 0)
        shown_from = clock_now() + SHOWN_AFTER;
    if (clock_now() < shown_from || !isatty(STDERR_FILENO))
        return;
    va_list values;
    va_start(values, format);
    fputs("\rharbinger: ", stderr);
    vfprintf(stderr, format, values);
    fputs("\033[K", stderr);
    va_end(values);
    is_shown = true;
}

void progress_erase(void)
{
    if (is_shown)
        fputs("\r\033[K", stderr);
    is_shown = false;
}
