/* What follows the work queue's name in those of the short queue and its marker (docs/protocol.md, "Queues and exchanges"). */
#ifndef HARBINGER_IO_AMQP_SHORT_NAMES_H
#define HARBINGER_IO_AMQP_SHORT_NAMES_H

#include "base/text.h"

#define SHORT_QUEUE_SUFFIX  ".only-short"
#define SHORT_MARKER_SUFFIX SHORT_QUEUE_SUFFIX ".open"

/* The same in a regular expression, where the suffix may be absent. */
#define SHORT_QUEUE_PATTERN "(\\.only-short)?"
#define SHORT_BOTH_PATTERN  "(\\.only-short(\\.open)?)?"

/* Whether `name` is `work` itself, or its short queue's. It serves the names of their exchanges too. */
static inline bool names_a_work_queue(struct text name, struct text work)
{
    return name.n >= work.n && text_equal((struct text){name.p, work.n}, work) &&
           (name.n == work.n ||
            text_is((struct text){name.p + work.n, name.n - work.n}, SHORT_QUEUE_SUFFIX));
}

#endif
