/* The binding through which dead jobs return disappears with the intake. An application can delete and declare its queue so
 * quickly that no check notices, so the sidecar binds the intake again whenever it begins to consume it. */
#include "queue/intake/intake.h"
#include "sidecar/sidecar_internal.h"

/* If RabbitMQ has refused, the next check of the topology finds that too. */
static void on_bound(void *ctx, const struct topology_report *report)
{
    struct sidecar *s = ctx;
    survey_log_notes(&s->queue.survey, report);
    sidecar_way_back_close(s);
}

void sidecar_keep_way_back(struct sidecar *s)
{
    struct sidecar_way_back *way = &s->way_back;
    struct intake_view intake = intake_view(s->queue.intake);
    uint64_t n_downs = intake_stats(s->queue.intake)->downs;
    bool consumed = way->consumes && way->n_downs == n_downs;
    way->consumes = intake.is_up && intake.subscriptions.most > 0;
    way->n_downs = n_downs;
    if (!way->consumes || consumed || !work_queue_sends_back(&s->rules.view))
        return;
    struct topology_job job = {.mode = TOPOLOGY_DECLARE, .done = on_bound, .ctx = s};
    job.objects = topology_binding_back(&s->queue.topology, &job.n_objects);
    if (job.n_objects == 0)
        return;
    sidecar_way_back_close(s);
    if (topology_run(s->queue.options.consume, &job, &way->binding) < 0)
        *way = (struct sidecar_way_back){0}; /* the next review tries again */
}

void sidecar_way_back_close(struct sidecar *s)
{
    topology_free(s->way_back.binding);
    s->way_back.binding = NULL;
}
