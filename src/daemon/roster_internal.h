/*
 * What the roster's files share:
 *
 *   roster.c           starting, ticking and stopping
 *   roster_list.c      which queues it has
 *   roster_member.c    making and freeing one queue
 */
#ifndef HARBINGER_DAEMON_ROSTER_INTERNAL_H
#define HARBINGER_DAEMON_ROSTER_INTERNAL_H

#include "daemon/roster.h"

/* roster.c */

/* Looks at the end of this turn for queues and vhosts that are done. */
void roster_review_soon(struct roster *r);
void roster_note_try(struct roster *r, int result);
void roster_divide_memory(struct roster *r);

/* roster_list.c */

/* Adds each named queue that the roster lacks. With `err` it stops at the first failure; without, it logs each. */
int roster_add_named(struct roster *r, struct err *err);
/* Lets a matched queue leave if there is no reason to keep it. */
void roster_review_matched(struct member *m, mono_t now);
void roster_choose_default(struct roster *r);

/* roster_member.c */

/* `entry` is NULL without a list. Returns 0, or a negative code with `err` set. */
int member_add(struct roster *r, const struct conf_entry *entry, const char *vhost,
               const char *name, struct err *err) MUST_CHECK;
void member_leave(struct member *m, const char *reason);
/* Whether it is drained and no worker has any of its jobs. */
bool member_is_done(const struct member *m);
void member_free(struct member *m);

#endif
