/* RabbitMQ's version, as it announces it in connection.start. Pure. */
#ifndef HARBINGER_IO_AMQP_SERVER_VERSION_H
#define HARBINGER_IO_AMQP_SERVER_VERSION_H

#include "base/text.h"

#include <stdbool.h>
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
