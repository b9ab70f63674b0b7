/* The HTTP pages for operators: /metrics, /status, /jobs, /scale, /gain, /waits, /keys, /why, /livez and /readyz. */
#ifndef HARBINGER_DAEMON_ADMIN_ROUTES_H
#define HARBINGER_DAEMON_ADMIN_ROUTES_H

#include "daemon/daemon.h"
#include "io/http/http.h"

/* Listens at http.listen, or sets *out to NULL if that is empty. Free the server with http_free before the
 * daemon. Returns 0, or a negative code with `err` set. */
int admin_listen(struct daemon *d, struct http **out, struct err *err) MUST_CHECK;

#endif
