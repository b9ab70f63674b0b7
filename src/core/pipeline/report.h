/*
 * Ack reports: what a worker says about one job (docs/protocol.md, "Job reports"). The body is one JSON
 * object or a list of them; unknown members are ignored, so that workers may add their own.
 *
 *   {"id": "...", "duration_ms": 12.5, "outcome": "ok" | "error" | "timeout"}
 *
 * `id` is the message's header x-harbinger-id, which has its key, too: ID/KEY. A member `key` goes
 * over that, and may stand without an id. A member `queue` says which queue such a report is for.
 * A report that has waited for its batch says in `ended_ago_ms` how long before the sending its job ended.
 */
#ifndef HARBINGER_CORE_PIPELINE_REPORT_H
#define HARBINGER_CORE_PIPELINE_REPORT_H

#include "base/text.h"

#include <stddef.h>

/* Of a body: some 4,000 reports. They are parsed and learned in one turn of the loop, deliveries
 * wait meanwhile, and each needs some 500 bytes. */
#define REPORT_MAX_BYTES (256u << 10)

enum report_outcome { REPORT_OK, REPORT_ERROR, REPORT_TIMEOUT };

/* Texts are valid during the callback only. */
struct report {
    struct text id, key; /* absent = {NULL, 0} */
    double duration_ms;  /* finite when has_duration; may be negative */
    double ended_ago_ms; /* finite; 0 if the report does not say; may be negative */
    bool has_duration;
    enum report_outcome outcome;
    struct text queue; /* may be absent */
    bool is_local; /* the daemon has made it itself; it did not come through the reports queue */
};

/* `r` is NULL for an element that is no report: not an object, a member of the wrong type, an
 * unknown outcome. */
typedef void report_fn(void *ctx, const struct report *r);

/* Calls `fn` once per element; a body that is no JSON at all (or not an object or list, or over
 * REPORT_MAX_BYTES) is one element that is no report. An empty list calls nothing. */
void report_parse(const char *body, size_t n, report_fn *fn, void *ctx);

/* The same fields as texts, from AMQP headers. `outcome` absent means ok. False: no report. */
bool report_from_fields(struct text id, struct text key, struct text duration_ms,
                        struct text outcome, struct report *out);

#endif
