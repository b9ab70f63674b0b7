/*
 * Recognises the acks of long jobs that a worker has not run, such as revoked or expired Celery tasks. Pure.
 *
 * Such a job needs no handler. Its position would pass for a larger pool, and its time would make the kind's next jobs look short,
 * so they would fill the prefetch. Most skipped jobs are acked on arrival. Those that were already waiting inside the worker are
 * acked when a handler gets free, and only the series of instant acks around them tells them from jobs that have run.
 *
 * Cache hits are instant too, but they do use a handler. They alternate with real runs, and soon count as ordinary acks.
 *
 * With late acks and no events, a series of skipped jobs lowers its kind's estimate only if it lasts a minute.
 */
#ifndef HARBINGER_CORE_WINDOW_SKIPS_H
#define HARBINGER_CORE_WINDOW_SKIPS_H

#include "core/window/concurrency.h"

/* A zeroed struct has seen nothing. */
struct skips {
    uint32_t n;        /* the instant acks of the current series */
    mono_t since, at;  /* its first ack and its latest one */
    uint32_t n_series; /* with only few real runs between them */
    uint32_t n_runs;   /* of long jobs, since the latest instant ack */

    uint32_t slots_before; /* the belief before its latest rises, or 0 */
    mono_t raised_at;
};

enum skip {
    SKIP_NONE,
    SKIP_INSTANT,
    SKIP_SUSPECT, /* the job was waiting inside the worker when a long series began */
};

/* Call it for each ack that follows the work, before concurrency_acked. */
enum skip skips_acked(struct skips *s, const struct concurrency *c, const struct flight *job,
                      mono_t now);

/* An ack has raised the belief from `slots`. */
void skips_note_rise(struct skips *s, uint32_t slots, mono_t now);
/* If the belief rose just before a long series, returns the earlier one, once. Otherwise returns 0. */
uint32_t skips_take_back(struct skips *s);

/* How many more jobs the worker may have, so that a series does not wait for the network. */
uint32_t skips_lead(const struct skips *s, const struct concurrency *c, mono_t now);

#endif
