/*
 * Compares the process's limit on open files with what the configuration needs. harbingerd has raised the soft limit
 * to the hard limit by then, so only the operator can raise it further.
 */
#ifndef HARBINGER_DAEMON_OPEN_FILES_H
#define HARBINGER_DAEMON_OPEN_FILES_H

#include "daemon/roster.h"

/* Logs a warning if the roster's queues and the connections that the listeners allow do not fit into the limit. */
void open_files_check(const struct roster *r);

#endif
