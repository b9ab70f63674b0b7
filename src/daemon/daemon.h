/*
 * The daemon owns what exists once per process: the event loop, signals, the log, the configuration and the
 * listeners for workers. Everything that concerns RabbitMQ belongs to its vhost (vhost.h).
 *
 *   starting   The vhost connects, and retries until it has found or declared the topology.
 *   running    Jobs flow.
 *   draining   After SIGTERM the daemon takes no new jobs, and waits for those that are under way.
 *   closing    The last acks are written and the connections close. Draining and closing together take at
 *              most shutdown.timeout.
 *
 * A second SIGTERM ends the process at once, and RabbitMQ redelivers the unacked jobs. SIGHUP reloads the
 * configuration (reload.c). SIGUSR2 starts a new process, which takes over (takeover.h).
 */
#ifndef HARBINGER_DAEMON_DAEMON_H
#define HARBINGER_DAEMON_DAEMON_H

#include "base/compiler.h"
#include "base/err.h"
#include "config/conf.h"

struct daemon;
struct takeover_plan;

/* Takes *conf and zeroes it, also on failure. SIGHUP reads it again from `from`, whose parts are borrowed.
 * So is `plan`. The daemon does not connect yet. Returns NULL with `err` set on failure. */
struct daemon *daemon_new(const struct conf_from *from, struct conf *conf,
                          const struct takeover_plan *plan, struct err *err) MUST_CHECK;

/* Runs until a signal stops the daemon. Returns 0, ERR_CONFIG if RabbitMQ's topology contradicts the
 * configuration, or another negative code. The log has the reason. */
int daemon_run(struct daemon *d) MUST_CHECK;

void daemon_free(struct daemon *d);

#endif
