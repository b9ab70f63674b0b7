/*
 * The member `warnings` of /status and of `harbinger check --json`. A warning does not change the exit status. Pure.
 *
 * This module warns of exposed ports, of a delivery limit from 3 to 9, and of jobs that could not be restored or would
 * lose their routing key. A restore needs read permission on the work queue, all three permissions on
 * harbinger.copies.QUEUE, and write permission on the intake.
 *
 * The command adds what the running sidecars answer to its peer query (core/replica/peer_query.h):
 *   - An obstacle keeps jobs from being ordered, such as workers without the package. If no daemon runs, the command
 *     applies their rule to the consumers that RabbitMQ counts.
 *   - Jobs wait in the workers' large prefetch. A daemon judges that by the workers' statuses, once a backlog has
 *     passed through them.
 *   - Another intake feeds the same work queue. That intake's daemon says so, even before the checked file's daemon has
 *     started, but not while it is stopped. Within one file, a shared work queue is an invalid option, and so a
 *     finding.
 *
 * The peer query reaches only daemons with `reports.share: true`, `amqp.topology: declare` and the same
 * reports.exchange, which are the defaults.
 */
#ifndef HARBINGER_CHECK_WARNINGS_H
#define HARBINGER_CHECK_WARNINGS_H

#include "check/check_facts.h"
#include "config/conf.h"

#include <jansson.h>

/* Returns a new array with an object (where, what, fix) for each exposure of config/exposure.h, or NULL if
 * memory is short. */
json_t *warnings_json(const struct conf *c);

/* The same, for the permissions that the sidecar lacks to restore jobs from the work queue to the intake. */
json_t *warnings_of_restore(const struct check_facts *e);

/* The same, for a delivery limit of the intake that Harbinger works with, but that is below the recommended one. */
json_t *warnings_of_delivery_limit(const struct check_facts *e);

#endif
