/* The part of `harbinger check` that asks the running daemons whether they order a queue's jobs. */
#ifndef HARBINGER_CLI_OPS_HOLD_REPORT_H
#define HARBINGER_CLI_OPS_HOLD_REPORT_H

#include "check/check_facts.h"
#include "check/verdict.h"
#include "cli/common/rabbit.h"

/* The arrays belong to it. Their objects also have vhost and queue if the configuration has a list. */
struct hold_report {
    const struct conf *daemon_conf; /* borrowed */
    json_t *states;                 /* objects: instance, state, obstacle, reason */
    json_t *warnings;               /* objects: where, what, fix */
    char unknown[704];              /* why some daemon's state is missing, or "" */
    size_t n_queues;                /* that were checked */
};

/* Adds the queue of r->conf. A state that cannot be learned is no finding, because the configuration may still be right.
 * What `v` has found already gets no warning. */
void hold_report_add(struct hold_report *h, struct rabbit *r, const struct check_facts *e,
                     const struct verdict *v);
/* Adds a warning about the intake of `c`. */
void hold_report_warn(struct hold_report *h, const struct conf *c, const char *what,
                      const char *fix);
/* Takes an entry about the queue of `c`, and appends it to one of the report's arrays. */
void hold_report_append(json_t *to, json_t *entry, const struct conf *c);

#endif
