/* Gathers the sidecar's facts for the queue's state (core/inventory/summary.h). */
#include "restore/restore.h"
#include "sidecar/sidecar_internal.h"

void sidecar_summarize(const struct queue *q, struct summary_facts *out)
{
    const struct sidecar *s = sidecar_of(q);
    const struct restore *run = s->restoring.run;
    struct work_stats work = sidecar_stats(s);
    out->cause = (struct summary_cause){forward_obstacle_name(work.obstacle), work.why,
                                        work.is_unordered ? "" : work.fix};
    out->is_starting = work.obstacle == FORWARD_UNCOUNTED;
    out->lacks_workers = work.obstacle == FORWARD_NO_WORKERS;
    out->is_learning = work.is_learning;
    out->is_sorting = work.is_sorting;
    if (run != NULL)
        out->restore = restore_lacks_room(run) ? SUMMARY_RESTORE_LACKS_ROOM : SUMMARY_RESTORE_MOVES;
    out->in_order = work.in_order;
    out->unsorted = work.unsorted;
}
