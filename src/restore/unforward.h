/* Undoes what Harbinger has changed in a job that it forwarded or parked (queue/rewrite.h). Pure. */
#ifndef HARBINGER_RESTORE_UNFORWARD_H
#define HARBINGER_RESTORE_UNFORWARD_H

#include "base/compiler.h"
#include "io/amqp/message.h"

/* Headers that are never published again: RabbitMQ's counters, and keys that would route further copies. */
enum { UNFORWARD_N_STRIPPED = 4 };
extern const struct text unforward_stripped[UNFORWARD_N_STRIPPED];

/* The job as it came to `intake`, or NULL if memory is short. RabbitMQ accepts a user_id only from that user or an
 * impersonator, so it is restored only if it is `login`, or if `login` is NULL. Unless `m` is trusted, a producer may
 * have written its headers, and nothing that could name a user is restored. */
struct message *unforward_message(const struct message *m, const char *intake, const char *login,
                                  bool is_trusted) MUST_CHECK;

/* A copy of `m` with this address and these properties. Returns NULL if memory is short. */
struct message *restore_edited(const struct message *m, struct message_address address,
                               const struct props_edit *edit);

#endif
