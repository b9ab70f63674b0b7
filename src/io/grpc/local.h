/* The server's Unix socket: no TLS and no token, for the file's permissions say who may open it. */
#ifndef HARBINGER_IO_GRPC_LOCAL_H
#define HARBINGER_IO_GRPC_LOCAL_H

#include "base/compiler.h"
#include "base/err.h"

/* A listening socket at `path`, for owner and group. What a daemon that died has left there is replaced. The descriptor, or
 * ERR_SYSTEM or ERR_INVALID with words in *e. */
int local_socket(const char *path, struct err *e) MUST_CHECK;

#endif
