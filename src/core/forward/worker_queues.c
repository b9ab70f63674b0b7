#include "core/forward/worker_queues.h"

#include <stdio.h>
#include <string.h>

#define DEFAULT_PREFIX "harbinger.work."

bool worker_queues_is_default(const char *intake, const char *work)
{
    size_t n = strlen(DEFAULT_PREFIX);
    return strncmp(work, DEFAULT_PREFIX, n) == 0 && strcmp(work + n, intake) == 0;
}

static bool can_hold(const char *name)
{
    size_t n = strlen(name);
    for (size_t i = 0; i < n; i++)
        if ((unsigned char)name[i] < ' ' || strchr(",=\x7f", name[i]) != NULL)
            return false;
    return n > 0 && name[0] != ' ' && name[n - 1] != ' ';
}

bool worker_queues_entry(const char *intake, const char *work, char out[WORKER_QUEUES_ENTRY_BYTES])
{
    if (!can_hold(intake) || !can_hold(work))
        return false;
    if (worker_queues_is_default(intake, work))
        (void)snprintf(out, WORKER_QUEUES_ENTRY_BYTES, "%s", intake);
    else
        (void)snprintf(out, WORKER_QUEUES_ENTRY_BYTES, "%s=%s", intake, work);
    return true;
}
