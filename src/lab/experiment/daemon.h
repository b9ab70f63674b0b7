/*
 * The arm `daemon`: the simulator's options for what harbingerd would do with a configuration.
 *
 * The options are simulated as follows:
 *
 * - With `backend: sidecar`, a classic work queue orders the whole backlog.
 * - With `backend: proxy`, only the window is ordered, and it holds three quarters of intake.window_bytes. The proxy
 *   narrows --prefetch to 1, unless its options say otherwise. Its inference of a worker's concurrency is not
 *   simulated.
 * - With `spill`, jobs are spilled as in the daemon, but moving them takes no time.
 * - fair.tenant and max_running apply in predictive mode, to the trace's tenants and keys. A limit of 0 is ignored.
 * - With key.fields, the learner chooses among the columns of --fields, as it does in all sept arms. Waiting jobs keep
 *   their keys.
 * - With key.size and key.chain, the bin of the trace's size is added to the trace's key.
 */
#ifndef HARBINGER_LAB_EXPERIMENT_DAEMON_H
#define HARBINGER_LAB_EXPERIMENT_DAEMON_H

#include "config/conf.h"
#include "lab/sim/sim.h"

#define DAEMON_ARM "daemon"

/* Whether `spec` is "daemon" or "daemon:NAME=VALUE...". */
bool daemon_arm_is(const char *spec);

/* Whether `name` is an option of the configuration. */
bool daemon_arm_knows(struct text name);

/*
 * Makes `o` the options of the arm `spec`. The configuration is `conf`, or the defaults if that is NULL, overridden by
 * `settings` (NAME=VALUE between commas, or NULL) and then by the arm's own. A NAME is an option of the configuration
 * or of the simulator.
 *
 * Returns the resulting configuration, to be freed with daemon_arm_free, or NULL with `e` set.
 */
struct conf *daemon_arm_apply(struct sim_options *o, const struct conf *conf, const char *settings,
                              const char *spec, struct err *e) MUST_CHECK;
void daemon_arm_free(struct conf *c);

#endif
