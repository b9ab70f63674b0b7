#include "lab/loadgen/worker.h"

#include "base/num.h"
#include "io/os/clock.h"
#include "lab/loadgen/kernels.h"
#include "lab/trace/mt64.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static const char before[] = "{\"job\":";

void worker_body(uint32_t seq, char out[64])
{
    snprintf(out, 64, "%s%" PRIu32 ",\"item\":%" PRIu64 "}", before, seq, mt64_mix(seq) % 1000000);
}

static int find(const struct worker *w, const char *body, size_t n, uint64_t *seq, struct err *e)
{
    const size_t from = sizeof before - 1;
    const char *comma = n > from && memcmp(body, before, from) == 0 ? memchr(body, ',', n) : NULL;
    if (comma == NULL || num_parse_u64(body + from, (size_t)(comma - body) - from, seq) < 0 ||
        *seq >= w->ledger->n)
        return err_set(e, ERR_PROTOCOL, "a message that is none of the flow's: '%.*s'",
                       (int)minimum(n, 64), body);
    return 0;
}

/* Notes the CPU time that it took. */
static int compute(struct worker *w, uint64_t seq, struct err *e)
{
    const struct live_job *job = &w->jobs[seq];
    uint64_t sum;
    mono_t cpu = clock_read(CLOCK_PROCESS_CPUTIME_ID);
    if (kernel_run(job->kernel, job->units, seq, &sum) < 0)
        return err_set(e, ERR_NOMEM, "no memory for a %s", job->type);
    w->ledger->entries[seq].cpu_for += clock_read(CLOCK_PROCESS_CPUTIME_ID) - cpu;
    return 0;
}

/* The first attempt at a job that fails is a timeout; the second one is as all others. */
int worker_begin(struct worker *w, const char *body, size_t n, struct worker_attempt *out,
                 struct err *e)
{
    if (find(w, body, n, &out->seq, e) < 0)
        return e->code;
    const struct live_job *job = &w->jobs[out->seq];
    struct ledger_entry *entry = &w->ledger->entries[out->seq];
    out->fails = atomic_fetch_add(&entry->attempts, 1) == 0 && job->fails;
    out->started_at = entry->start_at = clock_now();
    if (entry->first_start_at == 0)
        entry->first_start_at = out->started_at;
    if (job->units > 0 && compute(w, out->seq, e) < 0)
        return e->code;
    double sleep_ms = out->fails ? PRODFLOW_TIMEOUT_MS : job->sleep_ms;
    out->due_at = clock_now() + (mono_t)(sleep_ms * (double)MONO_MS);
    return 0;
}

bool worker_end(struct worker *w, const struct worker_attempt *a, double *ms)
{
    struct ledger_entry *entry = &w->ledger->entries[a->seq];
    mono_t end = clock_now();
    *ms = mono_to_ms(end - a->started_at);
    entry->busy_for += end - a->started_at;
    if (a->fails)
        return false;
    if (atomic_fetch_add(&entry->successes, 1) > 0) {
        atomic_fetch_add(&w->ledger->n_repeated, 1);
        return true;
    }
    entry->ended_at = end;
    atomic_fetch_add(&w->ledger->n_done, 1);
    return true;
}

int worker_handle(struct worker *w, const char *body, size_t n, double *ms, struct err *e)
{
    struct worker_attempt a = {0};
    if (worker_begin(w, body, n, &a, e) < 0)
        return e->code;
    if (a.due_at > clock_now())
        clock_sleep_until(a.due_at);
    return worker_end(w, &a, ms);
}
