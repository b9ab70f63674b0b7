/* A password in a file of its own. */
#ifndef HARBINGER_IO_OS_SECRET_H
#define HARBINGER_IO_OS_SECRET_H

#include "base/buf.h"
#include "base/compiler.h"
#include "base/err.h"

enum { SECRET_MAX = 65536 }; /* bytes; OAuth tokens can have several thousand */

/* Appends the file's first line, without its end. 0; ERR_SYSTEM, or ERR_INVALID where it is empty or too long, with the reason in *err;
 * or ERR_NOMEM. */
int secret_read(const char *path, struct buf *out, struct err *err) MUST_CHECK;

#endif
