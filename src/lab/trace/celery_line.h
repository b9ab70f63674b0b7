/* What a line of a Celery worker's log says about a task. The messages are those of celery/app/trace.py and
 * celery/worker/request.py. */
#ifndef HARBINGER_LAB_TRACE_CELERY_LINE_H
#define HARBINGER_LAB_TRACE_CELERY_LINE_H

#include "base/text.h"

#include <stdint.h>

enum { CELERY_LINE_BYTES = 1024 }; /* the rest of a line is a result or an exception */

enum celery_event {
    CELERY_RECEIVED,
    CELERY_SUCCEEDED, /* after `seconds` */
    CELERY_KILLED,    /* by the hard time limit of `seconds` */
    CELERY_RETRIED,   /* and is due again in `seconds` */
    CELERY_FAILED,    /* or was ignored or rejected */
    CELERY_DISCARDED, /* before it ran */
};

struct celery_line {
    enum celery_event event;
    int64_t at_us;
    double seconds;
    struct text name, id;
    struct text source;            /* the container, as in "worker-1 | "; may be empty */
    struct text process;           /* such as ForkPoolWorker-1; empty in a custom format */
    char plain[CELERY_LINE_BYTES]; /* the line without colours, which the texts point into */
};

/* False if the line reports none of the events, or has no time. */
bool celery_line_parse(struct text line, struct celery_line *out);

#endif
