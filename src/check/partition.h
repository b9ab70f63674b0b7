/*
 * Finds out from the management API whether the intake is a partition behind a hash exchange. Such an exchange sends
 * all jobs with the same key to the same queue, usually so that they run in order. Pure.
 *
 * The search covers the exchanges that the queue is bound to. It also looks behind those that are fanouts, because
 * some frameworks give each queue a fanout exchange of its own.
 */
#ifndef HARBINGER_CHECK_PARTITION_H
#define HARBINGER_CHECK_PARTITION_H

#include "check/check_facts.h"

enum { PARTITION_MAX_EXCHANGES = 32 };

struct partition_search {
    enum queue_partition found; /* never PARTITION_UNDECIDED */
    /* Unless a hash exchange was found: why the search is incomplete, or NULL. It borrows from the facts. */
    const char *gap;
    bool has_question; /* the gap is a question that has not been asked yet */
    struct management_path question;
};

struct partition_search partition_search(const struct check_facts *e);

#endif
