/* The backends that the option `backend` can name. */
#ifndef HARBINGER_DAEMON_BACKEND_BACKENDS_H
#define HARBINGER_DAEMON_BACKEND_BACKENDS_H

#include "daemon/backend.h"

/* Creates the backend that context->conf names. Returns 0, or a negative code with `err` set. */
int backend_new(const struct backend_context *context, struct backend **out,
                struct err *err) MUST_CHECK;

#endif
