/*
 * What a pipeline decided and what it was taught, as lines of text: enough to take all its decisions again
 * (lab/sim/replay.h), and readable as they are. A line has six fields, a tab between two:
 *
 *   time_ns   event    key           level  ms    reason
 *   8123456   job      orders/mail   1      12.5  predicted      ms: the estimate, - for none
 *   9123456   learned  orders/mail   -      13.2  12.5           ms: the duration; then the estimate that
 *                                                                its message had come with, - for none
 *   9223456   timeout  orders/mail   -      30000 -              ms: it took at least, - for unknown
 *
 * Times are of a monotonic clock; the key is in printed form (key.h), empty where a message had none.
 *
 * The journal has decisions and learned durations instead of raw input, so a replay needs no model of workers or connections.
 */
#ifndef HARBINGER_CORE_PIPELINE_JOURNAL_H
#define HARBINGER_CORE_PIPELINE_JOURNAL_H

#include "base/buf.h"
#include "base/compiler.h"
#include "base/mono.h"
#include "base/text.h"
#include "core/pipeline/key.h"

#define JOURNAL_HEAD "time_ns\tevent\tkey\tlevel\tms\treason\n"

enum journal_event { JOURNAL_JOB, JOURNAL_LEARNED, JOURNAL_TIMEOUT };

struct journal_entry {
    mono_t at;
    enum journal_event event;
    struct key key;
    unsigned level;     /* of a job */
    double ms;          /* estimate or duration; negative: none */
    struct text reason; /* of a job */
    double estimate_ms; /* of a lesson; negative: none */
};

/* Appends the line with its newline. 0 or ERR_NOMEM. */
int journal_print(const struct journal_entry *r, struct buf *out) MUST_CHECK;
/* Reads a line without its newline, its key as key_parse does; `reason` is a view into it. 0 or
 * ERR_INVALID. */
int journal_parse(struct text line, bool families, struct journal_entry *out) MUST_CHECK;

#endif
