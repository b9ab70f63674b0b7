/* A worker's own part, whatever the message came through: the job, and its times in the ledger. */
#ifndef HARBINGER_LAB_LOADGEN_WORKER_H
#define HARBINGER_LAB_LOADGEN_WORKER_H

#include "base/compiler.h"
#include "base/err.h"
#include "lab/loadgen/jobs.h"
#include "lab/loadgen/ledger.h"

struct worker {
    struct ledger *ledger;
    const struct live_job *jobs; /* as many as the ledger has entries */
};

/* Does what the message asks for: CPU work, then a sleep. 1: done; 0: it failed, as planned, and is to
 * be tried again; negative with *e: this is no message of the flow, or there is no memory. *ms is how
 * long it took. */
int worker_handle(struct worker *w, const char *body, size_t n, double *ms,
                  struct err *e) MUST_CHECK;

/* The same in two steps, for who has several jobs in hand and sleeps for all of them. */
struct worker_attempt {
    uint64_t seq;
    bool fails;
    mono_t started_at, due_at; /* due: when its sleep is over */
};

/* The CPU work. 0, or negative with *e, as above. */
int worker_begin(struct worker *w, const char *body, size_t n, struct worker_attempt *out,
                 struct err *e) MUST_CHECK;
/* When it is due. Whether the job is done; *ms as above. */
bool worker_end(struct worker *w, const struct worker_attempt *a, double *ms);

/* The message body of job `seq`, whose content stands for a real one's. */
void worker_body(uint32_t seq, char out[64]);

#endif
