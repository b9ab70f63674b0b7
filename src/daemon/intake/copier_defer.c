/* Lets deferred jobs wait while the node of their originals is about to close its connections. */
#include "daemon/intake/copier_internal.h"

#define KNOCK_EVERY (500 * MONO_MS)
#define DRAIN_TAKES (10 * MONO_S) /* at most; an operator can also close the listeners for good */

void copier_stop_deferring(struct copier *r)
{
    knock_free(r->knock);
    r->knock = NULL;
    r->deferred_until = r->closed_since = 0;
    for (struct delivery *d; (d = first_of(&r->deferred)) != NULL;)
        queue_for_sending(r, d);
    run_in(r, 0);
}

static void on_knocked(void *ctx, bool accepted)
{
    struct copier *r = ctx;
    mono_t now = clock_now();
    r->knock = NULL;
    if (list_empty(&r->unsent) && list_empty(&r->sent) && !r->probing)
        r->waiting_since = now; /* RabbitMQ owes no answer */
    if (!accepted && r->closed_since == 0) {
        r->closed_since = now;
        log_event(link_log(r->o.link), LOG_INFO, "intake.copies_wait",
                  "queue=" LOG_Q " reason=" LOG_Q, r->o.queue,
                  "the node accepts no connections, so it may be about to close ours");
    }
    if (!accepted && now - r->closed_since < DRAIN_TAKES)
        r->deferred_until = now + KNOCK_EVERY;
    else if (now >= r->deferred_until)
        copier_stop_deferring(r);
}

void copier_review_deferred(struct copier *r, mono_t now)
{
    if (list_empty(&r->deferred) || now < r->deferred_until || r->knock != NULL)
        return;
    r->knock = knock_new(r->source, on_knocked, r);
    if (r->knock == NULL)
        copier_stop_deferring(r);
}
