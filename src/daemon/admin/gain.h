/*
 * The pages /gain and /waits. The functions return NULL if memory is short.
 *
 * /gain, which `harbinger gain --json` prints, has the array `queues`. Each element has these members:
 *
 *   vhost, queue, mode   the queue and its mode
 *   verdict, notes       the finding in words, and further sentences or an empty string
 *   measured             "fifo" or "harbinger"; the other order was replayed
 *   fifo, harbinger      mean_ms, median_ms and p99_ms of the latency, and longest_wait_ms; or null
 *   kinds                up to 100, each with key, name, queue, jobs, field, fifo, harbinger and slow. The last is null unless the kind
 *                        is split, and has above_ms, jobs, fifo and harbinger for its jobs that take longer than that.
 *                        Both also have `luck`.
 *   luck                 null unless chance decides the change of the mean latency, which then lies between the shares `least` and `most`
 *   workflows            null, or count, fifo and harbinger; the last two have mean_ms, median_ms and p99_ms
 *   jobs, unfinished, span_ms, workers, compared_queues
 *                        what the comparison covers
 *   failed, expired, unreported
 *                        the jobs that it leaves out
 *   expired_at_least     whether more jobs may have expired unseen, in the intake or during an outage
 *   upper_bound          whether each true cut is at most the figure; the notes say why
 *   idle_share           the share of the workers' time that was spent idle while jobs waited
 *   held_per_slot        the jobs that the replay lets wait in the workers' prefetch, for each slot; 0 with the proxy
 *   reserve              null, or what the slots that are kept for short jobs do or would do. `name` is the proxy's option or the
 *                        variable of the sidecar's short workers, and `setting` its value. It also has slots (null for auto),
 *                        configured, has_effect, helps, short_below_ms, short and long. The last two have jobs, without and with.
 *                        `helps` says that the short jobs gain noticeably.
 *   age_ms, pending      the comparison's age, and whether a newer one is under way
 *
 * /waits has step_s, short_up_to_ms and points. Each point has `at` in Unix seconds, the step's largest `backlog`, and `short`
 * and `long`, each with jobs, median_ms and p99_ms.
 */
#ifndef HARBINGER_DAEMON_ADMIN_GAIN_H
#define HARBINGER_DAEMON_ADMIN_GAIN_H

#include "daemon/daemon_internal.h"

#include <jansson.h>

/* The latest comparison of one queue, or of all if `only` is NULL. It starts new ones where they are older than
 * `max_age`, and marks those queues as pending. */
json_t *gain_page(struct daemon *d, struct member *only, mono_t max_age);

json_t *waits_page(const struct member *m);

/* Creates the daemon's replays at their first use. Returns NULL if memory or descriptors are short. */
struct replays *gain_replays(struct daemon *d);

#endif
