/* The part of `harbinger check` that asks the running daemons whether they order a queue's jobs. */
#ifndef HARBINGER_CLI_OPS_CHECK_HOLD_H
#define HARBINGER_CLI_OPS_CHECK_HOLD_H

#include "cli/common/rabbit.h"

#include <jansson.h>

/* The arrays belong to it. Their objects also have vhost and queue if the configuration has a list. */
struct hold_report {
    const struct conf *daemon_conf; /* borrowed */
    json_t *states;                 /* objects: instance, state, obstacle, reason */
    json_t *warnings;               /* objects: where, what, fix */
    char unknown[704];              /* why some daemon's state is missing, or "" */
};

void hold_report_init(struct hold_report *h, const struct conf *daemon_conf);
void hold_report_fini(struct hold_report *h);

/* Adds the queue of r->conf. A state that cannot be learned is no finding, because the configuration may still be right. */
void hold_report_add(struct hold_report *h, struct rabbit *r);
/* Prints a line for each state. */
void hold_report_print(const struct hold_report *h);

#endif
