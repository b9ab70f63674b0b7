/*
 * RabbitMQ's version, as it announces it in connection.start. Pure.
 *
 * Both backends adapt to the version of the node that the daemon is connected to. During a rolling upgrade, other nodes
 * may still behave as before. The versions differ as follows; docs/getting-started.md says which of them the tests have run on.
 *
 *                                     3.10 to 3.13             4.0 to 4.2                 4.3
 *   a quorum queue's
 *     default delivery limit          none                     20; every return counts    20; see below
 *     delivery limit of -1            drops at first return    unlimited                  unlimited
 *     priorities                      none                     above 4 is high; 2:1       32, strict; none means 4
 *     max-length-bytes counts         bodies                   bodies                     properties too
 *   consumer timeout                  closes the channel       closes the channel         classic: there is none;
 *                                                                                         quorum: cancels the consumer
 *   x-death of a published message    is continued             is overwritten at the next dead-lettering
 *   a passive declare needs           no permission            4.2.6: configure;          4.3.0: configure;
 *                                                              from 4.2.7: any one        from 4.3.1: any one
 *   smallest frame_max, and default
 *   initial_frame_max                 4,096                    8,192 from 4.1             8,192
 *
 * From 4.3 on, a quorum queue tells two kinds of return apart:
 *   - basic.reject with requeue, a closed channel or connection, and a crash count against the delivery limit. The
 *     types `failed` and `all` of delayed retry delay them.
 *   - basic.nack with requeue, basic.recover, a consumer timeout and consumer-disconnected-timeout do not count. The
 *     types `returned` and `all` delay them.
 *
 * Also from 4.3 on, a transient queue must be exclusive. A consumer's x-consumer-timeout overrides the queue's, and is
 * refused on a classic queue. After a partition or a node's death, a quorum queue gives the unacknowledged jobs to
 * others only after consumer-disconnected-timeout, by default 60 s.
 *
 * Before 4.3, a quorum queue strands the unacknowledged jobs of a cancelled consumer if that consumer's node fails or
 * is partitioned. A plain worker runs this risk only while it stops. `rabbitmqctl list_queues` counts such a job as
 * unacknowledged, but `list_channels` shows no channel that holds it. An election releases it: bring the node back, and
 * run `rabbitmq-upgrade drain` and `rabbitmq-upgrade revive` on the leader's node.
 *
 * What all versions have in common is in DESIGN.md, "What RabbitMQ does".
 */
#ifndef HARBINGER_IO_AMQP_SERVER_VERSION_H
#define HARBINGER_IO_AMQP_SERVER_VERSION_H

#include "base/text.h"

#include <stdint.h>

/* All zero when the version is unknown. */
struct server_version {
    unsigned major, minor, patch;
};

/* Reads "4.2.5", "4.3.0-rc.1", "3.13.7+2.gabcdef" or "4.1": two or three numbers of up to five digits
 * each, then any suffix. Any other text gives the unknown version. */
struct server_version server_version_parse(struct text t);

bool server_version_is_known(struct server_version v);

/* True from major.minor.0 on. False for the unknown version. */
bool server_version_at_least(struct server_version v, unsigned major, unsigned minor);

/* The smallest frame_max that this version lets a client choose. By default it is also the largest frame
 * that it accepts before the login has succeeded. */
uint32_t server_version_frame_min(struct server_version v);

#endif
