/*
 * Predicts whether a work queue that does not exist yet would get a policy that harms its jobs. Pure.
 *
 * RabbitMQ gives a queue only the matching policy with the highest priority. So a queue's own policy hides one for all queues
 * from that queue, but not from its work queue.
 */
#ifndef HARBINGER_CHECK_POLICIES_H
#define HARBINGER_CHECK_POLICIES_H

#include "config/work_priority.h"

#include <jansson.h>

struct policy_subject {
    const char *vhost, *intake, *work_queue;
    struct work_view view; /* `work` and `way_back` are not used */
};

struct rival_policy {
    const char *name;   /* borrowed from the policies; NULL if there is no such policy */
    const char *effect; /* a static text */
};

/* `policies` is the management API's list, or NULL. Returns the policy that would govern only the work queue, if the sidecar would
 * step aside for it. */
struct rival_policy policies_find_rival(const json_t *policies, const struct policy_subject *s);

#endif
