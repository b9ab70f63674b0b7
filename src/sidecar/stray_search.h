/*
 * Asks the management API which worker causes the obstacle `intake_workers` (check/stray.h).
 *
 * A search is three requests in turn: the intake, the work queue, and the stray's connection. Nothing is asked without that
 * obstacle. The pause between two searches doubles from 5 s to a minute, because a rollout can take days. It starts over when the
 * number of workers changes.
 */
#ifndef HARBINGER_SIDECAR_STRAY_SEARCH_H
#define HARBINGER_SIDECAR_STRAY_SEARCH_H

#include "check/management.h"
#include "check/stray.h"

/* Zero it before the first use. */
struct stray_search {
    char words
        [STRAY_WORDS_BYTES]; /* of the latest search that got its answers; "" if no stray is known */

    uint32_t n_workers; /* at the latest tick */
    mono_t began_at, pause;

    /* The search that is under way. */
    struct management *management;
    const struct conf *conf;
    struct management_call *call; /* NULL between two searches */
    json_t *intake;
    struct stray found;
};

/* Call it once a second while the obstacle lasts. `n_workers` counts the consumers of both queues. It borrows `m` and `conf`. */
void stray_search_tick(struct stray_search *s, struct management *m, const struct conf *conf,
                       uint32_t n_workers, mono_t now);
/* Ends the search, and forgets its result. Call it before the management client is freed. */
void stray_search_reset(struct stray_search *s);

#endif
