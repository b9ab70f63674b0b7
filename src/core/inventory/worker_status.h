/*
 * Reads what a worker says about itself (docs/protocol.md, "Worker status").
 *
 * Each queue reads a status for itself, so the parser allocates nothing and skips the other queues' entries. The module is pure.
 */
#ifndef HARBINGER_CORE_INVENTORY_WORKER_STATUS_H
#define HARBINGER_CORE_INVENTORY_WORKER_STATUS_H

#include "base/mono.h"
#include "core/pipeline/id.h"
#include "core/pipeline/key.h"

enum {
    WORKER_STATUS_BYTES = 64 << 10, /* a larger one is refused */
    WORKER_STATUS_JOBS = 32,        /* further ones are skipped */
    WORKER_MOST_SLOTS = 65535,      /* the limit of each count */
    WORKER_NAME_BYTES = 256,        /* with the NUL, as is the next */
    WORKER_JOB_NAME_BYTES = 129,
};

/* A worker may know a queue by either name. */
struct worker_queue {
    const char *intake, *work;
};

struct worker_job {
    struct id id;
    struct key key;
    mono_t running_for;
    char name[WORKER_JOB_NAME_BYTES]; /* the id that its producer has given it, or "" */
};

struct worker_counts {
    uint32_t slots; /* 0 if it is not known */
    uint32_t consumers;
    uint32_t busy;
    uint32_t busy_elsewhere; /* the jobs that it runs for its other queues */
    uint32_t prefetch;       /* the most jobs that it takes now, with the running ones */
    bool has_busy, has_prefetch;
    bool shares_time; /* between its queues, by the jobs' estimates */
    bool only_short;  /* it is a short worker */
    bool is_short;    /* such a worker consumes the short queue now, and not the other two */
};

/* Its names are UTF-8 without control characters. */
struct worker_status {
    char name[WORKER_NAME_BYTES];
    bool serves; /* the queue; otherwise the rest is empty */
    bool rests;  /* no further status comes until something changes */
    struct worker_counts counts;
    size_t n_jobs;
    struct worker_job jobs[WORKER_STATUS_JOBS];
};

/* `json` may be any bytes. Returns false if it is no status. A malformed count is taken for a missing one, and a malformed job is
 * skipped. */
bool worker_status_read(struct text json, struct worker_queue queue,
                        struct worker_status *out) MUST_CHECK;

/* Stores the worker's name, and calls `each` for every queue that the status names. Returns as worker_status_read. */
bool worker_status_queues(struct text json, char name[WORKER_NAME_BYTES],
                          void (*each)(void *ctx, struct text queue), void *ctx);

/* Sets the id and the key from a header x-harbinger-id. Returns false if that is malformed. */
bool worker_job_identify(struct worker_job *job, struct text header) MUST_CHECK;

/* These read one member of a JSON object. A name that is missing or too long becomes "". A number must be between 0 and `most`, or
 * the result is -1. */
void worker_status_name(struct text object, const char *member, char *out, size_t size);
double worker_status_number(struct text object, const char *member, double most);

#endif
