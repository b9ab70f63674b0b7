/* What queues.c and queues_check.c share. */
#ifndef HARBINGER_CONFIG_QUEUES_INTERNAL_H
#define HARBINGER_CONFIG_QUEUES_INTERNAL_H

#include "config/conf_internal.h"
#include "config/queues.h"

/* The options whose value must differ from queue to queue. The queues come first, then the files. */
enum own { OWN_WORK, OWN_PARKED, OWN_REPORTS, OWN_SNAPSHOT, OWN_JOURNAL };
enum { N_OWN_QUEUES = OWN_SNAPSHOT, N_OWN = OWN_JOURNAL + 1 };

/* The option's key. */
const char *own_key(enum own which);
const char *own_of(const struct conf *c, enum own which);

/* The option's value as the entry sets it, or NULL. */
const char *own_override(const struct conf_entry *e, enum own which);

/* The value that a queue's own is derived from: the entry's, or else that of the top level. */
const char *own_base(const struct conf *c, const struct conf_entry *e, enum own which);

/* Appends the option's value for one queue. Returns 0 or ERR_NOMEM. */
int own_value(const struct conf *c, const struct conf_entry *e, enum own which, const char *vhost,
              const char *name, struct buf *out) MUST_CHECK;

/* The configuration `c` with the entry's overrides, but without the derived names. The result borrows from
 * both and must not be passed to conf_fini. */
void conf_entry_view(const struct conf *c, const struct conf_entry *e, struct conf *out);

/* Whether an entry with `match` matches a queue, whatever the other entries say. */
bool conf_entry_matches(const struct conf_entry *e, const char *vhost, const char *name);

#endif
