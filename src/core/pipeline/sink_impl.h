/* For implementers of a backend only. An implementation embeds struct backend. */
#ifndef HARBINGER_CORE_PIPELINE_SINK_IMPL_H
#define HARBINGER_CORE_PIPELINE_SINK_IMPL_H

#include "core/pipeline/sink.h"

struct backend_ops {
    const char *name;
    int (*submit)(struct backend *b, void *message, const struct ticket *ticket);
    bool unprinted; /* it does without the ticket's `id` and `key`, which then are empty */
};

struct backend {
    const struct backend_ops *ops;
};

#endif
