/* Puts an obstacle of core/forward into words, for the log, the status and the commands. The module is pure. */
#ifndef HARBINGER_CORE_FORWARD_WORDS_H
#define HARBINGER_CORE_FORWARD_WORDS_H

#include "core/forward/forward.h"

struct forward_subject {
    const char *intake, *work_queue;
    const char *failure;         /* what RabbitMQ or the connection has said; may be NULL or "" */
    const char *loss, *loss_fix; /* how the work queue drops jobs; only for FORWARD_WORK_DROPS */
    const char *policy_fix;      /* only for FORWARD_UNSEEN_POLICIES */
    const char *stray;    /* names a worker that consumes only the intake; may be NULL or "" */
    bool may_crash_again; /* only for FORWARD_DELIVERY_LIMIT */
    bool may_be_replicas; /* the intake's other consumers may be replicas that are not known */
};

/* Either may be "". */
struct forward_words {
    char why[640], fix[1792];
};

void forward_words(enum forward_obstacle obstacle, const struct forward_subject *subject,
                   struct forward_words *out);

/* The text is static, and follows "because". It is "" without a sort blocker. */
const char *forward_sort_blocker_words(enum forward_sort_blocker sort_blocker);

#endif
