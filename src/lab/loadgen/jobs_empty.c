#include "lab/loadgen/jobs.h"

#include <stdlib.h>

enum { PRODUCERS = 4 };

int live_jobs_empty(double rate, double seconds, bool levels_in_turn, struct live_jobs *out,
                    struct err *e)
{
    size_t n = (size_t)(rate * seconds);
    if (n == 0)
        return err_set(e, ERR_INVALID, "no message arrives in so short a time");
    *out = (struct live_jobs){
        .n = n,
        .seconds = seconds,
        .services = {"producer-1", "producer-2", "producer-3", "producer-4"},
        .n_services = PRODUCERS,
        .n_parts = 1,
        .v = calloc(n, sizeof out->v[0]),
        .parts = calloc(1, sizeof out->parts[0]),
    };
    if (out->v == NULL || out->parts == NULL) {
        live_jobs_free(out);
        return err_set(e, ERR_NOMEM, "no memory for %zu jobs", n);
    }
    out->parts[0] = (struct live_part){"all", 1};
    for (size_t i = 0; i < n; i++)
        out->v[i] = (struct live_job){.arrival_us = (int64_t)((double)i / rate * 1e6),
                                      .service = out->services[i % PRODUCERS],
                                      .type = "empty",
                                      .size = LIVE_NO_SIZE,
                                      .level = levels_in_turn ? (int)(i % LIVE_LEVELS) : -1};
    return 0;
}
