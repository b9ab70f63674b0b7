/* Drains a daemon that has no gRPC port. Its HTTP port says who it is, and a roll call carries the order. */
#ifndef HARBINGER_CLI_OPS_DRAIN_CALL_H
#define HARBINGER_CLI_OPS_DRAIN_CALL_H

#include "cli/common/args.h"

#include <jansson.h>

/* `status` is the daemon's /status. The other replicas go on. Returns CLI_OK, or an exit code after printing the reason. */
int drain_by_call(const struct args *w, const json_t *status) MUST_CHECK;

#endif
