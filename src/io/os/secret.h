/* A password in a file of its own. */
#ifndef HARBINGER_IO_OS_SECRET_H
#define HARBINGER_IO_OS_SECRET_H

#include "base/buf.h"
#include "base/compiler.h"
#include "base/err.h"

enum { SECRET_MAX = 65536 }; /* bytes; OAuth tokens can have several thousand */

/* Appends the file's first line, without its end and without a byte-order mark. Spaces stay, because a password may have them.
 * Returns 0; ERR_SYSTEM, or ERR_INVALID if the line is empty, too long or UTF-16, with the reason in *err; or ERR_NOMEM. */
int secret_read(const char *path, struct buf *out, struct err *err) MUST_CHECK;

/* Like secret_read. If the line has something that an editor does not show, and that may be why the secret is refused, *doubt says
 * so in a static text such as "ends with a space, ...". Otherwise it is NULL. */
int secret_read_doubting(const char *path, struct buf *out, const char **doubt,
                         struct err *err) MUST_CHECK;

#endif
