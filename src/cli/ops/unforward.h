/* Undoes what Harbinger has changed in a job that it forwarded or parked (daemon/backend/rewrite.h). Pure. */
#ifndef HARBINGER_CLI_OPS_UNFORWARD_H
#define HARBINGER_CLI_OPS_UNFORWARD_H

#include "base/buf.h"
#include "base/compiler.h"
#include "io/amqp/message.h"

/* Appends the properties with which the job came to the intake. Its user_id is restored only with `with_user`, because
 * RabbitMQ accepts it only from that user or an impersonator. Returns as props_edit. */
int unforward_props(const struct props *props, bool with_user, struct buf *out) MUST_CHECK;

/* The job of a work queue as it came to `intake`, or NULL if memory is short. Its user_id is restored only if that is
 * `login`, or if `login` is NULL. */
struct message *unforward_message(const struct message *m, const char *intake,
                                  const char *login) MUST_CHECK;

#endif
