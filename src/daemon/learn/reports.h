/*
 * The side queue: ack reports from workers, handed to the pipeline and acknowledged whatever they hold.
 * Its prefetch is what bounds the work per turn, so a flood of reports shares the connection with
 * the intake and never starves it.
 */
#ifndef HARBINGER_DAEMON_LEARN_REPORTS_H
#define HARBINGER_DAEMON_LEARN_REPORTS_H

#include "base/compiler.h"
#include "core/pipeline/pipeline.h"
#include "io/amqp/link.h"

#include <stdbool.h>
#include <stdint.h>

struct reports;

/* 0, ERR_INVALID or ERR_NOMEM. Everything is borrowed. A message that has not come through `exchange` counts as
 * malformed. */
int reports_new(struct link *l, const char *queue, const char *exchange, struct pipeline *pipeline,
                struct reports **out) MUST_CHECK;
void reports_free(struct reports *r);

bool reports_is_up(const struct reports *r);
/* Messages taken from the side queue; one may hold a list of reports. */
uint64_t reports_received(const struct reports *r);

#endif
