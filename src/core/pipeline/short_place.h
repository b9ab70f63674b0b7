/* Where a job goes while there are short workers (short_jobs.h). */
#ifndef HARBINGER_CORE_PIPELINE_SHORT_PLACE_H
#define HARBINGER_CORE_PIPELINE_SHORT_PLACE_H

enum short_place : unsigned char {
    SHORT_NOWHERE,        /* there is no short worker */
    SHORT_IN_SHORT_QUEUE, /* the job is short */
    SHORT_IN_WORK_QUEUE, /* it is short, but would start later in the short queue, or may not use it */
    SHORT_IS_LONG,       /* so it goes to the work queue */
    SHORT_N_PLACES,
};

#endif
