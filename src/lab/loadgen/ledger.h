/*
 * What a run's processes know of each message, in memory that they share: producers and workers write
 * into it, and when all is done the results are there. Messages carry their sequence number alone, for
 * every process has the same flow.
 */
#ifndef HARBINGER_LAB_LOADGEN_LEDGER_H
#define HARBINGER_LAB_LOADGEN_LEDGER_H

#include "base/compiler.h"
#include "base/mono.h"

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

/* Times are the machine's monotonic clock; 0: not yet. One worker has a message at a time, unless the
 * broker delivers it twice: so the counters are atomic, and the rest is the last one's. */
struct ledger_entry {
    mono_t submitted_at;             /* just before it was sent */
    mono_t first_start_at, start_at; /* of the first attempt and of the last one */
    mono_t ended_at;                 /* of the attempt that succeeded */
    mono_t busy_for, cpu_for;        /* workers' time, all attempts; the part of it in kernels */
    atomic_uint attempts, successes;
};

struct ledger {
    size_t n;
    atomic_llong starts_at; /* time 0 of the arrivals; 0: not all are ready */
    atomic_uint n_ready;    /* producers and workers */
    atomic_ullong n_submitted, n_done;
    atomic_ullong n_repeated; /* successes after the first one */
    struct ledger_entry entries[];
};

/* For n messages, shared with the processes that are forked from now on. NULL: no memory. */
struct ledger *ledger_new(size_t n) MUST_CHECK;
void ledger_free(struct ledger *l);

/* Waits until the arrivals begin, when the caller is ready; when that is. */
mono_t ledger_ready(struct ledger *l);

#endif
