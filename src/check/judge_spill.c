/* The jobs that wait in the spill queues. */
#include "check/judge_internal.h"

#include <inttypes.h>

void judge_spill(const struct judge *j, const struct judged_queue *intake)
{
    uint64_t ready = 0;
    struct probe needed;
    for (unsigned lane = 0; lane < SPILL_QUEUES; lane++) {
        const struct probe *count = &j->check_facts->probes[NEED_COUNT_SPILL + lane];
        if (!check_facts_probe_for(j->check_facts, NEED_COUNT_SPILL + lane, &needed))
            continue;
        if (count->result == PROBE_GRANTED)
            ready += count->n_ready;
        else if (count->result == PROBE_UNANSWERED)
            verdict_unseen(j->verdict, needed.name, "RabbitMQ has not counted its jobs");
    }
    if (ready > 0)
        verdict_found(j->verdict, intake->where,
                      "let harbingerd deliver them, after 'harbinger resume' if they are paused, "
                      "or stop it and run 'harbinger spill restore'",
                      "has %" PRIu64 " jobs in its spill queues, which workers get only through "
                      "harbingerd",
                      ready);
}
