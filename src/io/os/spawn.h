/* Starts a program that outlives this process. */
#ifndef HARBINGER_IO_OS_SPAWN_H
#define HARBINGER_IO_OS_SPAWN_H

#include "base/compiler.h"
#include "base/err.h"

#define SPAWN_FD 3

/* The new process gets the standard streams, `fd` as SPAWN_FD, and no other descriptor. It is not our child:
 * the service manager adopts it, and so notices when it ends. If the program cannot be executed, the process
 * says so on standard error and exits. Returns 0, or ERR_SYSTEM with `e` set. */
int spawn_detached(const char *program, char *const *arguments, char *const *environment, int fd,
                   struct err *e) MUST_CHECK;

#endif
