#include "daemon/sidecar/handover.h"

/* RabbitMQ may count a consumer of ours for a moment after it was cancelled, so one count is not enough
 * to stop taking jobs. */
enum { COUNTS_TO_STOP = 2, LONGEST_DELAY = 3 };

void handover_counted(struct handover *h, bool has_others)
{
    h->n_shared = has_others ? h->n_shared + 1 : 0;
    switch (h->state) {
    case HANDOVER_COUNTING: h->state = has_others ? HANDOVER_WAITING : HANDOVER_ALONE; break;
    case HANDOVER_ALONE:
        if (h->n_shared < COUNTS_TO_STOP)
            break;
        h->state = HANDOVER_WAITING;
        h->delay = (unsigned)(rng_unit(&h->rng) * (LONGEST_DELAY + 1));
        break;
    case HANDOVER_WAITING:
        if (!has_others && h->delay == 0)
            h->state = HANDOVER_ALONE;
        else if (!has_others)
            h->delay--;
        break;
    case HANDOVER_DONE: break;
    }
}

void handover_worker_seen(struct handover *h)
{
    h->state = HANDOVER_DONE;
}

void handover_recount(struct handover *h)
{
    if (h->state != HANDOVER_DONE)
        h->state = HANDOVER_COUNTING;
}
